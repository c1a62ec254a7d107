"""Imports the configuration files of the national hub, which hubex can replace, into the directory.

See docs/how-to/replace-the-national-hub.md. Start reading at `importing.import_files`.

Terms:

- directory: the hub's list of vhosts, clients and routes, which the broker stores in versions.
"""
