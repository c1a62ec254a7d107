"""Decides what to do with a delivery: forward, convert, refuse, retry or park it. No I/O.

- `decide` is the entry point, and has the checks of a client's message. Start there.
- `delivery` defines the input of a decision, and `decisions` its possible results.
- `relay` converts a message for a recipient in another vhost.
- `fleets` remembers the vehicles of each case, which some conversions need.
- `dead_letters` turns dead letters and the watch's requests into error reports.
- `parking` handles the messages that the hub cannot deliver and keeps for an operator.
- `poison` and `crash_markers` detect messages that crash their worker.
"""
