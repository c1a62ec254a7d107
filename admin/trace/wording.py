"""The words of a trace and of a search's notes, in French and English."""

from router.phrases import Wording


class MessageState(Wording):
    """The state of a message."""

    IN_ROUTER = "en cours de traitement par le routeur", "in the router's hands"
    ANSWER_IN_INBOX = "déposé dans sa file", "put into its inbox"
    IN_INBOX = "déposé dans sa file ; pas d'acquittement", "put into its inbox; no acknowledgement"
    IN_INBOX_BY_LOG = (
        "déposé dans sa file ; une réponse peut être dans le journal d'une autre machine",
        "put into its inbox; an answer may be in another machine's log",
    )
    IN_INBOX_BY_GAP = (
        "déposé dans sa file ; une réponse peut être parmi les événements qui manquent",
        "put into its inbox; an answer may be among the events that are missing",
    )
    ACKNOWLEDGED = "remis et acquitté ({answer})", "delivered and acknowledged ({answer})"
    DECLINED = (
        "remis et refusé par son destinataire ({answer})",
        "delivered and refused by its recipient ({answer})",
    )
    FAILED = (
        "remis, en échec chez son destinataire ({answer})",
        "delivered and failed at its recipient ({answer})",
    )
    ERROR_ANSWERED = "une erreur en réponse ({answer})", "answered with an error ({answer})"
    COPY_REFUSED = "mais une autre copie a été refusée", "but another copy was refused"
    LOST = (
        "pas d'acquittement, et le broker a perdu des données : son émetteur {told}",
        "no acknowledgement, and the broker has lost data: its sender {told}",
    )
    PERHAPS_LOST = (
        "le broker a perdu des données : son émetteur {told}",
        "the broker has lost data: its sender {told}",
    )
    DEAD = (
        "pas remis : {reason} dans {queue}, son émetteur {told}",
        "not delivered: {reason} in {queue}, its sender {told}",
    )
    TOLD = "a été prévenu (500)", "was told (500)"
    TOLD_TO_RESEND = "a été prié de le renvoyer (500)", "was told to send it again (500)"
    NOT_TOLD = "n'a pas été prévenu", "was not told"
    REFUSED = "refusé {code} {reason}", "refused {code} {reason}"
    RETRIED = "attend une nouvelle tentative ({reason})", "waits for another try ({reason})"
    PARKED = "mis de côté ({reason})", "parked ({reason})"
    DISCARDED = "écarté ({reason})", "discarded ({reason})"
    ONLY_RECORDED = (
        "seulement consigné, déposé dans aucune file",
        "only recorded, put into no inbox",
    )
    EXPIRED = "expiré pendant qu'il était mis de côté", "expired while it was parked"
    ONLY_OVERDUE = "en retard, et rien d'autre n'est connu", "overdue, and nothing else is known"


class StageWording(Wording):
    """What happened at a stage. A member with the name of an `Action` stands for that action."""

    RECEIVED = "reçu et vérifié", "received and checked"
    REPLAY_RECEIVED = "rejoué et vérifié", "replayed and checked"
    RETRY_RECEIVED = "revenu pour une nouvelle tentative", "came back for another try"
    OF_NO_CLIENT = "reçu avec une clé qui n'est à aucun client", "received with a key of no client"
    FROM_INBOX = "revenu de sa file", "came back from its inbox"
    FROM_DISPATCH = "revenu de sa file de traitement", "came back from its dispatch queue"
    FROM_PARKING = "arrivé au terme de sa mise de côté", "came to the end of its parking"
    FORWARDED = "transmis et confirmé", "forwarded and confirmed"
    REFUSED = "refusé, rapport confirmé", "refused, report confirmed"
    REFUSED_UNREPORTED = "refusé, émetteur non prévenu", "refused, sender not told"
    RETRIED = "à réessayer", "to be tried again"
    PARKED = "mis de côté", "parked"
    DISCARDED = "écarté", "discarded"
    ONLY_RECORDED = "seulement consigné", "only recorded"
    EXPIRED = "expiré", "expired"
    UNREPORTED = "en retard, émetteur non prévenu", "overdue, sender not told"
    NOTICED = "en retard, émetteur prévenu", "overdue, sender told"
    LOST = "données perdues par le broker, émetteur prévenu", "broker lost data, sender told"
    LOST_UNREPORTED = (
        "données perdues par le broker, émetteur non prévenu",
        "broker lost data, sender not told",
    )
    DROPPED = "supprimé par un exploitant", "dropped by an operator"
    REPLAYED = "rejoué par un exploitant", "replayed by an operator"


class Detail(Wording):
    """How a stage went."""

    ATTEMPT = "tentative {number}", "attempt {number}"
    REDELIVERED = "redistribué par le broker", "redelivered"
    IN_QUEUE = "dans {queue}", "in {queue}"
    RECIPIENT = "son destinataire {status}", "its recipient {status}"
    ACK_REFUSED = (
        "le hub a refusé l'acquittement de son destinataire",
        "the hub refused its recipient's acknowledgement",
    )
    OVER_QUOTA = (
        "quota dépassé : son destinataire ne lit pas",
        "over quota: its recipient does not read",
    )
    CONVERTED = "converti en {target}", "converted to {target}"
    LOST_FIELDS = "perdu : {fields}", "lost: {fields}"
    FILLED_FIELDS = "complété par le hub : {fields}", "filled: {fields}"
    SAYS_REFUSED = "dit : refusé", "says refused"
    SAYS = "dit {step}", "says {step}"
    DUPLICATE = "marqué comme doublon possible", "marked possible duplicate"
    REPORT_RECORDED = "rapport seulement consigné ({why})", "report only recorded ({why})"
    NOT_TOLD = "{client} n'a pas été prévenu", "{client} was not told"
    OF_DELAY = "du retard", "that it is overdue"
    OF_OMISSION = "de ce qui a été omis", "what was left out"


class DeadLetterReason(Wording):
    """Why the broker has given a message back, by the broker's own name for it."""

    EXPIRED = "expiré", "expired"
    REJECTED = "rejeté", "rejected"


class ClientState(Wording):
    """A client's status, by the name of its `Reason`."""

    SERVED = "est servi", "is served"
    BLOCKED = "est bloqué par un exploitant", "is blocked by an operator"
    NOT_CONNECTED = "n'est pas connecté", "is not connected"
    LINK_DOWN = "a sa liaison coupée", "has its link down"
    NOT_READING = "est connecté mais ne lit pas", "is connected and does not read"
    NOT_ACKNOWLEDGING = "n'acquitte pas", "does not acknowledge"
    BUSY = "rattrape son retard", "is working through a backlog"
    REJECTING = "rejette ses dossiers", "rejects its cases"
    UNKNOWN = (
        "cause inconnue, le broker ne peut être interrogé",
        "cause unknown, the broker cannot be asked",
    )


class UndeliverableCause(Wording):
    """Why an error report was not delivered, by the value of its `UndeliverableReason`."""

    INBOX_FULL = "sa file info était pleine", "its info inbox was full"
    READS_NO_REPORTS = "il ne lit pas de rapports", "it reads no reports"
    NO_INBOX = "sa file info n'existait pas", "its info inbox was missing"
    INBOX_SILENT = "le broker n'a pas stocké le rapport", "the broker did not store the report"
    NOBODY = (
        "personne ne reçoit de rapport sur un tel message",
        "nobody gets a report about such a message",
    )
    INTERNAL_ERROR = "le hub n'a pas pu faire le rapport", "the hub failed to make the report"


class SearchNote(Wording):
    """What a search has read, and what it may lack."""

    SEARCHED = (
        "recherche dans {source} du {since} au {until}",
        "searched {source} from {since} to {until}",
    )
    NOTHING_OLDER = "rien de plus ancien n'y est gardé", "it has nothing older"
    POSITIONS = "les positions sont gardées un jour", "positions are kept for a day"
    OTHER_PERIOD = (
        "{source} n'a rien de cette période, seulement du {since} au {until}",
        "{source} has nothing of that period, only from {since} to {until}",
    )
    GAP = (
        "des événements peuvent manquer à `hubex watch` du {since} au {until}",
        "`hubex watch` may lack events from {since} to {until}",
    )
    CLIENTS_GAP = (
        "des événements de {client} peuvent manquer à `hubex watch` du {since} au {until}",
        "`hubex watch` may lack events of {client} from {since} to {until}",
    )
    LAST_MISSING = "les derniers événements peuvent manquer", "the last events may be missing"
    TOO_MANY = (
        "il y a trop d'événements pour une réponse : les plus anciens manquent",
        "there are more events than one answer holds: the oldest are missing",
    )
    STOPPED = (
        "la recherche s'est arrêtée : pour les messages plus anciens, faites-la finir le {until}",
        "the search has stopped early: for older messages, let it end at {until}",
    )
    FILTERED_OUT = (
        "messages de cet identifiant que les filtres masquent : {count}",
        "messages with this id that the filters hide: {count}",
    )
    THIS_MACHINE = "cette machine seulement : {why}", "this machine only: {why}"
    NOT_IN_WATCH = (
        "certains de ces événements sont dans son journal, et pas dans `hubex watch`",
        "some of these events are in its log, and not in `hubex watch`",
    )
    DAMAGED = (
        "{path} est abîmé : tout n'a pas pu être lu",
        "{path} is damaged: not all of it can be read",
    )
    UNREADABLE_LINES = (
        "{path} : des événements peuvent manquer, car des lignes sont illisibles ({count})",
        "{path}: {count} {lines} could not be read (cut, damaged or not the hub's): "
        "events may be missing",
    )
