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
fails_on = {os.environ["FAILS_ON"]}


def read(channel: Any, delivery: Any, properties: Any, _: bytes) -> None:
    if properties.message_id in fails_on:
        fails_on.clear()
        print("failed", properties.message_id, flush=True)
        raise OSError("cannot store")  # this leaves the `with` below, and closes the connection
    print("read", properties.message_id, flush=True)
    channel.basic_ack(delivery.delivery_tag)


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
                channel.basic_publish("hubsante", os.environ["KEY"], body, properties)
                print("confirmed", number, flush=True)
                number += 1
                connection.sleep(0.2)
    except (pika.exceptions.AMQPError, OSError) as error:
        print("error", repr(error), flush=True)
        time.sleep(1)
