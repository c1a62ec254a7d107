"""Describes and compares the data models of packs, for `hubex schemas` and the web pages."""
