"""Tests of `admin/models`."""
