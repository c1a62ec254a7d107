"""Unit tests of `watch`."""
