"""`hubex watch`: reads the hub's events, judges whether each client is served, and has senders told
if it is not."""
