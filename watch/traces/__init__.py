"""The traces: every message's events, stored compressed, and the `index` that finds them."""
