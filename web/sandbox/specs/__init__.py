"""Derives the hub's specifications from the model packs, for pages, commands and tools.

Terms:

- pack: the schemas of one version of the national data models.
"""
