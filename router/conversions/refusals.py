"""Defines the reasons why a message cannot be converted, in French and English.

See docs/reference/conversion-rules.md#refusals.
"""

from typing import Final

from router.cause import Cause


class NotConvertible(Exception):
    """The recipient's models or format cannot carry the message.

    `cause` is the explanation that the sender gets in its error report.
    """

    def __init__(self, cause: str) -> None:
        super().__init__("not convertible")
        self.cause = cause


_LEFT_OUT_ADVICE: Final = (
    "S'il manque un statut (state), envoyez-le par RS-SR. Si RC-RI n'a pas ce type (vehicleType), "
    "prévenez autrement.",
    "If a status (state) is missing, send it in an RS-SR. If RC-RI lacks the type (vehicleType), "
    "use another channel.",
)
SENTENCES: Final[dict[str, tuple[str, str]]] = {
    "no_conversion": (
        "{use_case} ne se convertit pas de {source} à {target}.",
        "{use_case} has no conversion from {source} to {target}.",
    ),
    "meaning_lost": (
        "Les modèles du destinataire ne peuvent pas dire ce que dit {field}, "
        "et le message changerait de sens : "
        "prévenez-le autrement.",
        "The recipient's models cannot say what {field} says, "
        "and the message would change its meaning: use another "
        "channel.",
    ),
    "too_deep": (
        "Le message contient trop de niveaux imbriqués pour être converti : 254 au plus.",
        "The message is nested too deeply to be converted: 254 levels at most.",
    ),
    "several_contents": (
        "Le destinataire lit une autre version des modèles : un message y a un seul contenu, "
        "envoyez-les un par un.",
        "The recipient reads another version of the models: there a message has one content, "
        "send them one by one.",
    ),
    "outputs_too_large": (
        "Converti pour son destinataire, le message ferait plus de {limit} octets en tout : "
        "raccourcissez son en-tête "
        "et ses identifiants, qui y sont répétés, ou listez moins de véhicules.",
        "Converted for its recipient, the message would take more than {limit} bytes in all: "
        "shorten its header and "
        "its ids, which are repeated there, or list fewer vehicles.",
    ),
    "vehicles_too_large": (
        "Cette affaire a trop de véhicules pour être convertie : "
        "retirez de la liste ceux qui ont terminé.",
        "This case has too many vehicles to be converted: "
        "take those that have finished off the list.",
    ),
    "vehicles_not_delivered": (
        f"Le message n'a pas été remis : RC-RI ne peut pas décrire {{vehicles}}. "
        f"{_LEFT_OUT_ADVICE[0]}",
        f"The message was not delivered: RC-RI cannot describe {{vehicles}}. {_LEFT_OUT_ADVICE[1]}",
    ),
    "vehicles_partly_delivered": (
        f"Le message a été remis, mais sans {{vehicles}}, que RC-RI ne peut pas décrire. "
        f"{_LEFT_OUT_ADVICE[0]}",
        f"The message was delivered, but without {{vehicles}}, which RC-RI cannot describe. "
        f"{_LEFT_OUT_ADVICE[1]}",
    ),
    "delivered": ("Le message a été remis.", "The message was delivered."),
    "not_delivered": ("Le message n'a pas été remis.", "The message was not delivered."),
    "status_passed_over": (
        "Le destinataire ne lit pas ce que ce message dit de {others} : "
        "un statut ou un message plus récent compte à "
        "sa place, ou le statut est daté dans l'avenir ou d'un engagement terminé. "
        "Vérifiez les dates, et renvoyez le "
        "statut actuel dans un RS-RI s'il manque.",
        "The recipient does not read what this message says of {others}: "
        "a newer status or message counts instead, or "
        "the status is dated in the future or in an engagement that has ended. Check the dates, "
        "and send the current "
        "status in an RS-RI if it is missing.",
    ),
    "unannounced_vehicle": (
        "Le message n'a pas été remis : "
        "{vehicle} n'a pas d'engagement en cours dans cette affaire. Envoyez d'abord un "
        "RS-RI qui l'annonce.",
        "The message was not delivered: {vehicle} has no current engagement in this case. "
        "Send an RS-RI that announces "
        "it first.",
    ),
    "partial_update": (
        "Une autre force ne lit pas RS-EDA-MAJ, et le hub ne garde pas les dossiers : envoyez le "
        "RS-EDA entier, avec distributionKind Update.",
        "Another force does not read RS-EDA-MAJ, and the hub keeps no cases: send the whole "
        "RS-EDA, with distributionKind Update.",
    ),
}
"""The French and English templates of the refusals and of the notices about vehicles, by name."""


def refusal(name: str, **facts: str | int) -> NotConvertible:
    """Build the exception for a named refusal."""
    return NotConvertible(Cause.of_sentences(SENTENCES[name], facts))
