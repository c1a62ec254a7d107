"""The router's access to RabbitMQ: AMQP connections, the management API, and the topology.

`connection.py` and `transport.py` provide one connection (a `Link`), and the `*_link.py` modules
build special-purpose connections on it. `management.py` and `monitor.py` call the management API,
and `listings.py` and `node_report.py` define what the monitor reads there.
`queues.py` and `objects.py` describe the exchanges, queues and policies that the hub needs.
"""
