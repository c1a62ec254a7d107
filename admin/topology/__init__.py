"""Keeps the broker's vhosts, queues, users and permissions in line with the client directory.

`desired` computes what the broker should have, `broker_state` reads what it has, `diff` plans the
operations between the two, and `apply` runs them. Start reading at `apply.change`.

Terms:

- directory: the hub's list of vhosts, clients and routes, which the broker stores in versions.
"""
