"""Reads the stream `hub.events`, and derives the clock by which messages are late."""
