"""The AMQP 0-9-1 wire format of the frames that every message needs, without any I/O.

The hub parses and writes deliveries, publishes, confirms and acknowledgements itself, for speed.
The library aiormq handles all other frames (see `router/broker/transport.py`).
"""
