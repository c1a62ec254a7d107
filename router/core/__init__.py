"""The router's logic, without any I/O: no socket, event loop, clock or logger is used here.

`router.session` talks to the broker, and calls this package to learn what to do. In the order in
which a message meets the subpackages:

- `message` parses and validates the body.
- `routing` decides what to do with the message. Start reading at `routing/decide.py`.
- `limits` applies quotas and backpressure.
- `publishing` builds the publishes, and tracks them until the broker confirms them.

These support all the steps:

- `directory` defines clients, vhosts, routes and the sharing policy.
- `protocol` defines the error codes, ids and notices that clients see.
- `assignment.py` decides which worker consumes which queue.

docs/reference/glossary.md defines the project's terms.
"""
