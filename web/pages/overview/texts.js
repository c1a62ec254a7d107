// The sentences of the operators' overview.

import { addTexts } from "../texts.js";

addTexts({
  "updated": ["mis à jour à ", "updated at "],
  "passing all": ["Les messages passent", "Messages pass"],
  "passing some": ["Des messages ne passent pas", "Some messages do not pass"],
  "passing none": ["Aucun message ne passe", "No message passes"],
  "passing unknown": [
    "État inconnu : cette page n'est plus à jour",
    "State unknown: this page is out of date",
  ],
  "passing unproven": [
    "Rien ne prouve que les messages passent",
    "Nothing proves that messages pass",
  ],
  "lastDelivery": ["Dernier message transmis il y a {}", "Last message forwarded {} ago"],
  "noDelivery": ["Aucun message transmis depuis un jour", "No message forwarded for a day"],
  "exceptTo": [", sauf vers ", ", except to "],
  "rooms": ["centre|centres", "control room|control rooms"],
  "nothingWaiting": ["rien en attente", "nothing waits"],
  "concerns": ["Concerne notamment ", "Those concerned include "],
  "casesRejected": ["dossier rejeté|dossiers rejetés", "case rejected|cases rejected"],
  "butLate": [", mais ", ", but "],
  "butUnknown": [
    ", mais on ne sait pas si chaque centre les reçoit",
    ", but it is not known whether each control room gets them",
  ],
  "areOverdue": [
    "message est en retard|messages sont en retard",
    "message is overdue|messages are overdue",
  ],
  "exceptFrom": [", sauf ceux de ", ", except those of "],
  "andFrom": [" et ceux de ", " and those of "],
  "senders": ["client|clients", "client|clients"],
  "towards": [" vers ", " to "],
  "aRecipient": ["un destinataire", "a recipient"],
  "toCall": ["Qui appeler", "Whom to call"],
  "rooms none_cut_off": ["Aucun centre n'est coupé.", "No control room is cut off."],
  "rooms broker_down": [
    "Tous les centres sont coupés : le broker est arrêté.",
    "All control rooms are cut off: the broker is down.",
  ],
  "rooms broker_alarm": [
    "Tous les centres sont coupés : le broker n'accepte aucun message.",
    "All control rooms are cut off: the broker takes no message.",
  ],
  "rooms no_router": [
    "Tous les centres sont coupés : aucun routeur ne fonctionne. Messages et acquittements" +
      " attendent dans le hub.",
    "All control rooms are cut off: no router works. Messages and acknowledgements wait in the" +
      " hub.",
  ],
  "rooms unproven": [
    "Tous les centres sont peut-être coupés : le routeur de cette machine ne fonctionne pas, et" +
      " aucun autre n'est vu transmettre.",
    "All control rooms may be cut off: this machine's router does not work, and no other is seen" +
      " to forward.",
  ],
  "rooms held_up": [
    "Le hub est en défaut, et des centres peuvent en être coupés : réparez-le d'abord.",
    "The hub is at fault, which may cut off control rooms: mend it first.",
  ],
  "numbersBelow": [
    "Les numéros des centres sont en bas de cette page.",
    "The rooms' numbers are at the end of this page.",
  ],
  "rooms none_known": [
    "Aucun centre n'est signalé, mais le défaut ci-dessus peut en couper.",
    "No control room is listed, but the fault above may cut some off.",
  ],
  "rooms unasked": [
    "Inconnu : le broker ne peut être interrogé.",
    "Not known: the broker cannot be asked.",
  ],
  "rooms unwatched": [
    "Inconnu : hubex watch ne répond pas, ou n'est pas à jour.",
    "Not known: hubex watch does not answer, or is not up to date.",
  ],
  "rooms stale": [
    "Inconnu : cette page n'est plus à jour.",
    "Not known: this page is out of date.",
  ],
  "call served": ["est connecté", "is connected"],
  "call unknown": ["cause inconnue", "cause unknown"],
  "call not_connected": ["n'est pas connecté", "is not connected"],
  "call not_reading": ["est connecté mais ne lit pas", "is connected and does not read"],
  "call link_down": ["a sa liaison coupée", "has its link down"],
  "call blocked": ["est bloqué par un exploitant", "is blocked by an operator"],
  "call busy": ["rattrape son retard", "is working through a backlog"],
  "call rejecting": ["rejette ses dossiers", "rejects its cases"],
  "call not_acknowledging": ["n'acquitte pas", "does not acknowledge"],
  "atLeastSince": ["au moins depuis", "at least since"],
  "call over_quota": [
    "a dépassé son quota vers {}, qui ne lit pas",
    "is over its quota to {}, which does not read",
  ],
  "call unread_answers": [
    "ne lit pas les réponses à ses messages",
    "does not read the answers to its messages",
  ],
  "call not_listening": [
    "ne lit plus ses rapports d'erreur",
    "has stopped reading its error reports",
  ],
  "sent unread_answers": [
    "réponse refusée en 24 h|réponses refusées en 24 h",
    "answer refused in 24 h|answers refused in 24 h",
  ],
  "sent over_quota": ["refus en 24 h|refus en 24 h", "refusal in 24 h|refusals in 24 h"],
  "sent not_listening": [
    "rapport non remis en 24 h|rapports non remis en 24 h",
    "report missed in 24 h|reports missed in 24 h",
  ],
  "advice over_quota": [
    "Appelez d'abord le destinataire. Si l'émetteur boucle, bloquez-le.",
    "Call the recipient first. If the sender loops, block it.",
  ],
  "advice unread_answers": [
    "Il doit lire ses files ack et info. S'il boucle, bloquez-le.",
    "It must read its ack and info inboxes. If it loops, block it.",
  ],
  "advice not_listening": ["Sa file info est pleine.", "Its info inbox is full."],
  "lastTime": ["dernière fois à", "last at"],
  "ago": ["il y a {}", "{} ago"],
  "count unreported": [
    "rapport non remis depuis un jour|rapports non remis depuis un jour",
    "report not delivered in the last day|reports not delivered in the last day",
  ],
  "casesWait": ["dossier en attente|dossiers en attente", "case waits|cases wait"],
  "inInbox": [
    "message dans sa file|messages dans sa file",
    "message in its inbox|messages in its inbox",
  ],
  "overdueMessages": [
    "message en retard|messages en retard",
    "message is overdue|messages are overdue",
  ],
  "moreCalls": ["autre|autres", "more|more"],
  "noPhone": ["pas de numéro dans l'annuaire", "no number in the directory"],
  "testClient": ["client de test", "test client"],
  "idleTests": [
    "Clients de test absents, sans rien en attente : ",
    "Test clients that are away, with nothing waiting: ",
  ],
  "count overdue": ["en retard d'acquittement", "overdue"],
  "count refused": ["refusé depuis une heure|refusés depuis une heure", "refused in the last hour"],
  "count parked": ["mis de côté depuis un jour", "parked in the last day"],
  "parkedInAll": [
    "message est mis de côté en tout :|messages sont mis de côté en tout :",
    "message is parked in all:|messages are parked in all:",
  ],
  "seeWaiting": ["Voir les messages en attente", "See the waiting messages"],
  "seeRejected": ["Voir les dossiers rejetés", "See the rejected cases"],
  "see refused": ["Voir les refus", "See the refusals"],
  "see unreported": ["Voir les rapports non remis", "See the missed reports"],
  "chart hour": ["Dernière heure, par minute", "Last hour, by minute"],
  "chart day": ["Dernier jour, par demi-heure", "Last day, by half hour"],
  "chartWhat": [
    "Chaque envoi compte ici, même renvoyé ou corrigé depuis.",
    "Each attempt counts here, even if it was repeated or corrected since.",
  ],
  "forwardedOnes": ["transmis", "forwarded"],
  "refusedOnes": ["refusés", "refused"],
  "clientDays": ["Chaque client, depuis un jour", "Each client, in the last day"],
  "noClient": ["L'annuaire n'a aucun client.", "The directory has no client."],
  "clientDaysWhat": [
    "Envoyés et entrants : les messages déposés dans une file, sans acquittements ni rapports" +
      " d'erreur.",
    "Sent and incoming: messages put into an inbox, without acknowledgements and error reports.",
  ],
  "now": ["Maintenant", "Now"],
  "connectedTime": ["Connecté / observé", "Connected / observed"],
  "refusals": ["Refus", "Refusals"],
  "timeToAcknowledge": ["Acquitte en (médiane / p95)", "Acknowledges in (median / p95)"],
  "refusal 100": ["non persistant (100)", "not persistent (100)"],
  "refusal 101": ["content_type (101)", "content_type (101)"],
  "refusal 102": ["illisible (102)", "unreadable (102)"],
  "refusal 200": ["émetteur incohérent (200)", "inconsistent sender (200)"],
  "refusal 300": ["invalide (300)", "invalid (300)"],
  "refusal 301": ["modèle inconnu (301)", "unknown model (301)"],
  "refusal 400": ["déjà expiré (400)", "already expired (400)"],
  "refusal 500": ["non remis (500)", "not delivered (500)"],
  "refusal 501": ["sans route (501)", "no route (501)"],
  "refusal 600": ["non convertible (600)", "not convertible (600)"],
  "refusal policy": ["politique de partage", "sharing policy"],
  "refusal quota": ["quota, destinataire qui ne lit pas", "quota, recipient does not read"],
  "refusal unread_answers": [
    "réponse refusée, car il ne les lit pas",
    "answer refused, because it does not read them",
  ],
  "refusal unreported": ["rapport non remis", "report not delivered"],
  "waiting": ["Les files les plus longues", "The longest queues"],
  "nothingWaits": ["Rien n'attend.", "Nothing waits."],
  "queue": ["File", "Queue"],
  "readers": ["lecteurs", "readers"],
  "latency": ["Temps de passage dans le hub, sur 24 h", "Time to pass the hub, over 24 h"],
  "within": ["jusqu'à", "up to"],
  "beyond": ["au-delà", "beyond"],
});
