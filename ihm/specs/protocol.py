"""What a client of the hub must know, in the order in which it needs it (docs/protocol.md): steps and error codes, each
in French and English."""

from typing import Final

from msgspec import Struct

from clientlib.send import CONFIRM_TIMEOUT_SECONDS
from router import names
from router.settings.config import Config


class Step(Struct, frozen=True):
    """One step of the protocol. `parts` are paragraphs in French and English, with placeholders for `facts`."""

    name: str
    title: tuple[str, str]
    parts: tuple[tuple[str, str], ...]


class ErrorCode(Struct, frozen=True):
    """What an RS-ERROR with this code means, and what to do."""

    code: int
    name: str
    cause: tuple[str, str]
    remedy: tuple[str, str]


STEPS: Final = (
    Step(
        "connect",
        ("Se connecter", "Connect"),
        (
            (
                "AMQP 0-9-1 par TLS 1.2 ou 1.3, à l'adresse {address}. Les deux côtés montrent un certificat.",
                "AMQP 0-9-1 over TLS 1.2 or 1.3, at {address}. Both sides show a certificate.",
            ),
            (
                "Connexion SASL EXTERNAL, sans mot de passe : l'utilisateur est le CN du certificat. C'est "
                "l'identifiant du client, sauf si l'exploitant a inscrit un autre CN.",
                "Login by SASL EXTERNAL, without a password: the user is the certificate's CN. It is the client's id, "
                "unless the operator has registered another CN.",
            ),
            (
                "Le vhost est un périmètre et une version des modèles. Ne déclarez rien : vos files existent. "
                "Gardez la connexion ouverte ; si elle tombe, reconnectez-vous après une pause qui grandit.",
                "The vhost is a perimeter and a version of the models. Declare nothing: your queues exist. Keep the "
                "connection open; when it breaks, connect again after a pause that grows.",
            ),
        ),
    ),
    Step(
        "publish",
        ("Publier", "Publish"),
        (
            (
                "Sur l'échange {exchange}, avec votre clé : message persistant (delivery_mode 2), content_type "
                "application/json ou application/xml, en UTF-8, {largest} octets au plus.",
                "To the exchange {exchange}, with your key: persistent (delivery_mode 2), content_type "
                "application/json or application/xml, in UTF-8, {largest} bytes at most.",
            ),
            (
                "distributionID est votre identifiant, « _ », puis un identifiant unique. Un message a un seul "
                "destinataire.",
                "distributionID is your id, `_`, then a unique id. A message has one recipient.",
            ),
            (
                "Attendez la confirmation du broker (publisher confirms) : le hub répond du message à partir "
                "d'elle. Sans elle après {confirm} s, renvoyez le même message avec le même distributionID.",
                "Wait for the broker's confirm: the hub is responsible for the message from it on. Without one after "
                "{confirm} s, send the same message again with the same distributionID.",
            ),
            (
                "Après connection.blocked (alarme du broker), attendez sans vous reconnecter. Lisez par une autre "
                "connexion.",
                "After connection.blocked (an alarm of the broker), wait and do not reconnect. Read on another "
                "connection.",
            ),
        ),
    ),
    Step(
        "read",
        ("Lire", "Read"),
        (
            (
                "Lisez vos trois files, avec une limite (prefetch) de 100 à 300 et un acquittement manuel.",
                "Read your three queues, with a prefetch limit of 100 to 300 and manual acknowledgement.",
            ),
            (
                "Tant que votre file info est pleine, vous ne recevez aucun rapport d'erreur, même plus tard.",
                "While your info queue is full you get no error report, not even later.",
            ),
            (
                "basic.ack quand votre logiciel a enregistré le message, pas avant : jusque-là, le broker le redonne. "
                "basic.reject sans requeue le renvoie à son expéditeur (500).",
                "basic.ack when your software has stored the message, not before: until then the broker gives it "
                "again. basic.reject without requeue sends it back to its sender (500).",
            ),
        ),
    ),
    Step(
        "acknowledge",
        ("Acquitter", "Acknowledge"),
        (
            (
                "À chaque message reçu, répondez par un RC-REF de distributionKind Ack, avec son distributionID. "
                "L'expéditeur montre « sans acquittement » jusque-là. "
                "N'acquittez ni un acquittement ni un rapport d'erreur.",
                "Answer each message with an RC-REF of distributionKind Ack, with its distributionID. Until then its "
                "sender shows it as unacknowledged. Acknowledge no acknowledgement and no error report.",
            ),
            (
                "step (modèles v3) : RECU reçu, INTEGRE intégré au dossier, CONSULTE lu par une personne, "
                "SUPPRIME supprimé, ERREUR en échec. refused : le destinataire ne prend pas le message.",
                "step (models v3): RECU received, INTEGRE integrated in the case, CONSULTE read by a person, SUPPRIME "
                "deleted, ERREUR failed. refused: the recipient does not take the message.",
            ),
        ),
    ),
    Step(
        "duplicates",
        ("Doublons", "Duplicates"),
        (
            (
                "Après une panne, un message peut arriver deux fois : traitez chaque distributionID une seule "
                "fois. Une copie du hub porte l'en-tête {duplicate}, comme tout message dont le dateTimeSent précède "
                "celui d'un message déjà reçu du même expéditeur.",
                "After a failure a message may arrive twice: process each distributionID once. A copy made by "
                "the hub has the header {duplicate}, and so has a message whose dateTimeSent is before that of "
                "its sender's newest.",
            ),
        ),
    ),
    Step(
        "expiry",
        ("Expiration", "Expiry"),
        (
            (
                "Passé dateTimeExpires, ou après {hours} heures dans la file, un message n'est plus remis : son "
                "expéditeur reçoit une erreur 500.",
                "After dateTimeExpires, or {hours} hours in the queue, a message is no longer delivered: its "
                "sender gets an error 500.",
            ),
        ),
    ),
)

_MODELS: Final = ("Vérifiez le message avec ces modèles.", "Check the message with these models.")
_BETWEEN_CLIENTS: Final = (
    "Dit par le logiciel du destinataire, pas par le hub.",
    "Told by the recipient's software, not by the hub.",
)
_ASK: Final = ("Voyez errorCause, et demandez au destinataire.", "See errorCause, and ask the recipient.")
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
        ("content_type manque, ou n'est ni JSON ni XML.", "content_type is missing, or neither JSON nor XML."),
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
        ("Le message n'est pas conforme ; errorCause dit où.", "The message is not valid; errorCause says where."),
        _MODELS,
    ),
    ErrorCode(
        301,
        "SCHEMA_NOT_FOUND",
        ("Ce vhost n'a pas ce modèle.", "This vhost does not have this model."),
        ("Choisissez le vhost de la bonne version.", "Choose the vhost of the right version."),
    ),
    ErrorCode(
        400,
        "EXPIRED_MESSAGE_BEFORE_ROUTING",
        ("dateTimeExpires était passé à l'arrivée.", "dateTimeExpires was past on arrival."),
        ("Vérifiez l'horloge et son décalage horaire.", "Check the clock and its offset."),
    ),
    ErrorCode(
        500,
        "DEAD_LETTER_QUEUED",
        (
            "Le message est expiré, rejeté par le destinataire, mis de côté, sans acquittement à temps, ou sans "
            "acquittement alors que le broker a perdu des données. La cause le dit.",
            "The message has expired, was rejected by its recipient, is parked, has no acknowledgement in time, or had "
            "none when the broker lost data. The cause says which.",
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
            "Le destinataire n'est pas sur ce hub, ou ce message ne peut lui être envoyé.",
            "The recipient is not on this hub, or this message may not be sent to it.",
        ),
        (
            "Vérifiez explicitAddressValue ; à une autre force, envoyez un modèle RC ou EMSI.",
            "Check explicitAddressValue; send an RC model or EMSI to another force.",
        ),
    ),
    ErrorCode(
        600,
        "MESSAGE_CONVERSION_ERROR",
        ("Le format du destinataire ne peut porter ce message.", "The recipient's format cannot carry this message."),
        (
            "Voyez errorCause : un caractère, un contenu libre… Pour des véhicules, il dit si le reste a été remis.",
            "See errorCause: a character, free content… For vehicles, it says whether the rest was delivered.",
        ),
    ),
    ErrorCode(700, "INTERNAL_CLIENT_ERROR", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(701, "CASE_ALREADY_EXISTS", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(702, "WRONG_MESSAGE_SEQUENCE", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(703, "UNKNOWN_SENDER", _BETWEEN_CLIENTS, _ASK),
    ErrorCode(704, "INSUFFICIENT_DATA", _BETWEEN_CLIENTS, _ASK),
)


def facts(config: Config, address: str) -> dict[str, str]:
    """Return the values of the placeholders in the steps' texts."""
    return {
        "address": address,
        "exchange": names.ENTRANCE,
        "largest": f"{config.delivery.max_message_bytes:,}".replace(",", "\N{NO-BREAK SPACE}"),
        "confirm": f"{CONFIRM_TIMEOUT_SECONDS:.0f}",
        "duplicate": names.HEADER_POSSIBLE_DUPLICATE,
        "hours": f"{config.delivery.inbox_ttl_seconds / 3600:g}",
    }
