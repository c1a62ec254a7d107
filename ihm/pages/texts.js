// The sentences of the pages, French first. Names of models, codes and queues are the hub's own and stay as they are.

const TEXTS = {
  test: ["TEST", "TEST"], invented: ["données fictives", "invented data"],
  exchanges: ["Échanges", "Exchanges"], write: ["Écrire", "Write"], robot: ["Robot", "Robot"], check: ["Vérifier", "Check"], map: ["Carte", "Map"],
  operations: ["Exploitation", "Operations"], client: ["Client", "Client"], leave: ["Quitter", "Leave"],
  other: ["English", "Français"], silent: ["Le serveur ne répond pas : nouvel essai…", "The server does not answer: trying again…"],
  away: ["Le serveur ne répond pas. Votre texte est gardé : réessayez.", "The server does not answer. Your text is kept: try again."],
  loading: ["Un instant…", "One moment…"], back: ["← Liste", "← List"], search: ["id, dossier, texte…", "id, case, text…"],
  all: ["Tous", "All"], received: ["Reçus", "Received"], sentOnes: ["Envoyés", "Sent"], wrong: ["En erreur", "Failed"],
  messages: ["messages", "messages"], none: ["Aucun message.", "No message."], noMatch: ["Rien ne correspond.", "Nothing matches."],
  reading: ["Lecture", "Reading"], journal: ["Journal", "Log"], reply: ["Répondre", "Reply"], again: ["Renvoyer", "Send again"],
  link: ["Copier le lien", "Copy the link"], copied: ["Copié", "Copied"], copy: ["Copier", "Copy"], acknowledge: ["Acquitter", "Acknowledge"],
  step: ["Étape", "Step"],
  case: ["Dossier", "Case"], sent: ["en route", "on its way"], delivered: ["remis", "delivered"],
  acknowledged: ["acquitté", "acknowledged"], failed: ["échec chez le destinataire", "failed at its recipient"],
  retried: ["réessayé", "being retried"], parked: ["mis de côté", "parked"], refused: ["refusé", "refused"],
  expired: ["expiré", "expired"], discarded: ["écarté", "discarded"], unknown: ["inconnu", "unknown"],
  hubUnheard: ["Le hub n'est pas entendu, les états peuvent être dépassés : ", "The hub is not heard, states may be out of date: "],
  playedBy: ["Joué par", "Played by"], "by page": ["la page", "the page"], "by software": ["un logiciel", "software"],
  softwareReads: ["Votre logiciel lit les boîtes : la page n'y prend rien, et montre les états.", "Your software reads the inboxes: the page takes nothing, and shows states."],
  kitPlays: ["Ce client sera alors joué par un logiciel : la page ne lira plus ses boîtes.", "Software then plays this client: the page no longer reads its inboxes."],
  inUse: ["Un logiciel lit déjà les boîtes. Arrêtez-le, ou choisissez « Joué par un logiciel ».", "Software already reads the inboxes. Stop it, or choose \"Played by software\"."],
  nobodyReads: ["Les boîtes ne sont pas lues : ", "The inboxes are not read: "],
  statesOnly: ["Ce client a son propre logiciel : vous voyez ses états, pas ses messages.", "This client has software of its own: you see its states, not its messages."],
  bodyUnknown: ["Le contenu n'est pas connu ici.", "The content is not known here."],
  enterTitle: ["Vous êtes invité", "You are invited"], enter: ["Entrer", "Enter"],
  enterWhat: ["Les pages du hub entre services d'urgence : messages d'essai, vérification, exploitation.", "The pages of the hub between emergency services: test messages, checks, operations."],
  invitation: ["Ouvrez le lien de votre invitation pour entrer.", "Open the link of your invitation to enter."],
  checkFree: ["Vérifier un message se fait sans invitation.", "Checking a message needs no invitation."],
  steps: ["Raccorder ce client", "Connect this client"], connected: ["connecté au broker", "connected to the broker"],
  reads: ["lit ses trois boîtes", "reads its three inboxes"], firstAccepted: ["premier message accepté", "first message accepted"],
  firstReceived: ["premier message reçu", "first message received"], firstAcknowledged: ["premier message acquitté", "first message acknowledged"],
  facts: ["Ce qu'il faut à son éditeur", "What its editor needs"], sheet: ["Fiche", "Sheet"],
  to: ["À qui", "To"], story: ["Commencer par une histoire", "Begin with a story"],
  healthOnly: ["Entre deux acteurs de santé, il y en a d'autres.", "There are more between two health actors."], file: ["Ouvrir un fichier", "Open a file"],
  emptyOne: ["Page blanche", "Empty message"], send: ["Envoyer", "Send"], valid: ["Valide", "Valid"], error: ["erreur", "error"], errors: ["erreurs", "errors"],
  warning: ["avertissement", "warning"], warnings: ["avertissements", "warnings"], add: ["+ Ajouter", "+ Add"], remove: ["Retirer", "Remove"],
  exercise: ["Exercice", "Exercise"], sentNow: ["Envoyé.", "Sent."], brokenText: ["Le texte n'est pas du JSON : ligne", "The text is no JSON: line"],
  checkWhat: ["Collez ou déposez un message JSON ou XML, entier ou son seul contenu. Rien n'est gardé.", "Paste or drop a JSON or XML message, whole or its content alone. Nothing is kept."],
  pack: ["Modèles", "Models"], otherForm: ["Dans l'autre format", "In the other format"], line: ["ligne", "line"], nothingYet: ["Rien à vérifier encore.", "Nothing to check yet."],
  mapWhat: ["Qui écrit à qui, en ce moment", "Who writes to whom, now"], quietNow: ["Rien ne passe en ce moment.", "Nothing passes now."],
  from: ["De", "From"], period: ["Depuis", "Since"], find: ["Chercher", "Search"], hour: ["une heure", "one hour"], day: ["un jour", "one day"],
  minutes: ["dix minutes", "ten minutes"], anyId: ["Un identifiant", "Any id"], command: ["Commande", "Command"], time: ["Heure", "Time"], state: ["État", "State"],
  model: ["Modèle", "Model"], noOne: ["Personne d'autre n'est sur ce vhost.", "Nobody else is on this vhost."], kept: ["Les messages sont gardés sept jours, 500 Mo au plus.", "Messages are kept for seven days, 500 MB at most."],
  yes: ["oui", "yes"], no: ["non", "no"], such: ["ex.", "e.g."], calendar: ["Calendrier", "Calendar"], moreCodes: ["de plus : précisez", "more: say more"],
  toFill: ["À remplir.", "To be filled in."], stillToFill: ["À remplir encore :", "Still to fill in:"], wouldBeRefused: ["Le hub le refuserait", "The hub would refuse it"],
  willGet: ["Ce que recevra", "What arrives at"], withLoss: ["avec des pertes", "with losses"], noLoss: ["sans perte", "nothing is lost"],
  lost: ["Perdu, ou moins précis", "Lost, or less exact"], filled: ["Rempli par le hub", "Filled in by the hub"], asReceived: ["Le message reçu", "The message as received"],
  possible: ["Chercher par mots", "Search by words"], pageMissing: ["Cette page n'existe pas.", "There is no such page."], more: ["Plus anciens", "Older ones"],
  address: ["Adresse (AMQP, TLS)", "Address (AMQP, TLS)"], vhost: ["vhost", "vhost"], user: ["Utilisateur, CN du certificat", "User, CN of the certificate"],
  exchange: ["Publier sur l'échange", "Publish to the exchange"], key_message: ["Clé des messages", "Key of messages"], key_ack: ["Clé des acquittements", "Key of acknowledgements"],
  key_info: ["Clé des erreurs", "Key of errors"], queue_message: ["File des messages", "Queue of messages"], queue_ack: ["File des acquittements", "Queue of acknowledgements"],
  queue_info: ["File des rapports d'erreur", "Queue of error reports"], content_type: ["content_type", "content_type"], distribution_id: ["distributionID commence par", "distributionID begins with"],
  largest: ["Taille maximale, octets", "Largest body, bytes"],
  specs: ["Spécifications", "Specifications"], kit: ["Télécharger le tout, avec un client qui marche", "Download it all, with a client that works"],
  newOnes: ["Écrire un message", "Write a message"], hub: ["hub", "hub"], answer: ["réponse", "answer"], way: ["Trajet", "Way"],
  // The overview.
  overview: ["Vue d'ensemble", "Overview"], allMessages: ["Messages", "Messages"], flows: ["Ce qui passe", "What flows"],
  latency: ["Temps de passage", "Time to pass"], failures: ["Ce qui a échoué", "What failed"], waiting: ["Ce qui attend", "What waits"],
  whoConnected: ["Qui est connecté", "Who is connected"], parts: ["État des composants", "State of the parts"],
  forwardedRate: ["transmis par seconde", "forwarded per second"], refusedRate: ["refusés par seconde", "refused per second"],
  total: ["au total", "in all"], waitingInAll: ["en attente", "waiting"],
  chart: ["Messages par seconde, cinq dernières minutes", "Messages per second, last five minutes"],
  nothingFailed: ["Rien n'a échoué.", "Nothing failed."], nothingWaits: ["Rien n'attend.", "Nothing waits."],
  noClient: ["Aucun client n'est connecté.", "No client is connected."], noDelivery: ["Aucun message encore.", "No message yet."],
  brokerUnread: ["Le broker ne peut être interrogé : ", "The broker cannot be asked: "],
  uncounted: ["Messages non comptés : ", "Messages are not counted: "], countedSince: ["messages comptés depuis le ", "messages counted since "],
  queue: ["File", "Queue"], readers: ["lecteurs", "readers"], noReader: ["aucun lecteur", "no reader"], connections: ["connexions", "connections"],
  what: ["Quoi", "What"], part: ["Composant", "Part"], reason: ["Raison", "Reason"], within: ["jusqu'à", "up to"], beyond: ["au-delà", "beyond"],
  updated: ["mis à jour à ", "updated at "], UP: ["EN SERVICE", "UP"], DEGRADED: ["DÉGRADÉ", "DEGRADED"], DOWN: ["ARRÊTÉ", "DOWN"],
  "part members": ["membres des files", "members of queues"], "part replica": ["réplique", "replica"], "part broker node": ["nœud du broker", "broker node"], "part balancer": ["répartiteur", "balancer"],
  "part log": ["journal", "log"], "part file": ["fichier", "file"], "part queues": ["files", "queues"], "part policies": ["politiques", "policies"],
  "part pack": ["modèles", "model pack"], "part link": ["liaison", "link"], "part watch": ["veille", "watch"], "part directory": ["annuaire", "directory"],
};

let english = localStorage.getItem("language") === "en";

export const text = (name) => TEXTS[name]?.[english ? 1 : 0] ?? name;
export const language = () => (english ? "en" : "fr");
export const locale = () => (english ? "en-GB" : "fr-FR");
/** The sentence of an object with one in each language. */
export const told = (both) => both?.[language()] ?? "";

export function otherLanguage() {
  english = !english;
  localStorage.setItem("language", language());
}
