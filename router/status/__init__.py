"""Reports the health of the hub and of its dependencies, for /health, /metrics and the probes.

A health report is a list of parts (`health.Part`), each UP, DEGRADED or DOWN. `probe` assembles the
report, `broker_reader` polls the broker, and most other modules each compute one kind of part. "The
guard" is the hub's Erlang module on each broker node (deploy/rabbitmq/hubex).
"""
