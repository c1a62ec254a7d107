"""Converts a model pack's messages between XML and JSON, using only the pack's JSON Schemas.

Terms:
- *pack*: the set of message schemas of one version of the national data models (also: model pack).
"""

from validators.xml.form import XmlForm, XmlReading
from validators.xml.paths import in_elements
from validators.xml.writing import MAX_WRITTEN_BYTES, TooLong, Unwritable

__all__ = ["MAX_WRITTEN_BYTES", "TooLong", "Unwritable", "XmlForm", "XmlReading", "in_elements"]
