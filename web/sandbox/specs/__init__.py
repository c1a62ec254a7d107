"""Derives the hub's specifications from the model packs, for pages, commands and tools.

The glossary (docs/reference/glossary.md) defines: pack.
"""
