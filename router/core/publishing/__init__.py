"""Builds the publishes for a decision, and tracks them until the broker has answered. No I/O.

- `outputs` builds each publish: its exchange, queue, headers and body.
- `ledger` tracks unacknowledged deliveries and unconfirmed publishes.
- `outcomes` says what follows a confirm, nack, return or timeout, and has the circuit breaker.
- `waiting` holds failed messages in the worker, to keep their order or to try again.
- `duplicates` finds the messages that need the duplicate flag.
"""
