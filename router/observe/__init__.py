"""The hub's log lines, events and metrics."""
