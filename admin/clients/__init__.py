"""Adds, moves and removes clients, tells their editors how to connect, and shows their
connections."""
