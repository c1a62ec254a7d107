"""The history: the hub's counts for each day of the last 400 (docs/delivery.md#the-history).

`counting` turns events into the figures of a `days.Day`, and `coverage` knows which events have
been counted. `tables` stores the days, and `answers` sums them for the requests of `api`. `sharing`
keeps a copy on the broker, from which other watches and the backup take theirs.
"""
