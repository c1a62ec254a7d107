"""Converts a model pack's messages between XML and JSON, using only the pack's JSON Schemas."""

from validators.xml.form import XmlForm, XmlReading
from validators.xml.paths import in_elements
from validators.xml.writing import MAX_WRITTEN_BYTES, TooLong, Unwritable

__all__ = ["MAX_WRITTEN_BYTES", "TooLong", "Unwritable", "XmlForm", "XmlReading", "in_elements"]
