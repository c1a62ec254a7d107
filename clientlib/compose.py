"""Builds the body of a message that a client will send: a new one, or a readdressed copy.

Only `sample_case` does I/O.
"""

from datetime import datetime, timedelta
from typing import Any, Final

from lxml import etree
from msgspec import Struct

from clientlib.messages import RECIPIENT_PATH, XML_MESSAGE, find_field, json_message, parse_xml
from examples import MESSAGES
from validators.documents import format_of
from validators.reading import json_of, parse
from validators.xml.parsing import parse as parse_as_hub

ADDRESS_SCHEME: Final = "hubex"
VALID_FOR: Final = timedelta(days=1)
KIND_OF_ROOT: Final = {"reference": "Ack", "error": "Error"}
"""The distributionKind of each use case that is no Report, by its root element."""


class MessageIdentity(Struct, frozen=True):
    """The id, sender and time of sending to write into a new message."""

    distribution_id: str
    sender: str
    sent_at: datetime
    """When the message is sent. The value must have a UTC offset."""


def new_id(client_id: str, unique: str) -> str:
    """Build a distributionID. The hub requires the client's id as its prefix."""
    return f"{client_id}_{unique}"


def date_time(moment: datetime) -> str:
    """Format a date as the models require: whole seconds, offset `+hh:mm`."""
    return moment.isoformat(timespec="seconds")


def party(client_id: str) -> dict[str, str]:
    """Build the `sender` or `recipient` object for the header (RC-DE) inside a message."""
    return {"name": client_id.rpartition(".")[2], "URI": f"{ADDRESS_SCHEME}:{client_id}"}


def new_message(
    fresh: MessageIdentity,
    recipient: str,
    kind: str,
    status: str,
    content: dict[str, Any],
    *,
    has_header: bool = True,
) -> bytes:
    """Wrap a message's content (`{"createCase": …}`) in a JSON envelope, and return the body.

    `has_header` is false for the models that do not include the header RC-DE.
    """
    sent = date_time(fresh.sent_at)
    header = {
        "messageId": fresh.distribution_id,
        "sender": party(fresh.sender),
        "sentAt": sent,
        "kind": kind,
        "status": status,
        "recipient": [party(recipient)],
    }
    message = {**(header if has_header else {}), **content}
    envelope = {
        **_fresh_fields(fresh),
        "distributionStatus": status,
        "distributionKind": kind,
        "descriptor": {
            "language": "fr-FR",
            "explicitAddress": {
                "explicitAddressScheme": ADDRESS_SCHEME,
                "explicitAddressValue": recipient,
            },
        },
        "content": [{"jsonContent": {"embeddedJsonContent": {"message": message}}}],
    }
    return json_of(envelope)


def readdress(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    """Return the body with a new identity (id, sender, dates) and a new recipient.

    `fresh=None` keeps the identity, and `recipient=""` keeps the recipient. The header inside the
    message changes too. Raises ContentFaults if the hub could not parse the body, because writing
    it anew might hide that. Raises ValueError if it has no place for the recipient or, in XML, for
    a field of the identity.
    """
    if format_of(body) == "xml":
        return _readdressed_xml(body, fresh, recipient)
    envelope = parse(body)
    if not isinstance(envelope, dict):
        raise ValueError("not a JSON object")
    if fresh is not None:
        envelope.update(_fresh_fields(fresh))
    if recipient:
        _set_recipient(envelope, recipient)
    header = json_message(envelope)
    for name, value in _header_fields(fresh, recipient).items():
        if name in header:
            header[name] = [value] if name == "recipient" else value
    return json_of(envelope)


def _fresh_fields(fresh: MessageIdentity) -> dict[str, str]:
    return {
        "distributionID": fresh.distribution_id,
        "senderID": fresh.sender,
        "dateTimeSent": date_time(fresh.sent_at),
        "dateTimeExpires": date_time(fresh.sent_at + VALID_FOR),
    }


def _header_fields(fresh: MessageIdentity | None, recipient: str) -> dict[str, Any]:
    """Return the fields of the header that repeat a new identity and a new recipient."""
    fields: dict[str, Any] = {"recipient": party(recipient)} if recipient else {}
    if fresh is not None:
        fields["messageId"] = fresh.distribution_id
        fields["sender"] = party(fresh.sender)
        fields["sentAt"] = date_time(fresh.sent_at)
    return fields


def _set_recipient(envelope: dict[str, Any], recipient: str) -> None:
    address = find_field(envelope, "descriptor/explicitAddress")
    if not isinstance(address, dict):
        raise ValueError("no descriptor.explicitAddress to put the recipient in")
    address["explicitAddressValue"] = recipient


def _readdressed_xml(body: bytes, fresh: MessageIdentity | None, recipient: str) -> bytes:
    fields = {} if fresh is None else _fresh_fields(fresh)
    if recipient:
        fields[RECIPIENT_PATH] = recipient
    parse_as_hub(body)  # only for its verdict: its tree lacks comments and CDATA
    envelope = parse_xml(body)
    for path, text in fields.items():
        if (element := find_field(envelope, path)) is None:
            raise ValueError(f"no {path} in the envelope")
        element.text = text
    if (header := find_field(envelope, XML_MESSAGE)) is not None:
        _replace_elements(header, _header_fields(fresh, recipient))
    return etree.tostring(envelope.getroottree(), encoding="UTF-8", xml_declaration=True)


def _replace_elements(parent: etree._Element, values: dict[str, Any]) -> None:
    """Write each value into the first child of its name, if any, and remove the others."""
    for name, value in values.items():
        for index, element in enumerate(parent.findall(f"{{*}}{name}")):
            if index > 0:
                parent.remove(element)
            elif isinstance(value, dict):
                _replace_elements(element, value)
            else:
                element.text = value


def sample_case() -> bytes:
    """Return a valid message that describes an emergency case (the model RC-EDA).

    Its people and places are invented, and its id and dates are old.

    It is a fire-service case from `fr.fire.nexsis.sdis-50` to `fr.health.hub.samu050`.
    """
    return (MESSAGES / "case.json").read_bytes()
