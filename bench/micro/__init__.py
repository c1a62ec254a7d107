"""Micro-benchmarks for `hubex bench micro`, run by pytest-benchmark. None fails for being slow."""
