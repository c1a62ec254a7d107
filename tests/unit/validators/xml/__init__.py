"""Unit tests of `validators/xml/`."""
