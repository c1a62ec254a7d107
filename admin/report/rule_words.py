"""Says in a few words which rule an error has broken (docs/reference/logs.md), in both languages.

The words name a kind of error, so they quote nothing of any one message.
"""

from typing import Final, NamedTuple


class Words(NamedTuple):
    fr: str
    en: str


_OF_VALIDATION: Final = {
    "json": ("JSON illisible", "unreadable JSON"),
    "surrogate": ("moitié de caractère", "half of a character"),
    "utf8": ("texte qui n'est pas en UTF-8", "text that is not UTF-8"),
    "type": ("mauvais type", "wrong type"),
    "required": ("champ manquant", "missing field"),
    "unknown": ("champ inconnu", "unknown field"),
    "enum": ("code hors liste", "code not in the list"),
    "pattern": ("forme incorrecte", "wrong form"),
    "format": ("date incorrecte", "wrong date"),
    "min_length": ("trop court", "too short"),
    "max_length": ("trop long", "too long"),
    "minimum": ("trop petit", "too small"),
    "maximum": ("trop grand", "too large"),
    "exclusive_minimum": ("trop petit, borne exclue", "too small, the bound excluded"),
    "exclusive_maximum": ("trop grand, borne exclue", "too large, the bound excluded"),
    "min_items": ("trop peu d'éléments", "too few items"),
    "max_items": ("trop d'éléments", "too many items"),
    "use_case": ("aucun cas d'usage connu, ou plusieurs", "no known use case, or several"),
    "repeated": ("champ répété", "repeated field"),
    "model": ("refusé par le modèle", "refused by the model"),
    "nomenclature": ("code hors nomenclature", "code not in the nomenclature"),
    "xml": ("XML illisible", "unreadable XML"),
    "doctype": ("DOCTYPE interdit", "forbidden DOCTYPE"),
    "root": ("élément racine inconnu", "unknown root element"),
    "namespace": ("espace de noms incorrect", "wrong namespace"),
    "order": ("mauvais ordre", "wrong order"),
    "attribute": ("attribut inconnu", "unknown attribute"),
    "text": ("texte entre les éléments", "text between elements"),
    "torn": ("texte coupé, par exemple par un commentaire", "text that is split, as by a comment"),
    "namespace_alias": ("ancien espace de noms", "earlier namespace"),
    "open": ("contenu libre que l'XML ne peut pas porter", "free content that XML cannot carry"),
    "xml_list": ("liste que l'XML ne peut pas porter", "list that XML cannot carry"),
    "xml_name": ("nom interdit en XML", "name that XML forbids"),
    "xml_int": ("entier trop grand pour l'XML", "whole number too large for XML"),
    "xml_size": ("message trop grand en XML", "message too large as XML"),
    "xml_text": ("caractère interdit en XML", "character that XML forbids"),
    "left_out": ("contenu XML sans place en JSON", "XML content that JSON has no place for"),
    "values": ("trop de valeurs", "too many values"),
    "size": ("corps trop grand", "body too large"),
    "more": ("autres erreurs du même message", "further faults of the same message"),
}
_OF_CHECKS: Final = {
    "properties": ("propriétés AMQP illisibles ou trop longues", "unreadable or long AMQP headers"),
    "too_large": ("message trop grand", "message too large"),
    "too_large_for": ("trop grand pour son destinataire", "too large for its recipient"),
    "content_type": ("content_type ni JSON ni XML", "content_type is neither JSON nor XML"),
    "unreadable": ("enveloppe illisible", "unreadable envelope"),
    "key_line_feed": ("saut de ligne après la clé de routage", "line feed after the routing key"),
    "copies": ("en-tête CC interdit", "forbidden CC header"),
    "no_own_actor": (
        "ni l'émetteur ni le destinataire n'est de la force de ce hub",
        "neither sender nor recipient is of this hub's force",
    ),
    "sender": (
        "senderID n'est pas le client de la clé de routage",
        "senderID is not the client of the routing key",
    ),
    "sender_carried": (
        "le hub émetteur ne publie pas pour ce senderID",
        "the sending hub does not publish for this senderID",
    ),
    "sender_taken": (
        "senderID est un autre client du hub",
        "senderID is another client of the hub",
    ),
    "not_persistent": ("message non persistant", "message is not persistent"),
    "id_prefix": (
        "distributionID sans le préfixe de l'émetteur",
        "distributionID lacks the sender's prefix",
    ),
    "id_empty": ("distributionID vide", "empty distributionID"),
    "id_too_long": ("identifiant trop long", "id too long"),
    "kind_of_key": (
        "distributionKind ne correspond pas à la clé de routage",
        "distributionKind does not match the routing key",
    ),
    "error_kind": (
        "distributionKind Error hors d'un rapport d'erreur",
        "distributionKind Error outside an error report",
    ),
    "expired": ("expiré avant d'être routé", "expired before it was routed"),
    "over_quota": ("quota de messages non lus atteint", "quota of unread messages reached"),
    "health_only": ("modèle réservé aux acteurs de santé", "model is for health actors only"),
    "not_released": (
        "modèle non autorisé à sortir des services de santé",
        "model may not leave the health services",
    ),
    "patient_quoted": (
        "données d'un patient envoyées à une autre force",
        "a patient's data sent to another force",
    ),
    "sharing": ("interdit par la politique de partage", "forbidden by the sharing policy"),
    "exercise": ("exercice interdit vers ce destinataire", "no exercise allowed to this recipient"),
    "test_to_real": ("d'un client de test à un client réel", "from a test client to a real one"),
    "real_to_test": ("d'un client réel à un client de test", "from a real client to a test one"),
    "bench_only": (
        "entre un test de charge et un autre client",
        "between a load test and another client",
    ),
    "unknown_recipient": ("destinataire inconnu", "unknown recipient"),
    "removed": ("destinataire retiré du hub", "recipient removed from the hub"),
    "declined": ("le destinataire n'accepte pas ce modèle", "the recipient declines this model"),
    "no_route": (
        "le destinataire ne reçoit pas dans ce périmètre",
        "the recipient does not receive in this perimeter",
    ),
    "not_carried": (
        "le périmètre ne transporte pas ce modèle",
        "the perimeter does not carry this model",
    ),
    "converted_too_large": ("trop grand une fois converti", "too large once converted"),
    "expired_in_queue": ("expiré dans une file", "expired in a queue"),
    "rejected_in_inbox": ("rejeté de la file du destinataire", "rejected in the recipient's inbox"),
    "dropped_from_parking": ("mis de côté, puis rejeté", "parked, then rejected"),
    "dead_letter": ("retiré d'une file par le broker", "taken out of a queue by the broker"),
    "parked": ("mis de côté par le hub", "parked by the hub"),
    "parked_expired": ("mis de côté, puis expiré", "parked, then expired"),
}
_OF_THE_HUB: Final = {
    "no_conversion": ("le hub ne sait pas le convertir", "the hub cannot convert it"),
    "no_inbox": ("la file du destinataire manque", "the recipient's inbox is missing"),
    "kept_too_long": ("resté plus de 24 heures dans le hub", "over 24 hours in the hub"),
    "unkept": ("le hub n'a pas pu le mettre de côté", "the hub could not park it"),
}
RULE_WORDS: Final = {
    **{rule: Words(*both) for rule, both in (_OF_VALIDATION | _OF_CHECKS).items()},
    **{
        rule: Words(
            f"{fr} : ce n'est pas une erreur de l'émetteur", f"{en}: no error of the sender"
        )
        for rule, (fr, en) in _OF_THE_HUB.items()
    },
    "other": Words(
        "autres erreurs, trop variées pour être distinguées",
        "other errors, too varied to be told apart",
    ),
}


def words_of(rule: str) -> Words:
    """Return a rule's words. A rule that only a later release knows keeps its name."""
    return RULE_WORDS.get(rule, Words(rule, rule))
