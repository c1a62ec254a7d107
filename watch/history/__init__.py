"""The history: the hub's counts for each day of the last 400 (docs/delivery/watch.md#the-history).

`counting` turns events into the figures of a `days.Day`, and `coverage` knows which events have
been counted. `tables` stores the days, and `answers` sums them for the requests of `api`. `copies`
has their form on the broker, where `watch.process.sharing` puts them for other watches and backups.
"""
