"""Takes one message out of a client's inbox (docs/how-to/take-a-message-out.md).

The management API cannot serve: it rejects whichever message comes next, and that changes when
another one expires.
"""

from admin.directory.inboxes import reject_matching
from admin.directory.writer import DirectoryWriter
from admin.topology.apply import version_in_force
from admin.topology.command import Say
from clientlib.messages import summary
from router.broker.management import Management
from router.core.directory.version import NotPossible, content_of
from router.http_client import reused_connections
from router.observe.audit import Audit
from router.settings.config import Config


@reused_connections()
def reject_message(
    config: Config, api: Management, client_id: str, distribution_id: str, say: Say
) -> None:
    """Reject a message in the client's place, so that its sender gets an error report.

    Raises NotPossible if the client or the message is not found, AuditError and ManagementError.
    """
    content = content_of(version_in_force(config, api))
    client = next((each for each in content.clients if each.id == client_id), None)
    if client is None:
        raise NotPossible(f"client {client_id} is not in the directory")

    def is_wanted(body: bytes) -> bool:
        return summary(body).distribution_id == distribution_id

    vhosts = [vhost.name for vhost in content.vhosts if client.is_on(vhost.name)]
    with (
        Audit.of(config).begin("clients reject", client=client_id, message=distribution_id),
        DirectoryWriter(config, say) as broker,
    ):
        broker.lock()
        for vhost in vhosts:
            for inbox in client.inboxes:
                depth = broker.depth(vhost, inbox)
                # A search beside a consumer would change the order in which that consumer reads.
                if depth is None or depth.consumers:
                    continue
                if reject_matching(api, broker, vhost, inbox, is_wanted):
                    say(f"[{vhost}] {distribution_id} is taken out of {inbox}")
                    return
        raise NotPossible(
            f"{distribution_id} was not found, and inboxes with a consumer are not searched: "
            f"check the id, stop the software of {client_id}, and try again after 15 seconds"
        )
