"""The operators' pages: the state of the hub, and the search for messages."""
