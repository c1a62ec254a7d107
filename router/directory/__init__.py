"""Reads, checks, merges and writes the directory, in its file and on the broker.

The values themselves are in `router.core.directory.vhost_view`, because the pure core routes by
them.
"""
