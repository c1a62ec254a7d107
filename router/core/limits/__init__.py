"""The limits that keep one sender from harming others: quotas and backpressure. Pure."""
