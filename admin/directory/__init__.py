"""Checks, merges and writes versions of the directory, for the commands that change it.

`faults` and `capacity` check a version, `merge` combines a file with the version in force, and
`writer` publishes the result on the broker. `router.directory` reads it there.
"""
