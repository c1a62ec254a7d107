"""The library with which hubex's own commands and pages act as a client of the hub.

Software vendors do not use it: they copy the programs in `examples/`.

Read `connect`, `send`, `inboxes` and `acknowledge`, in this order. None of them needs a terminal:

    async with connected(login) as connection, Inboxes(connection, login, client) as inboxes:
        channel = await connection.channel()
        await publish(channel, login, client, MESSAGE, body)  # waits for the broker's confirm
        received = await inboxes.next()
        await publish(channel, login, client, ACK, answer_to(received.read, client.id, pack))
        await inboxes.done(received)

The modules `send` and `receive` do the same, and also reconnect after a failure. They implement
`hubex send` and `hubex recv`.

`messages` reads a body, `compose` builds one, and `display` makes text fit to show to a person.
"""
