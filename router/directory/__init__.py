"""Reads the directory: the hub's vhosts, clients and routes.

Operators edit the directory in a file (`file`, `text`), and `admin.directory` publishes each
version to a stream on the broker. Workers read the stream (`reader`) and derive their routing rules
from it (`follower`, `rules`).

The data types are in `router.core.directory`, because the pure core routes by them.
"""
