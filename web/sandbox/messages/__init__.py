"""The clients' messages: their states from the hub's events, and their bodies."""
