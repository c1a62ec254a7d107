"""Finds out which values each conversion changes, by converting messages made for that purpose."""
