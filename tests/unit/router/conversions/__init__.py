"""Unit tests of `router/conversions/`."""
