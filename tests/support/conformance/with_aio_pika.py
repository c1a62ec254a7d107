"""A client of tests/cluster/test_conformance.py, with aio-pika."""

import asyncio
import os
import ssl

import aio_pika

TLS = ssl.create_default_context(cafile=os.environ["AUTHORITY"])
TLS.load_cert_chain(os.environ["CERTIFICATE"])
URL = os.path.expandvars("amqps://$HOST:$PORT/$VHOST?auth=external")
fails_on = {os.environ["FAILS_ON"]}


async def read(message: aio_pika.abc.AbstractIncomingMessage) -> None:
    async with message.process(requeue=True):
        if message.message_id in fails_on:
            fails_on.clear()
            print("failed", message.message_id, flush=True)
            raise OSError("cannot store")
        print("read", message.message_id, flush=True)


async def main() -> None:
    connection = await aio_pika.connect_robust(URL, ssl_context=TLS)
    channel = await connection.channel()
    await channel.set_qos(prefetch_count=100)
    # The library recovers only the consumers of queues that it has declared.
    inbox = await channel.declare_queue(os.environ["INBOX"], passive=True)
    await inbox.consume(read)
    exchange = await channel.get_exchange("hubsante", ensure=False)
    number = 0
    while True:
        body = os.environ["BODY"].replace("NUMBER", str(number)).encode()
        message = aio_pika.Message(
            body, content_type="application/json", delivery_mode=2, message_id=str(number)
        )
        try:
            await exchange.publish(message, os.environ["KEY"], timeout=30)
        except aio_pika.exceptions.CONNECTION_EXCEPTIONS as error:
            print("error", repr(error), flush=True)
        else:
            print("confirmed", number, flush=True)
            number += 1
        await asyncio.sleep(0.2)


asyncio.run(main())
