"""Imports the configuration files of the national hub, which hubex can replace, into the directory.

See docs/how-to/replace-the-national-hub.md. Start reading at `importing.import_files`.
"""
