"""Generates the parts of the documents that come from the code: `python -m docs.tables`."""
