"""The fields that the commands read of the management API's answers.

A command that reads through these types ends with one line if a broker lacks such a field.
"""

from msgspec import Struct

from router.broker.objects import Rights, TopicRights


class BrokerOverview(Struct, frozen=True):
    rabbitmq_version: str
    cluster_name: str


class User(Struct, frozen=True):
    name: str
    tags: tuple[str, ...]


class VhostRights(Rights, frozen=True):
    """A permission in a list of several vhosts."""

    vhost: str


class VhostTopicRights(TopicRights, frozen=True):
    """A topic permission in a list of several vhosts."""

    vhost: str


class ListedBinding(Struct, frozen=True):
    source: str
    destination: str
    destination_type: str
    routing_key: str


class BindingKey(Struct, frozen=True):
    """A binding between two given objects. Its `properties_key` names it in a request."""

    routing_key: str
    properties_key: str


class ListedLimits(Struct, frozen=True):
    user: str
    value: dict[str, int]


class UserConnection(Struct, frozen=True):
    name: str
    vhost: str


class ListedApplication(Struct, frozen=True):
    name: str
    version: str


class NodeFacts(Struct, frozen=True):
    """A node. One that is down or has just started gives neither its disk nor its applications."""

    running: bool = False
    disk_free: object = None
    disk_free_limit: object = None
    applications: tuple[ListedApplication, ...] = ()


class FeatureFlag(Struct, frozen=True):
    name: str
    state: str
