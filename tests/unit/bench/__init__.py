"""Unit tests of `bench/`."""
