"""The work of one worker in one vhost: consume messages, publish the results, acknowledge.

Read from the outside in. `vhost.py` connects and reconnects, `connections.py` does the I/O,
`flow.py` chooses which queue is served next, and `pipeline.py` handles each message of one queue.
The decisions themselves are made in `router/core/`. The terms are defined in
docs/reference/glossary.md.
"""
