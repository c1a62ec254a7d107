"""A client of tests/cluster/test_conformance.py, with pika."""

import os
import ssl
import time
from typing import Any

import pika

TLS = ssl.create_default_context(cafile=os.environ["AUTHORITY"])
TLS.load_cert_chain(os.environ["CERTIFICATE"])
PARAMETERS = pika.ConnectionParameters(
    os.environ["HOST"],
    int(os.environ["PORT"]),
    os.environ["VHOST"],
    pika.credentials.ExternalCredentials(),
    ssl_options=pika.SSLOptions(TLS, os.environ["HOST"]),
)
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


def read(channel: Any, delivery: Any, properties: Any, _: bytes) -> None:
    while True:
        try:
            store(properties.message_id)
        except OSError:
            channel.connection.sleep(1)
            continue
        except ValueError:
            channel.basic_reject(delivery.delivery_tag, requeue=False)
        else:
            channel.basic_ack(delivery.delivery_tag)
        return


number = 0
while True:
    try:
        with pika.BlockingConnection(PARAMETERS) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_qos(prefetch_count=100)
            channel.basic_consume(os.environ["INBOX"], read)
            while True:
                body = os.environ["BODY"].replace("NUMBER", str(number))
                properties = pika.BasicProperties(
                    content_type="application/json", delivery_mode=2, message_id=str(number)
                )
                try:
                    channel.basic_publish("hubsante", os.environ["KEY"], body, properties)
                except pika.exceptions.NackError:
                    print("error not confirmed", flush=True)
                else:
                    print("confirmed", number, flush=True)
                    number += 1
                connection.sleep(0.2)
    except (pika.exceptions.AMQPError, OSError) as error:
        print("error", repr(error), flush=True)
        time.sleep(1)
