"""How a test client connects to the broker: through its web page, or with the editor's software.

The glossary (docs/reference/glossary.md) defines: editor.
"""
