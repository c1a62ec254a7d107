"""A vendor's software in Python, by pika with its defaults; called as `editor.js`."""

import json
import ssl
import sys

import pika


def take(channel, queue):
    for method, properties, body in channel.consume(queue):
        channel.basic_ack(method.delivery_tag)
        channel.cancel()
        told = {
            "headers": list(properties.headers),
            "timestamp": properties.timestamp,
            "redelivered": method.redelivered,
        }
        print(json.dumps({"body": body.decode(), **told}))
        return


def publish(channel, key, given):
    channel.confirm_delivery()
    properties = pika.BasicProperties(delivery_mode=2, **json.loads(given))
    channel.basic_publish("hubsante", key, sys.stdin.buffer.read(), properties, mandatory=True)


url, certificate, authority, what, *arguments = sys.argv[1:]
context = ssl.create_default_context(cafile=authority)
context.load_cert_chain(certificate)
parameters = pika.URLParameters(url)
parameters.ssl_options = pika.SSLOptions(context, parameters.host)
parameters.credentials = pika.credentials.ExternalCredentials()
connection = pika.BlockingConnection(parameters)
print("connected", flush=True)
{"take": take, "publish": publish}[what](connection.channel(), *arguments)
connection.close()
