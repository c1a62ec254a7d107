"""Benchmarks on a hub that the bench starts itself: `run`, `compare`, `sweep` and `soak`."""
