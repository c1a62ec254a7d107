"""Converts messages between model versions, between emergency services, and from JSON to XML."""
