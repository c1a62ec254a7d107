"""Makes the messages of a load, and parses those that arrive."""
