"""Write the broker's global parameters after a user has had two passwords."""

import hashlib
import json
from base64 import b64encode
from types import SimpleNamespace

from admin.topology import passwords
from router.broker.management import Management, NotFound

USER = "hubex-monitor"
OLD, CURRENT = "test password, replaced", "test password, current é"


class Resources(Management):
    """The API's resources by their paths, in memory."""

    def __init__(self, resources):
        self.resources = resources

    def get(self, *path):
        if "/".join(path) not in self.resources:
            raise NotFound(path)
        return self.resources["/".join(path)]

    def put(self, *path, body):
        self.resources["/".join(path)] = json.loads(json.dumps(body))

    def delete_if_there(self, *path):
        self.resources.pop("/".join(path), None)


def remember_as_5_0(api, password):
    """Let 5.0.0 copy the hash that RabbitMQ makes of a password."""
    salt = hashlib.sha256(password.encode()).digest()[:4]
    stored = b64encode(salt + hashlib.sha256(salt + password.encode()).digest()).decode()
    user = {"password_hash": stored, "hashing_algorithm": "rabbit_password_hashing_sha256"}
    api.put("users", USER, body=user | {"tags": []})
    own, other = (SimpleNamespace(user=name, password_file=name) for name in (USER, ""))
    passwords.remember_passwords(
        SimpleNamespace(monitor=own, watch=other, broker=other, management=other), api
    )
    api.delete_if_there("users", USER)


def remember(api, password):
    from admin.topology.password_record import read_record, write_record

    record, _ = read_record(api, USER)
    write_record(api, USER, record.with_current(password))


def stored_parameters():
    api = Resources({})
    for password in (OLD, CURRENT):
        (remember_as_5_0 if hasattr(passwords, "remember_passwords") else remember)(api, password)
    return api.resources


def write(folder):
    (folder / "parameters.json").write_text(json.dumps(stored_parameters(), indent=2) + "\n")
