"""Unit tests of `validators/`."""
