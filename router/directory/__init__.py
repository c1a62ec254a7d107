"""Reads, checks, merges and writes the directory: the hub's vhosts, clients and routes.

Operators edit the directory in a file (`file`, `text`). Commands check it (`faults`, `capacity`),
merge it (`merge`), and publish each version to a stream on the broker (`writer`). Workers read the
stream (`reader`) and derive their routing rules from it (`follower`, `rules`).

The data types are in `router.core.directory`, because the pure core routes by them.
"""
