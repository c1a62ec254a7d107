"""What all pages need: access control, the hub's clients, and the limits on requests."""
