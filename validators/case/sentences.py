"""The French and English text of each contradiction, by the stable name of its rule."""

from typing import Final

from validators.case.state import Contradiction

SENTENCES: Final = {
    "unknown_patient": (
        "ce patient n'est pas dans le dossier : le destinataire ne saura pas de qui il s'agit",
        "this patient is not in the case: the recipient will not know who is meant",
    ),
    "stale_status": (
        "ce statut est daté d'avant le statut précédent du véhicule : "
        "le destinataire gardera le précédent",
        "this status is dated before the vehicle's previous status: "
        "the recipient will keep the previous one",
    ),
    "reversed_answer": (
        "cette réponse dit le contraire de la réponse précédente à la même demande",
        "this answer reverses the previous answer to the same request",
    ),
    "same_time": (
        "un autre message a le même dateTimeSent et donne une autre valeur : "
        "rien ne dit laquelle est la dernière",
        "another message has the same dateTimeSent and gives another value: "
        "nothing says which is the later one",
    ),
    "age_of_another_birth": (
        "l'âge de ce patient ne correspond pas à sa date de naissance",
        "this patient's age does not match the date of birth",
    ),
    "label_of_another_code": (
        "dans la nomenclature {nomenclature}, ce libellé est celui d'un autre code",
        "in the nomenclature {nomenclature}, this label belongs to another code",
    ),
    "future_time": (
        "cette heure est dans le futur : vérifiez l'horloge et le fuseau horaire",
        "this time is in the future: check the clock and the time zone",
    ),
    "impossible_position": (
        "cette position est impossible : hors du globe, à 0° 0°, "
        "ou latitude et longitude inversées",
        "this position is impossible: off the globe, at 0° 0°, "
        "or with latitude and longitude swapped",
    ),
    "envelope_mismatch": (
        "l'en-tête du message ne dit pas la même chose que le champ {field} de l'enveloppe",
        "the message's header disagrees with the envelope's field {field}",
    ),
}


def contradiction(message_id: str, path: str, rule: str, **names: str) -> Contradiction:
    """Build a contradiction. `names` fills the gaps of the rule's sentences."""
    french, english = SENTENCES[rule]
    return Contradiction(message_id, path, rule, french.format(**names), english.format(**names))
