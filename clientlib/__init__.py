"""How hubex's own commands and pages act as a client of the hub. Editors copy `examples/` instead.

Read `connect`, `send`, `inboxes` and `acknowledge`, in this order. None of them needs a terminal:

    async with connected(login) as connection, Inboxes(connection, login, client) as inboxes:
        channel = await connection.channel()
        await publish(channel, login, client, MESSAGE, body)           # returns when the broker has confirmed
        received = await inboxes.next()
        await publish(channel, login, client, ACK, answer_to(received.read, client.id, pack))
        await inboxes.done(received)

`send` and `receive` do the same and connect again after a failure: `hubex send` and `hubex recv`.
"""
