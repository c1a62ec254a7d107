"""A private RabbitMQ for trying, testing and measuring: `LocalCluster`."""

from deploy.local.broker_command import BrokerNotFound
from deploy.local.cluster import ClusterStatus, LocalCluster
from deploy.local.layout import Shape
from deploy.local.places import checkout, state_root, temporary_cluster
from deploy.local.processes import LocalClusterError

__all__ = [
    "BrokerNotFound",
    "LocalCluster",
    "LocalClusterError",
    "Shape",
    "ClusterStatus",
    "checkout",
    "state_root",
    "temporary_cluster",
]
