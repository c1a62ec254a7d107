"""Unit tests of `router.settings`."""
