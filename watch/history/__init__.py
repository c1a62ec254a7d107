"""The history: the hub's counts for each day of the last 400 (docs/delivery/history.md).

`counting` turns events into the figures of a `days.Day`, and into those of the last 24 hours
(`daily`). `coverage` knows for which periods they are complete, and `outage_log` when a room was
not served. `tables` stores the days, and `answers` sums them for the requests of `api`. `copies`
has their form on the broker, where `sharing` puts them for other watches and for backups.
"""
