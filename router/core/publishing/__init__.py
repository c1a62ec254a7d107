"""Builds the publishes for a decision, and tracks them until the broker has answered. Pure."""
