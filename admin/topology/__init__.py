"""Keeps the broker's vhosts, queues, users and permissions in line with the client directory.

`desired` computes what the broker should have, `broker_state` reads what it has, `diff` plans the
operations between the two, and `running` runs them. `planning` computes the directory's next
version. Start reading at `apply.change`, which puts these steps in order.
"""
