"""A user of the tests' own that may do everything. The hub's administrator may read no inbox."""

from contextlib import suppress

from tests.support.amqp import Amqp, Closed, Lost
from tests.support.tls import secret_of

TESTER = "tester"


def log_in_as_tester(cluster, api, address):
    """Connect to a host, port and vhost. The API is asked only if the user lacks its rights."""
    login = *address, TESTER, secret_of(cluster, TESTER)
    with suppress(Closed, Lost):
        return Amqp(*login)
    api.put("users", TESTER, body={"password": cluster.clients_password, "tags": ""})
    everything = dict.fromkeys(("configure", "write", "read"), ".*")
    api.put("permissions", address[2], TESTER, body=everything)
    return Amqp(*login)
