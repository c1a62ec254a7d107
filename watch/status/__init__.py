"""Whether each control room gets and acknowledges its messages (docs/delivery/watch.md).

`waiting` follows the messages, and `readings` asks the broker about each inbox. From both,
`client_status` finds the late messages, `outages` decides on pages, and `notices` asks the routers
to tell the senders.
"""
