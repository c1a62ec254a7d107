// The sentences of the service report, and of a vendor's errors.

import { addTexts } from "../texts.js";

addTexts({
  "serviceReport": ["Rapport de service", "Service report"],
  "ownErrors": ["Les erreurs de vos clients", "Your clients' errors"],
  "parisTime": ["heure de Paris", "time of Paris"],
  "firstDay": ["Du", "From"],
  "lastDay": ["Au (inclus)", "To (included)"],
  "showPeriod": ["Afficher", "Show"],
  "lastMonth": ["Le mois dernier", "Last month"],
  "thisMonth": ["Ce mois-ci", "This month"],
  "printIt": ["Imprimer", "Print"],
  "vendorName": ["Éditeur", "Vendor"],
  "allVendors": ["tous", "all"],
  "missingHours": [
    "Heures manquantes : le hub n'y a pas tout compté.",
    "Missing hours: the hub has not counted them in full.",
  ],
  "olderRules": [
    "Compté selon les règles de la version 5 : les interruptions du hub et le temps sans veille " +
      "n'y sont pas relevés, « Mis de côté » y compte les tentatives, et le délai de remise " +
      "omet l'attente d'un routeur.",
    "Counted by the rules of release 5: outages of the hub and time without a watch are not " +
      "listed, “Parked” counts attempts, and the time to the inbox leaves out the wait for a " +
      "router.",
  ],
  "totals title": ["Totaux", "Totals"],
  "notObservedTotal": ["Non observé", "Not observed"],
  "missingInAll": ["en tout", "in all"],
  "missing title": ["Heures manquantes", "Missing hours"],
  "missing what": ["Le hub n'y a pas tout compté.", "The hub has not counted them in full."],
  "hub_outages title": ["Interruptions du hub", "Outages of the hub"],
  "hub_outages what": ["Aucun routeur n'acheminait les messages.", "No router routed messages."],
  "not_observed title": ["Temps non observé", "Time that was not observed"],
  "not_observed what": [
    "Aucune veille n'observait les centres : leurs interruptions n'y sont pas connues.",
    "No watch observed the rooms, so their outages in this time are not known.",
  ],
  "periodStart": ["Début", "Start"],
  "periodEnd": ["Fin", "End"],
  "periodLength": ["Durée", "Length"],
  "stillLasts": ["en cours", "still lasts"],
  "missingDay": ["manquant", "missing"],
  "missingMinutes": ["min manquantes", "min missing"],
  "hatched": [
    "Hachures : des heures de ce jour manquent.",
    "Hatched: hours of that day are missing.",
  ],
  "nothingKnown": ["Rien n'est connu de cette période.", "Nothing is known of this period."],
  "nothingSeen": ["Rien n'a été relevé.", "Nothing was recorded."],
  "allRows": ["Voir les {} lignes", "Show all {} rows"],
  "firstRows": ["Replier", "Fold"],
  "downloadCsv": ["Télécharger en CSV", "Download as CSV"],
  "days title": ["Par jour", "By day"],
  "dayName": ["Jour", "Day"],
  "minutesMissing": ["Minutes manquantes", "Minutes missing"],
  "deliveredCount": ["Remis", "Delivered"],
  "refusedCount": ["Refusés", "Refused"],
  "refusedShare": ["Part refusée", "Share refused"],
  "expiredCount": ["Expirés", "Expired"],
  "rejectedCount": ["Rejetés", "Rejected"],
  "parkedCount": ["Mis de côté", "Parked"],
  "replayedCount": ["Rejoués", "Replayed"],
  "vendorsCounts": [
    "Les messages sont ceux que les clients de cet éditeur ont envoyés ou reçus. La part refusée " +
      "ne porte que sur leurs envois.",
    "The messages are those that this vendor's clients sent or were sent. The share refused is " +
      "only of what they sent.",
  ],
  "deliveredByDay": ["Messages remis par jour", "Messages delivered by day"],
  "refusedByDay": ["Part refusée par jour (%)", "Share refused by day (%)"],
  "times title": ["Délais", "Times"],
  "delayTo": ["Délai", "Time"],
  "toInbox": ["jusqu'à la file du destinataire", "to the recipient's inbox"],
  "toAcknowledgement": ["jusqu'à l'acquittement", "to the acknowledgement"],
  "messageCount": ["Messages", "Messages"],
  "median": ["Médiane", "Median"],
  "models title": ["Volumes par modèle", "Volumes by model"],
  "outage_totals title": ["Interruptions des centres", "Outages of the rooms"],
  "outageKind": ["Nature", "Kind"],
  "outage unread": ["messages non lus", "messages not read"],
  "outage unacknowledged": ["aucun acquittement", "no acknowledgement"],
  "outage skipped": ["acquittements omis", "acknowledgements skipped"],
  "outage rejected": ["messages rejetés", "messages rejected"],
  "howOften": ["Nombre", "Count"],
  "inAll": ["En tout", "In all"],
  "longestOutage": ["Début de la plus longue", "Start of the longest"],
  "longestEnd": ["Sa fin", "Its end"],
  "outages title": ["Chaque interruption d'un centre", "Each outage of a room"],
  "longestOnly": [
    "Seules les plus longues d'un centre qui en a eu beaucoup sont listées : choisissez une " +
      "période plus courte. Ses totaux les comptent toutes.",
    "Only the longest are listed of a room that has had many: choose a shorter period. Its " +
      "totals count them all.",
  ],
  "silent title": ["Centres silencieux", "Silent control rooms"],
  "silent what": [
    "Aucun de leurs messages n'a été remis, acquittements mis à part.",
    "None of their messages was delivered, apart from acknowledgements.",
  ],
  "phoneNumber": ["Téléphone", "Phone"],
  "emailAddress": ["Courriel", "Email"],
  "certificates title": [
    "Certificats qui expirent d'ici 60 jours",
    "Certificates that end within 60 days from now",
  ],
  "certificateEnd": ["Fin", "Ends"],
  "version_totals title": ["Versions utilisées", "Versions in use"],
  "packName": ["Version", "Version"],
  "lastUse": ["Dernier usage", "Last use"],
  "lastUser": ["Par", "By"],
  "versionSenders": ["Émetteurs", "Senders"],
  "versionReaders": ["Destinataires", "Recipients"],
  "versions title": ["Versions par client", "Versions by client"],
  "lastSent": ["Dernier envoi", "Last sent"],
  "lastReceived": ["Dernière réception", "Last received"],
  "lost_fields title": ["Champs perdus à la conversion", "Fields that conversions lost"],
  "conversionWay": ["Conversion", "Conversion"],
  "clients title": ["Par client", "By client"],
  "clients what": [
    "Sans les acquittements ni les rapports d'erreur. Une interruption du hub et le temps non " +
      "observé ne comptent pas comme connectés.",
    "Without acknowledgements and error reports. An outage of the hub, and time that was not " +
      "observed, do not count as connected.",
  ],
  "sentCount": ["Envoyés", "Sent"],
  "receivedCount": ["Reçus", "Received"],
  "connectedShare": ["Connecté", "Connected"],
  "inboxP95": ["Remise (p95)", "Inbox (p95)"],
  "acknowledgementP95": ["Acquittement (p95)", "Acknowledgement (p95)"],
  "errors title": ["Refus et avertissements", "Refusals and warnings"],
  "errors what": [
    "Les plus fréquents d'abord. Un message compte pour chacune de ses erreurs, dix au plus.",
    "The most frequent come first. A message counts for each of its faults, up to ten.",
  ],
  "rarerErrors": [
    "Choisissez une période plus courte pour voir les plus rares, qui sont omises :",
    "Choose a shorter period to see the rarest, which are left out:",
  ],
  "errorCode": ["Code", "Code"],
  "errorField": ["Champ", "Field"],
  "errorRule": ["Règle", "Rule"],
  "firstSeen": ["Première fois", "First"],
  "lastSeen": ["Dernière fois", "Last"],
  "unknownName": ["nom inconnu", "unknown name"],
  "withinField": ["dans", "in"],
  "addedAgain": [
    "a été retiré, puis ajouté de nouveau. Ses erreurs sont montrées à partir du",
    "was removed and added again. Its errors are shown from",
  ],
  "otherVendor": [
    "a été modifié depuis votre invitation. Seules les erreurs de son éditeur d'alors sont " +
      "montrées : demandez une nouvelle invitation.",
    "has been changed since your invitation. Only the errors under its vendor of that time are " +
      "shown: ask for a new invitation.",
  ],
});
