"""Generates the hub's AsyncAPI 3 document.

It is made from the schemas of one version of the data models (a "pack"), the configuration, and the
list of the hub's vhosts, clients and routes (the "directory").
"""

from collections.abc import Iterable, Iterator
from importlib.metadata import version
from typing import Any, Final

import orjson

from admin.models.examples import whole
from admin.models.fields import Models
from clientlib.send import publish_key
from router import names
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.vhosts import Vhost
from router.core.message.formats import JSON_TYPE
from router.core.message.perimeter import may_leave
from router.settings.config import Config
from router.settings.sections import host_and_port
from validators.loading import OPAQUE
from validators.manifest import UseCase
from validators.schema import DEFINITION
from web.sandbox.specs.documents import read_protocol
from web.sandbox.specs.error_codes import ERROR_CODES
from web.sandbox.specs.schema import Bundle
from web.sandbox.specs.type_names import ENVELOPE, named, named_definitions, pascal

ACK_MODEL: Final = "RC-REF"
ERROR_MODEL: Final = "RS-ERROR"
ANYBODY: Final = Client("{client}")
"""A placeholder client, for the generic document in which the client's id is a parameter."""
_SCHEMAS: Final = "#/components/schemas/"
_ANY: Final = "any"
_MESSAGE_OF: Final = {names.MESSAGE: _ANY, names.ACK: ACK_MODEL, names.INFO: ERROR_MODEL}
"""The single message type of each channel.

With several types, code generators make a union that cannot be decoded, because all messages have
the same envelope.
"""
_LANGUAGES: Final = ("fr", "en")
_HEADERS: Final = {
    names.HEADER_CLIENT: ("string", "Who published it; no client can forge it."),
    names.HEADER_POSSIBLE_DUPLICATE: ("boolean", "true: you may have it already."),
    names.HEADER_CONVERSION: ("string", "json or xml, the format that the hub converted it to."),
    names.HEADER_FIRST_SEEN: ("integer", "When the hub first had it, milliseconds since 1970."),
}


def kind_of(case: UseCase) -> str:
    """Return the kind of routing key (`message`, `ack` or `info`) for a message type."""
    return {ACK_MODEL: names.ACK, ERROR_MODEL: names.INFO}.get(case.model, names.MESSAGE)


def sendable(models: Models, client: Client) -> list[UseCase]:
    """Return the message types that a client may send.

    Only clients of the health service may use the types that are reserved for that service.
    """
    return [
        case
        for case in models.manifest.use_cases
        if client.is_health or may_leave(case.model, models.manifest)
    ]


def document(
    models: Models, config: Config, all_vhosts: Iterable[Vhost], client: Client | None
) -> dict[str, Any]:
    """Build the AsyncAPI document with a client's own queue names and routing keys.

    If `client` is None, these names contain the parameter `client` instead.
    """
    who = client or ANYBODY
    address = config.broker.public_address or host_and_port(config.broker.host, config.broker.port)
    cases = sendable(models, who) if client else list(models.manifest.use_cases)
    bundle = Bundle(models.folder, _SCHEMAS)
    messages = {case.model: _message(models, case, bundle, who) for case in cases}
    messages[_ANY] = _any_message(
        models, [case for case in cases if kind_of(case) == names.MESSAGE], bundle
    )
    vhosts = [
        vhost.name
        for vhost in all_vhosts
        if vhost.pack == models.manifest.pack and who.is_on(vhost.name)
    ]
    notes = [read_protocol("en")]
    if client and client.wire_format is Format.XML:
        notes.insert(
            0,
            "**XML.** The hub writes this client's messages in XML; "
            "schemas and examples are of JSON.",
        )
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": f"hubex, {models.manifest.pack}" + (f", {client.id}" if client else ""),
            "version": f"{version('hubex')}+{models.manifest.version.replace('+', '.')}",
            "description": "\n\n".join(notes),
        },
        "defaultContentType": JSON_TYPE,
        "servers": {_key(vhost): _server(config, address, vhost) for vhost in vhosts},
        "channels": dict(_channels(who, cases, vhosts)),
        "operations": dict(_operations(cases)),
        "components": {
            "messages": messages,
            "schemas": named_definitions(bundle.definitions),
            "securitySchemes": {
                "certificate": {"type": "X509", "description": "SASL EXTERNAL; the user is the CN."}
            },
        },
        "x-max-message-bytes": config.delivery.max_message_bytes,
        "x-inbox-ttl-seconds": names.KEPT_MAX_MS // 1000,
        "x-error-codes": [
            {
                "code": each.code,
                "name": each.name,
                "cause": dict(zip(_LANGUAGES, each.cause, strict=True)),
                "remedy": dict(zip(_LANGUAGES, each.remedy, strict=True)),
            }
            for each in ERROR_CODES
        ],
    }


def _key(name: str) -> str:
    """Replace the characters that AsyncAPI forbids in a key with `_`."""
    return "".join(
        char if char.isascii() and (char.isalnum() or char in ".-_") else "_" for char in name
    )


def _server(config: Config, address: str, vhost: str) -> dict[str, Any]:
    is_local = bool(config.directory.clients_password_file)
    return {
        "host": address,
        "pathname": f"/{vhost}",
        "protocol": "amqp" if is_local else "amqps",
        "protocolVersion": "0-9-1",
        "description": f"The vhost {vhost}.",
        **(
            {} if is_local else {"security": [{"$ref": "#/components/securitySchemes/certificate"}]}
        ),
    }


def _channels(
    client: Client, cases: list[UseCase], vhosts: list[str]
) -> Iterator[tuple[str, dict[str, Any]]]:
    vhost = vhosts[0] if vhosts else "/"
    parameters = (
        {"parameters": {"client": {"description": "The client's id."}}} if client is ANYBODY else {}
    )
    flat = Client(client.id, naming=Naming.FLAT)
    for kind in names.KINDS:
        one = _MESSAGE_OF[kind]
        is_sent = any(kind_of(case) == kind for case in cases)
        messages = {"messages": {one: {"$ref": f"#/components/messages/{one}"}} if is_sent else {}}
        exchange = {
            "name": names.ENTRANCE,
            "type": "topic",
            "durable": True,
            "autoDelete": False,
            "vhost": vhost,
        }
        queue = {
            "name": client.inbox(kind),
            "durable": True,
            "exclusive": False,
            "autoDelete": False,
            "vhost": vhost,
        }
        for name, address, other, binding in (
            (
                f"{kind}-out",
                publish_key(client, kind),
                flat.id,
                {"is": "routingKey", "exchange": exchange},
            ),
            (f"{kind}-in", client.inbox(kind), flat.inbox(kind), {"is": "queue", "queue": queue}),
        ):
            also = {"x-flat-address": other} if client is ANYBODY else {}
            bindings = {"amqp": {**binding, "bindingVersion": "0.3.0"}}
            yield name, {"address": address, **parameters, **messages, "bindings": bindings, **also}


def _operations(cases: list[UseCase]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the operations from the client's point of view."""
    for kind in names.KINDS:
        if any(kind_of(case) == kind for case in cases):
            persistent = {"amqp": {"deliveryMode": 2, "mandatory": True, "bindingVersion": "0.3.0"}}
            by_hand = {"amqp": {"ack": True, "bindingVersion": "0.3.0"}}
            yield (
                f"publish-{kind}",
                {
                    "action": "send",
                    "channel": {"$ref": f"#/channels/{kind}-out"},
                    "bindings": persistent,
                },
            )
            yield (
                f"read-{kind}",
                {
                    "action": "receive",
                    "channel": {"$ref": f"#/channels/{kind}-in"},
                    "bindings": by_hand,
                },
            )


def _message(models: Models, case: UseCase, bundle: Bundle, client: Client) -> dict[str, Any]:
    """Describe a message type as an AsyncAPI message, with an example from the client."""
    model = models.by_name[case.model][""]
    sender = client.id if client is not ANYBODY else "fr.health.hub.samu050"
    example = whole(models, case, sender, "fr.health.hub.samu440")
    # One object with the header's fields and the use case: generators do not all read `allOf`.
    header = _header(models, bundle) if case.header else {}
    content = {
        "type": "object",
        "required": [*header.get("required", ()), case.root],
        "properties": {**header.get("properties", {}), case.root: bundle.reference(case.file)},
    }
    return {
        "name": case.root,
        "title": model.french,
        "summary": model.english,
        "headers": _headers(),
        "payload": named(_payload(models, content, bundle), f"{pascal(case.model)}{ENVELOPE}"),
        "examples": [{"name": case.model, "payload": orjson.loads(example)}],
    }


def _any_message(models: Models, cases: list[UseCase], bundle: Bundle) -> dict[str, Any]:
    """Describe a message of any type: the envelope, with each type as an optional field.

    A consumer needs this description because it does not know which type comes next.
    """
    fields = _header(models, bundle)["properties"] | {
        case.root: bundle.reference(case.file) for case in cases
    }
    return {
        "title": "Un message, de n'importe quel modèle",
        "summary": (
            "A message has exactly one use case. components.messages has the exact form of each."
        ),
        "headers": _headers(),
        "payload": named(
            _payload(models, {"type": "object", "properties": fields}, bundle), ENVELOPE
        ),
    }


def _header(models: Models, bundle: Bundle) -> Any:
    return bundle.definitions[bundle.add(models.manifest.header.file)]


def _headers() -> dict[str, Any]:
    fields = {name: {"type": kind, "description": what} for name, (kind, what) in _HEADERS.items()}
    return {"title": "HubHeaders", "type": "object", "properties": fields}


def _payload(models: Models, content: dict[str, Any], bundle: Bundle) -> Any:
    """Return the envelope's schema with the schema `content` as its message.

    Each envelope gets only its own content, because tools resolve every reference, and would take
    minutes if each envelope listed all message types.
    """
    shell = orjson.loads((models.folder / models.manifest.envelope.file).read_bytes())

    def inlined(value: Any) -> Any:
        if isinstance(value, list):
            return [inlined(each) for each in value]
        if not isinstance(value, dict):
            return value
        name = value.get("$ref", "")
        if name.removeprefix(DEFINITION) in OPAQUE:
            return content
        if name.startswith(DEFINITION):
            return inlined(shell["definitions"][name.removeprefix(DEFINITION)])
        return (
            bundle.reference(name) if name else {key: inlined(each) for key, each in value.items()}
        )

    return inlined(
        {key: value for key, value in shell.items() if key not in ("$schema", "$id", "definitions")}
    )
