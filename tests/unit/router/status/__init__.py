"""Unit tests of `router.status`."""
