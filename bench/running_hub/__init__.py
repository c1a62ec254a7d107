"""The load test of a running hub, `hubex bench run --hub`, which has only a client's rights."""
