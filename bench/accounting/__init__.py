"""Records what was sent and what arrived, and computes losses and latencies from these records."""
