"""Read messages by pika, aio-pika or py-amqp: read.py LIBRARY URL QUEUE COUNT. Print `traceparent`
and body of each."""

import asyncio
import sys
from urllib.parse import unquote, urlsplit

library, url, queue, count = *sys.argv[1:4], int(sys.argv[4])


def by_pika():
    import pika

    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        deliveries = channel.consume(queue)
        for _ in range(count):
            method, properties, body = next(deliveries)
            print(properties.headers["traceparent"], body.decode())
            channel.basic_ack(method.delivery_tag)


async def by_aio_pika():
    import aio_pika

    async with await aio_pika.connect(url) as connection:
        inbox = await (await connection.channel()).get_queue(queue, ensure=False)
        async with inbox.iterator() as deliveries:
            for _ in range(count):
                message = await anext(deliveries)
                print(message.headers["traceparent"], message.body.decode())
                await message.ack()


def by_py_amqp():
    import amqp

    parts, read = urlsplit(url), []
    login = unquote(parts.username), unquote(parts.password)
    with amqp.Connection(
        f"{parts.hostname}:{parts.port}", *login, virtual_host=parts.path[1:]
    ) as connection:
        channel = connection.channel()
        channel.basic_consume(queue, callback=read.append)
        while len(read) < count:
            connection.drain_events()
        channel.basic_ack(read[-1].delivery_tag, multiple=True)
    for message in read:
        print(message.headers["traceparent"], bytes(message.body).decode())


{"pika": by_pika, "aio-pika": lambda: asyncio.run(by_aio_pika()), "amqp": by_py_amqp}[library]()
