"""Reads and checks the body of one message, and writes error reports. Pure."""
