"""The meaning of each error report code in French and English, for the pages and the documents."""

from typing import Final

from msgspec import Struct


class ErrorCode(Struct, frozen=True):
    """What an error report with this code means and what to do, in French and English."""

    code: int
    name: str
    cause: tuple[str, str]
    remedy: tuple[str, str]


_MODELS: Final = (
    "Vérifiez le message avec les modèles de son vhost, par exemple avec hubex validate.",
    "Check the message against its vhost's models, for example with hubex validate.",
)
_BETWEEN_CLIENTS: Final = (
    "Dit par le logiciel du destinataire, pas par le hub.",
    "Told by the recipient's software, not by the hub.",
)
_ASK: Final = (
    "Voyez errorCause, et demandez au destinataire.",
    "See errorCause, and ask the recipient.",
)
ERROR_CODES: Final = (
    ErrorCode(
        100,
        "DELIVERY_MODE_INCONSISTENCY",
        ("Le message n'est pas persistant.", "The message is not persistent."),
        ("Publiez avec delivery_mode 2.", "Publish with delivery_mode 2."),
    ),
    ErrorCode(
        101,
        "NOT_ALLOWED_CONTENT_TYPE",
        (
            "content_type manque, ou n'est ni JSON ni XML.",
            "content_type is missing, or neither JSON nor XML.",
        ),
        ("Mettez application/json ou application/xml.", "Set application/json or application/xml."),
    ),
    ErrorCode(
        102,
        "UNRECOGNIZED_MESSAGE_FORMAT",
        ("Le JSON, ou l'enveloppe, ne peut être lu.", "The JSON, or the envelope, cannot be read."),
        _MODELS,
    ),
    ErrorCode(
        200,
        "SENDER_INCONSISTENCY",
        (
            "senderID n'est pas le client dont la clé a servi, ou il y a un en-tête CC.",
            "senderID is not the client whose key was used, or there is a CC header.",
        ),
        ("Mettez votre identifiant dans senderID.", "Put your id in senderID."),
    ),
    ErrorCode(
        300,
        "INVALID_MESSAGE",
        (
            "Le message n'est pas conforme ; errorCause dit où.",
            "The message is not valid; errorCause says where.",
        ),
        _MODELS,
    ),
    ErrorCode(
        301,
        "SCHEMA_NOT_FOUND",
        (
            "Ce code est dans la liste nationale, mais ce hub ne l'envoie jamais.",
            "The national list has this code, but this hub never sends it.",
        ),
        (
            "Un message dont le vhost n'a pas le modèle reçoit 300.",
            "A message whose model its vhost does not have gets 300.",
        ),
    ),
    ErrorCode(
        400,
        "EXPIRED_MESSAGE_BEFORE_ROUTING",
        (
            "Avant que le hub ne route le message, son dateTimeExpires ou son expiration AMQP "
            "était passé, ou il avait attendu 24 heures.",
            "Before the hub routed the message, its dateTimeExpires or its AMQP expiration "
            "had passed, or it had waited for 24 hours.",
        ),
        ("Vérifiez l'horloge et son décalage horaire.", "Check the clock and its offset."),
    ),
    ErrorCode(
        500,
        "DEAD_LETTER_QUEUED",
        (
            "Le message est expiré, rejeté par le destinataire ou par l'exploitant du hub, "
            "mis de côté, sans acquittement à "
            "temps, ou sans acquittement alors que le broker a perdu des données. La cause le "
            "dit.",
            "The message has expired, was rejected by its recipient or by the hub's operator, "
            "is parked, has no "
            "acknowledgement in time, or had none when the broker lost data. The cause says "
            "which.",
        ),
        (
            "Montrez-le à vos utilisateurs ; renvoyez-le s'il vaut encore.",
            "Show it to your users; send it again if it still matters.",
        ),
    ),
    ErrorCode(
        501,
        "UNROUTABLE_MESSAGE",
        (
            "Le destinataire n'est pas sur ce hub, ce message ne peut lui être envoyé, ou votre "
            "quota est atteint. En v1 et v2, ce code remplace aussi 600.",
            "The recipient is not on this hub, this message may not be sent to it, or your "
            "quota is used up. In v1 and v2, this code also stands for 600.",
        ),
        (
            "Vérifiez le vhost et explicitAddressValue ; "
            "à une autre force, envoyez un modèle RC ou EMSI.",
            "Check the vhost and explicitAddressValue; send an RC model or EMSI to another force.",
        ),
    ),
    ErrorCode(
        600,
        "MESSAGE_CONVERSION_ERROR",
        (
            "Le format du destinataire ne peut porter ce message.",
            "The recipient's format cannot carry this message.",
        ),
        (
            "Voyez errorCause : un caractère, un contenu libre… Pour des véhicules, "
            "il dit si le reste a été remis.",
            "See errorCause: a character, free content… For vehicles, "
            "it says whether the rest was delivered.",
        ),
    ),
    ErrorCode(700, "INTERNAL_CLIENT_ERROR", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(701, "CASE_ALREADY_EXISTS", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(702, "WRONG_MESSAGE_SEQUENCE", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(703, "UNKNOWN_SENDER", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(704, "INSUFFICIENT_DATA", _BETWEEN_CLIENTS, _ASK),
)
