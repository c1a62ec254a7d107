"""Micro-benchmarks, run by pytest-benchmark (`hubex bench micro`). They enforce no limit on
time."""
