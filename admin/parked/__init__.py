"""The work behind `hubex parked`: list, show, replay and drop the messages of the parking queue.

A message is parked when the hub has stopped retrying it (docs/delivery/failures.md#parking).
"""
