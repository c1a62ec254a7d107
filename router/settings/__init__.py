"""Reads the hub's configuration and the files that it names: secrets and packs.

`sections` declares every setting, and `config` loads them from the file and the environment.
"""
