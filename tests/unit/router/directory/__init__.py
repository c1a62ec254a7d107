"""Unit tests of `router.directory`."""
