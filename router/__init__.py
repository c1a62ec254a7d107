"""The router (`hubex run`): it consumes the clients' messages, checks them and delivers them.

`core/` decides what happens to a message, without I/O. `session/` consumes and publishes for one
vhost, using `broker/` (connections) and `amqp/` (the wire format). `process/` holds the supervisor
and its workers. `directory/` reads the list of clients, `settings/` reads the configuration,
`observe/` writes logs and metrics, and `status/` answers health checks.
"""
