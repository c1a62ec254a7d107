"""Acknowledge some messages of a backlog by pika or aio-pika, and stop in the library's own way:
stop_cleanly.py LIBRARY URL QUEUE COUNT. Print the body of each."""

import asyncio
import sys

library, url, queue, count = *sys.argv[1:4], int(sys.argv[4])
PREFETCH = 20


def by_pika():
    import pika

    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=PREFETCH)
        deliveries = channel.consume(queue)
        for _ in range(count):
            method, _, body = next(deliveries)
            print(body.decode())
            channel.basic_ack(method.delivery_tag)


async def by_aio_pika():
    import aio_pika

    async with await aio_pika.connect(url) as connection:
        channel = await connection.channel()
        await channel.set_qos(prefetch_count=PREFETCH)
        async with (await channel.get_queue(queue, ensure=False)).iterator() as deliveries:
            for _ in range(count):
                message = await anext(deliveries)
                print(message.body.decode())
                await message.ack()


{"pika": by_pika, "aio-pika": lambda: asyncio.run(by_aio_pika())}[library]()
