"""Derives the hub's specifications from the model packs, for pages, commands and tools."""
