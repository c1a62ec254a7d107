"""The XML form of a model pack's messages: read into JSON text, written from it. Derived from the
nodes alone."""

from validators.xml.form import XmlForm, XmlReading
from validators.xml.paths import in_elements
from validators.xml.writing import MAX_WRITTEN_BYTES, TooLong, Unwritable

__all__ = ["MAX_WRITTEN_BYTES", "TooLong", "Unwritable", "XmlForm", "XmlReading", "in_elements"]
