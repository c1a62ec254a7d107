"""Finds a message's events, in `hubex watch` or in log files, and says what became of it."""
