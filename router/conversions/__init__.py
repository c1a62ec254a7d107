"""Converts messages between model versions, between emergency services, and from JSON to XML.

Terms:
- *model*: the nationally defined schema of one type of content.
"""
