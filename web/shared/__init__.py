"""What all pages need: who may enter, the hub's clients, and the limits of a request."""
