"""Load generators, benchmarks and chaos runs that measure the hub and check for lost messages."""
