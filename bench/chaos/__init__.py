"""`hubex bench chaos`: injects faults under load and accounts for every message."""
