"""`hubex watch`, the process that finds messages which wait too long for their recipient.

The routers publish an event about each message to the stream `hub.events`, which `stream` reads.
From these events the watch derives each control room's `status`, keeps the `traces`, and counts the
`history`. `process` connects these parts. Other programs ask it through `api` and `history.api`.
"""
