"""A client of tests/cluster/test_conformance.py, with aio-pika."""

import asyncio
import os
import ssl

import aio_pika

TLS = ssl.create_default_context(cafile=os.environ["AUTHORITY"])
TLS.load_cert_chain(os.environ["CERTIFICATE"])
URL = os.path.expandvars("amqps://$HOST:$PORT/$VHOST?auth=external")
ONE_AT_A_TIME = asyncio.Lock()
outages_left = 2


def store(message_id: str) -> None:
    global outages_left
    if message_id.startswith("bad-"):
        print("failed", message_id, flush=True)
        raise ValueError("cannot be processed")
    if message_id == "outage" and outages_left:
        outages_left -= 1
        print("failed", message_id, flush=True)
        raise OSError("the storage is down")
    print("read", message_id, flush=True)


async def store_with_retries(message_id: str) -> None:
    while True:
        try:
            return store(message_id)
        except OSError:
            await asyncio.sleep(0.5)


async def read(message: aio_pika.abc.AbstractIncomingMessage) -> None:
    # The library starts a task for each message, so later ones would overtake one that is retried.
    async with ONE_AT_A_TIME:
        try:
            await store_with_retries(str(message.message_id))
        except Exception:  # an error that escaped would leave the message unsettled
            await message.reject(requeue=False)
        else:
            await message.ack()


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
        except aio_pika.exceptions.DeliveryError:
            print("error not confirmed", flush=True)
        except aio_pika.exceptions.CONNECTION_EXCEPTIONS as error:
            print("error", repr(error), flush=True)
        else:
            print("confirmed", number, flush=True)
            number += 1
        await asyncio.sleep(0.2)


asyncio.run(main())
