// The sentences of the pages, French first. Names of models, codes and queues are the hub's own and
// stay as they are. A "|" parts a singular from its plural.

const TEXTS = {
  "start": ["Démarrer", "Start"],
  "reference": ["Référence", "Reference"],
  "home": ["Retour à l'accueil", "Back to the first page"],
  "models": ["Modèles", "Models"],
  "codes": ["Codes", "Codes"],
  "comparer": ["Comparer", "Compare"],
  "protocole": ["Protocole", "Protocol"],
  "operating": ["Exploitation", "Operations"],
  "overview": ["État", "Status"],
  "operations": ["Messages", "Messages"],
  "report": ["Rapport", "Report"],
  "faults": ["Erreurs", "Errors"],
  "editors": ["Pages de l'éditeur", "Vendor's pages"],
  "welcome": ["Bienvenue", "Welcome"],
  "retry": ["Réessayer", "Try again"],
  "thisClientIs": ["Ce client est", "This client is"],
  "by page": ["joué par la page", "played by the page"],
  "by software": ["joué par un logiciel", "played by software"],
  "reads page": [
    "Elle lit ses files, et vous acquittez à la main.",
    "It reads its queues, and you acknowledge by hand.",
  ],
  "reads software": [
    "Lui seul lit ses files. Vous suivez ici ses échanges.",
    "It alone reads its queues. You follow its exchanges here.",
  ],
  "failedAdvice": [
    "Si cela dure, prévenez l'équipe du hub.",
    "If this lasts, tell the hub's team.",
  ],
  "pageMissingAdvice": [
    "Vérifiez l'adresse, et que votre invitation vaut pour ce client.",
    "Check the address, and that your invitation is for this client.",
  ],
  "clientGone": [
    "Votre client n'est plus dans l'annuaire",
    "Your client is no longer in the directory",
  ],
  "askInvitation": [
    "Demandez une nouvelle invitation à l'équipe du hub.",
    "Ask the hub's team for a new invitation.",
  ],
  "none": ["Aucun message pour l'instant", "No message yet"],
  "connect": ["Raccorder un logiciel", "Connect software"],
  "noneAdvice": [
    "Ce que ce client envoie et reçoit s'affiche ici en direct.",
    "What this client sends and receives appears here, live.",
  ],
  "widen": ["Essayez d'autres mots, ou un autre filtre.", "Try other words, or another filter."],
  "pasteHere": [
    "Collez ici un message JSON ou XML, aux données fictives.",
    "Paste a JSON or XML message here, with invented data.",
  ],
  "invented": ["données fictives", "invented data"],
  "exchanges": ["Échanges", "Exchanges"],
  "write": ["Écrire", "Write"],
  "robot": ["Robot", "Robot"],
  "recette": ["Recette", "Acceptance"],
  "check": ["Vérifier", "Check"],
  "client": ["Client", "Client"],
  "other": ["English", "Français"],
  "silent": [
    "Le serveur ne répond pas : nouvelle tentative…",
    "The server does not answer: trying again…",
  ],
  "away": [
    "Le serveur ne répond pas. Votre texte est gardé : réessayez.",
    "The server does not answer. Your text is kept: try again.",
  ],
  "loading": ["Un instant…", "One moment…"],
  "back": ["← Liste", "← List"],
  "search": ["id, centre, motif, ville…", "id, party, reason, town…"],
  "all": ["Tous", "All"],
  "received": ["Entrants", "Incoming"],
  "sentOnes": ["Envoyés", "Sent"],
  "wrong": ["En erreur", "Failed"],
  "messages": ["messages", "messages"],
  "noMatch": ["Rien ne correspond.", "Nothing matches."],
  "reading": ["Lecture", "Reading"],
  "journal": ["Journal", "Log"],
  "reply": ["Répondre", "Reply"],
  "again": ["Renvoyer", "Send again"],
  "next update": ["Mettre à jour", "Update"],
  "next request": ["Demander des moyens", "Ask for resources"],
  "next cancel-request": ["Annuler la demande", "Cancel the request"],
  "next cancel": ["Annuler le dossier", "Cancel the case"],
  "link": ["Copier le lien", "Copy the link"],
  "copied": ["Copié", "Copied"],
  "copy": ["Copier", "Copy"],
  "acknowledge": ["Acquitter", "Acknowledge"],
  "step": ["Étape", "Step"],
  "case": ["Dossier", "Case"],
  "sent": ["en route", "on its way"],
  "delivered": ["déposé", "put in inbox"],
  "acknowledged": ["acquitté", "acknowledged"],
  "failed": ["échec chez le destinataire", "failed at its recipient"],
  "retried": ["réessayé", "being retried"],
  "parked": ["mis de côté", "parked"],
  "refused": ["refusé", "refused"],
  "expired": ["expiré", "expired"],
  "discarded": ["écarté", "discarded"],
  "unknown": ["inconnu", "unknown"],
  "lost": ["peut-être perdu", "may be lost"],
  "hubUnheard": [
    "La page ne reçoit plus les événements du hub, et ces états sont peut-être dépassés : ",
    "The page no longer receives the hub's events, so these states may be out of date: ",
  ],
  "hubStopped": [
    "Le hub ne passe aucun message, et ceux qui sont en route attendent : ",
    "The hub passes no message, so those on their way are waiting: ",
  ],
  "inUse": [
    "Un logiciel lit déjà les files. Arrêtez-le, ou choisissez « joué par un logiciel » dans " +
      "le menu du client.",
    'Software already reads the inboxes. Stop it, or choose "played by software" ' +
      "in the client's menu.",
  ],
  "nobodyReads": ["Les files ne sont pas lues : ", "The inboxes are not read: "],
  "statesOnly": [
    "Ce client a son propre logiciel : vous voyez ses états, pas ses messages.",
    "This client has software of its own: you see its states, not its messages.",
  ],
  "why": ["Pourquoi", "Why"],
  "recipientRefused": [
    "Le destinataire a répondu qu'il ne peut pas l'utiliser.",
    "Its recipient answered that it cannot use it.",
  ],
  "wholeCause": [
    "Le texte entier est dans le rapport d'erreur, dans votre file info.",
    "The whole text is in the error report, in your info queue.",
  ],
  "recipientsCause": [
    "Sa réponse est dans vos files : le hub n'en garde pas le texte.",
    "Its answer is in your queues: the hub keeps none of its text.",
  ],
  "bodyWithSoftware": [
    "Ce contenu est arrivé chez le logiciel du client : la page ne l'a pas lu.",
    "This content went to the client's software: the page has not read it.",
  ],
  "originalWithSender": ["L'émetteur a l'original.", "The sender has the original."],
  "robotsCopy": ["Tel que le robot l'a lu ou écrit :", "As the robot read or wrote it:"],
  "noCopy": [
    "La page n'a pas de copie de ce contenu. Collez celui de votre logiciel dans « Vérifier »" +
      " pour voir chaque erreur à sa place.",
    'The page has no copy of this content. Paste your software\'s into "Check" ' +
      "to see each error in its place.",
  ],
  "caseState": ["État du dossier", "State of the case"],
  "timeline": ["Messages du dossier", "Messages of the case"],
  "caseMessages": ["message|messages", "message|messages"],
  "reason": ["Motif", "Reason"],
  "priority": ["Priorité", "Priority"],
  "opened": ["Ouvert", "Opened"],
  "place": ["Lieu", "Place"],
  "notes": ["Observations", "Notes"],
  "requests": ["Demandes", "Requests"],
  "vehicles": ["Véhicules", "Vehicles"],
  "closedCase": ["clos", "closed"],
  "cancelledCase": ["annulé", "cancelled"],
  "cancelledRequest": ["annulée", "cancelled"],
  "noAnswer": ["sans réponse", "no answer"],
  "answer ACCEPTEE": ["acceptée", "accepted"],
  "answer PARTIELLE": ["acceptée en partie", "partly accepted"],
  "answer REFUSEE": ["refusée", "refused"],
  "answer DIFFEREE": ["différée", "deferred"],
  "exchangeWith": ["Échange avec", "Exchange with"],
  "stateUnknown": ["État inconnu :", "State not known:"],
  "part situation": ["situation", "situation"],
  "part requests": ["demandes", "requests"],
  "part vehicles": ["véhicules", "vehicles"],
  "caseUpdate": ["Mise à jour :", "Update:"],
  "cancellation": ["Annulation :", "Cancellation:"],
  "cancelledVehicle": ["annulé", "cancelled"],
  "noStatus": ["statut inconnu", "status not known"],
  "duplicate": ["en double", "duplicated"],
  "partial": ["remis en partie", "partly delivered"],
  "resent": ["renvoi refusé", "resend refused"],
  "unreadMessages": [
    "message a été remis sans que la page sache ce que son destinataire en a reçu.|messages ont" +
      " été remis sans que la page sache ce que leur destinataire en a reçu.",
    "message was delivered, and the page does not know what its recipient got of it.|messages" +
      " were delivered, and the page does not know what their recipient got of them.",
  ],
  "undefinedMeaning": [
    "Une mise à jour ou une réponse est annulée, ou deux réponses ont la même heure : les " +
      "modèles ne disent pas ce qui vaut alors.",
    "An update or an answer is cancelled, or two answers have the same time: the models do " +
      "not say what holds then.",
  ],
  "otherModels": [
    "Seuls les dossiers, les demandes et les véhicules comptent ici. Lisez aussi les autres " +
      "messages.",
    "Only cases, requests and vehicles count here. Read the other messages too.",
  ],
  "olderLeftOut": [
    "L'état ne compte que les 500 derniers messages.",
    "The state counts only the last 500 messages.",
  ],
  "born": ["né(e) le", "born"],
  "contradiction": ["Contradiction :", "Contradiction:"],
  "justNow": ["à l'instant", "just now"],
  "lastMessage": ["Dernier message", "Last message"],
  "overdueTitle": ["En retard", "Overdue"],
  "overdueAdvice": [
    "Le destinataire n'a pas acquitté ce message à temps. Téléphonez-lui.",
    "The recipient has not acknowledged this message in time. Telephone it.",
  ],
  "overdueHere": [
    "Ce client n'a pas acquitté ce message à temps.",
    "This client has not acknowledged this message in time.",
  ],
  "lostCount": [
    "champ perdu ou moins précis|champs perdus ou moins précis",
    "field lost or less exact|fields lost or less exact",
  ],
  "filledCount": ["rempli|remplis", "filled in"],
  "handOver": [
    "La recette se joue avec votre logiciel. Cette page cessera de lire les files de ce " +
      "client, jusqu'à ce que vous choisissiez « joué par la page » dans son menu. Continuer ?",
    "The acceptance book is played with your software. This page will stop reading this " +
      "client's inboxes, until you choose “played by the page” in its menu. Continue?",
  ],
  "converted": ["Converti par le hub :", "Converted by the hub:"],
  "sentBy": ["Envoyé par", "Sent by"],
  "arrivedAt": ["Arrivé chez", "Arrived at"],
  "enterTitle": ["Vous êtes invité", "You are invited"],
  "enter": ["Entrer", "Enter"],
  "enterWhat": [
    "Les pages du hub entre services d'urgence : messages de test, vérification, exploitation.",
    "The pages of the hub between emergency services: test messages, checks, operations.",
  ],
  "invitation": [
    "Ouvrez le lien de votre invitation pour entrer.",
    "Open the link of your invitation to enter.",
  ],
  "logIn": ["Se connecter comme exploitant", "Log in as an operator"],
  "logOut": ["Se déconnecter", "Log out"],
  "checkFree": [
    "Vérifier un message se fait sans invitation.",
    "Checking a message needs no invitation.",
  ],
  "to": ["À qui", "To"],
  "story": ["Commencer par une histoire", "Begin with a story"],
  "file": ["Ouvrir un fichier", "Open a file"],
  "emptyFile": ["Ce fichier est vide.", "This file is empty."],
  "send": ["Envoyer", "Send"],
  "valid": ["Valide", "Valid"],
  "error": ["erreur", "error"],
  "errors": ["erreurs", "errors"],
  "warning": ["avertissement", "warning"],
  "warnings": ["avertissements", "warnings"],
  "exercise": ["Exercice", "Exercise"],
  "sentNow": ["Envoyé.", "Sent."],
  "pack": ["Modèles", "Models"],
  "otherForm": ["Dans l'autre format", "In the other format"],
  "sender": ["Émetteur", "Sender"],
  "recipient": ["Destinataire", "Recipient"],
  "time": ["Heure", "Time"],
  "state": ["État", "State"],
  "model": ["Modèle", "Model"],
  "kept": [
    "Les messages sont gardés sept jours, 500 Mo au plus.",
    "Messages are kept for seven days, 500 MB at most.",
  ],
  "yes": ["oui", "yes"],
  "no": ["non", "no"],
  "victims": ["Victimes", "Victims"],
  "victim": ["Victime", "Victim"],
  "noLoss": ["sans perte", "nothing is lost"],
  "lostFields": ["Perdu, ou moins précis", "Lost, or less exact"],
  "filled": ["Rempli par le hub", "Filled in by the hub"],
  "pageMissing": ["Cette page n'existe pas.", "There is no such page."],
  "more": ["Plus anciens", "Older ones"],
  "unreported": ["rapport non remis", "report not delivered"],
  "results": ["résultat|résultats", "result|results"],
  "overdue": ["en retard", "overdue"],
};

// The visitor's choice, else the first of the two languages that the browser asks for, else
// English.
const wanted = [
  localStorage.getItem("language"),
  ...navigator.languages.map((tag) => tag.split("-")[0]),
];
let english = wanted.find((each) => ["fr", "en"].includes(each)) !== "fr";

/** Adds the sentences that only one page needs, so that the others do not download them. */
export const addTexts = (more) => Object.assign(TEXTS, more);
export const text = (name) => TEXTS[name]?.[english ? 1 : 0] ?? name;
export const language = () => (english ? "en" : "fr");
export const locale = () => (english ? "en-GB" : "fr-FR");
/** The sentence of an object with one in each language. */
export const told = (both) => both?.[language()] ?? "";
export const say = (fr, en) => told({ fr, en });

export function otherLanguage() {
  english = !english;
  localStorage.setItem("language", language());
}
