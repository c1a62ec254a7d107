"""Unit tests of `router.observe`."""
