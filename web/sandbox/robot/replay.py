"""Makes a robot's message of one that a guest has written. No I/O.

Invariant: the result goes to the guest's client and to nobody else. A robot may write to every test
client and to its `real_peers`, and the guest chooses every byte of the body. So the router's own
code is asked for the inbox, and a body for which it names another, or none, is refused.
"""

from collections.abc import Sequence
from datetime import datetime

from admin.route import decision_about
from clientlib.connect import ClientError
from clientlib.language import split_cause
from clientlib.message_file import MessageFile
from clientlib.messages import summary
from router.core.directory.clients import Client, force_of
from router.core.routing.decisions import Forward, Refuse, Relay, Rules
from router.names import reader_of
from validators import sentence
from validators.documents import judge
from web.shared.requests import ApiError


def replayed(
    written: bytes, rules: Rules, robots: Sequence[Client], client: Client
) -> tuple[Client, bytes]:
    """Return the robot that sends a message or a bare use case to `client`, and the body to send.

    The body has a new id, new dates and new parties, as after `hubex send --fresh --to`. The robot
    is one of the force of the message's sender, if there is one. Raises ApiError (413, 422).
    """
    faults = judge(rules.pack, written).faults
    if faults:
        raise ApiError(
            422,
            f"Pas envoyé, le hub le refuserait : {sentence(faults[0], 'fr')}",
            f"Not sent, the hub would refuse it: {sentence(faults[0], 'en')}",
        )
    force = force_of(summary(written).sender or client.id)
    robot = min(robots, key=lambda each: not each.is_of(force))
    now = datetime.now().astimezone()
    try:
        body = MessageFile(written).addressed(rules.pack, robot.id, client.id, now)
    except ClientError:
        raise _not_addressable() from None
    if len(body) > rules.max_message_bytes:
        raise ApiError(
            413,
            f"Avec sa nouvelle enveloppe, le message dépasse {rules.max_message_bytes} octets.",
            f"With its new envelope, the message is larger than {rules.max_message_bytes} bytes.",
        )
    decision = decision_about(rules, robot, body, now)
    # The hub's error report would go to the robot, and the guest would wait in vain.
    if isinstance(decision, Refuse):
        french, english = split_cause(decision.cause)
        raise ApiError(
            422,
            f"Pas envoyé, le hub le refuserait de {robot.id} : {french}",
            f"Not sent, the hub would refuse it from {robot.id}: {english}",
        )
    if not isinstance(decision, Forward | Relay) or reader_of(decision.queue) != client.id:
        raise _not_addressable()
    return robot, body


def _not_addressable() -> ApiError:
    return ApiError(
        422,
        "Pas envoyé : le robot ne peut pas mettre votre client, et lui seul, dans cette enveloppe.",
        "Not sent: the robot cannot put your client, and no other, into this envelope.",
    )
