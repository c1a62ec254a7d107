"""Reports the health of the hub and of its dependencies."""
