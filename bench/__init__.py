"""Load generators, benchmarks and chaos runs that measure the hub and check for lost messages.

Each folder imports only those on later lines:

- `chaos` injects faults under load, and `rivals` has the forwarders that hubex is compared with.
- `private_hub` benchmarks a hub of its own, `running_hub` load-tests a site's hub, and `micro`
  measures the code without a broker.
- `generator` sends and receives the load, and `reports` writes the results.
- `messages` makes the bodies, and `accounting` finds out what became of them.
"""
