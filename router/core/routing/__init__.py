"""Decides what to do with a delivery: forward, convert, refuse, retry or park it. No I/O.

- `decide` is the entry point, and leads a client's message through its steps. Start there.
- `checks` has the checks of a valid message, and `checked_message` what they know about it.
- `forwarding` prepares a message that has passed, and `refusals` refuses one that has not.
- `delivery` defines the input of a decision, and `decisions` its possible results.
- `relay` converts a message for a recipient in another vhost.
- `fleets` remembers the vehicles of each case, which some conversions need.
- `dead_letters` turns dead letters and the watch's requests into error reports.
- `parking` handles the messages that the hub cannot deliver and keeps for an operator.
- `poison` and `crash_markers` detect messages that crash their worker.
"""
