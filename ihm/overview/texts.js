// The page's sentences, French first. Names of queues and codes are the hub's own and stay as they are.

import { inFrench } from "./french.js";

const TEXTS = {
  fr: {
    title: "vue d'ensemble", flows: "Ce qui passe", latency: "Temps de passage",
    failed: "Ce qui a échoué", waiting: "Ce qui attend", connected: "Qui est connecté",
    parts: "État des composants", forwarded: "transmis", refused: "refusés", perSecond: "par seconde",
    total: "au total", waitingInAll: "en attente", chart: "Messages par seconde, cinq dernières minutes",
    nothingFailed: "Rien n'a échoué.", nothingWaits: "Rien n'attend.", nobody: "Aucun client n'est connecté.",
    noDelivery: "Aucun message encore.", notAsked: "Le broker ne peut être interrogé : ", queue: "File",
    messages: "messages", readers: "lecteurs", noReader: "aucun lecteur", client: "Client", connections: "connexions",
    what: "Quoi", part: "Composant", state: "État", reason: "Raison", within: "jusqu'à", beyond: "au-delà",
    refusedCode: "refusé", parkedFor: "mis de côté", retriedOn: "réessayé", discardedFor: "écarté",
    silent: "Le hub ne répond pas", updated: "mis à jour à ", UP: "EN SERVICE", DEGRADED: "DÉGRADÉ", DOWN: "ARRÊTÉ",
    hub: "hub", replica: "réplique", "broker node": "nœud du broker", balancer: "répartiteur", log: "journal",
    file: "fichier", queues: "files", policies: "politiques", pack: "modèles", other: "English", otherCode: "en",
    operations: "Chercher un message",
    thisMachine: "messages : cette machine seulement, depuis le démarrage", wholeHub: "messages : tout le hub, depuis le ",
  },
  en: {
    title: "overview", flows: "What flows", latency: "Time to pass",
    failed: "What failed", waiting: "What waits", connected: "Who is connected",
    parts: "State of the parts", forwarded: "forwarded", refused: "refused", perSecond: "per second",
    total: "in all", waitingInAll: "waiting", chart: "Messages per second, last five minutes",
    nothingFailed: "Nothing failed.", nothingWaits: "Nothing waits.", nobody: "No client is connected.",
    noDelivery: "No message yet.", notAsked: "The broker cannot be asked: ", queue: "Queue",
    messages: "messages", readers: "readers", noReader: "no reader", client: "Client", connections: "connections",
    what: "What", part: "Part", state: "State", reason: "Reason", within: "up to", beyond: "beyond",
    refusedCode: "refused", parkedFor: "parked", retriedOn: "retried", discardedFor: "discarded",
    silent: "The hub does not answer", updated: "updated at ", UP: "UP", DEGRADED: "DEGRADED", DOWN: "DOWN",
    hub: "hub", replica: "replica", "broker node": "broker node", balancer: "balancer", log: "log",
    file: "file", queues: "queues", policies: "policies", pack: "model pack", other: "Français", otherCode: "fr",
    operations: "Find a message",
    thisMachine: "messages: this machine only, since the start", wholeHub: "messages: the whole hub, since ",
  },
};

/** What /health says of its parts, in French. */
const REASONS = [
  [/^not known: (.*)$/, "inconnu : $1"],
  [/^(\S+) is not set$/, "$1 n'est pas renseigné"],
  [/^it is stopped, or cut off from the other nodes$/, "il est arrêté, ou coupé des autres nœuds"],
  [/^its link to (\S+) is cut$/, "sa liaison avec $1 est coupée"],
  [/^it reaches no other node$/, "il n'atteint aucun autre nœud"],
  [/^it has reported no figures yet$/, "il n'a encore donné aucun chiffre"],
  [/^the broker has not answered yet$/, "le broker n'a pas encore répondu"],
  [/^the broker has not answered for (\d+) s$/, "le broker n'a pas répondu depuis $1 s"],
  [/^it has no guard, [^;]*$/, "il n'a pas de garde, un client peut donc arrêter le hub : installez les fichiers de deploy/rabbitmq et redémarrez-le"],
  [/^it accepts AMQP 1\.0: [^;]*$/, "il accepte AMQP 1.0 : installez deploy/rabbitmq/advanced.config et redémarrez-le"],
  [/^it has disconnected (\S+), which held too much of its memory$/, "il a déconnecté $1, dont les transactions ouvertes étaient trop volumineuses"],
  [/^(\S+) stands still: (\d+) waiting, none settled for (\d+) s, held by (.*)$/, "$1 n'avance plus : $2 en attente, aucun traité depuis $3 s, tenue par $4"],
  [/^(.*) \(user (\S+), connection (.*), node (\S+)\)$/, "$1 (utilisateur $2, connexion $3, nœud $4)"],
  [/^(\S+) holds messages that the hub could not read: (\d+)$/, "$1 contient des messages que le hub n'a pas pu lire : $2"],
  [/^a foreign consumer$/, "un consommateur étranger"],
  [/^no consumer$/, "aucun consommateur"],
  [/^memory alarm: publishers are blocked$/, "alarme de mémoire : plus rien ne peut être publié"],
  [/^disk alarm: publishers are blocked$/, "alarme de disque : plus rien ne peut être publié"],
  [/^apart from (.*)$/, "séparé de $1"],
  [/^policy (\S+) is not as this hub's configuration wants it: (.*)$/, "la politique $1 n'est pas celle de la configuration : $2"],
  [/^no TLS: (.*)$/, "pas de TLS : $1"],
  [/^no connection \((.*)\)$/, "pas de connexion ($1)"],
  [/^no answer in time$/, "pas de réponse à temps"],
  [/^it speaks TLS, and the router does not: (.*)$/, "il parle TLS, et le routeur non : $1"],
  [/^it hung up: it may refuse the router's certificate$/, "il a raccroché : il refuse peut-être le certificat du routeur"],
  [/^it hung up: no broker is behind it$/, "il a raccroché : aucun broker n'est derrière lui"],
  [/^what answers there is no AMQP broker$/, "ce qui répond là n'est pas un broker AMQP"],
  [/^(\d+) lines were lost in the last minutes$/, "$1 lignes perdues dans les dernières minutes"],
  [/^no line was lost lately$/, "aucune ligne perdue récemment"],
  [/^elasticsearch has no line of this machine$/, "Elasticsearch n'a aucune ligne de cette machine"],
  [/^shipping is (\d+) s behind$/, "l'envoi du journal a $1 s de retard"],
  [/^shipped$/, "envoyé"],
  [/^a restart would not take it: (.*)$/, "un redémarrage le refuserait : $1"],
  [/^topology apply would not take it: (.*)$/, "topology apply le refuserait : $1"],
  [/^a restart would not find it \((.*)\)$/, "un redémarrage ne le trouverait pas ($1)"],
  [/^none of its workers has read anything for (\d+) s$/, "aucun de ses workers n'a rien lu depuis $1 s"],
  [/^(\d+) of (\d+) workers (read|ready)$/, "$1 workers sur $2 en service"],
  [/^its supervisor hangs$/, "son superviseur ne répond plus"],
  [/^it is stopping$/, "il s'arrête"],
  [/^no worker is ready$/, "aucun worker n'est prêt"],
  [/^not ready$/, "pas prêt"],
  [/^is starting$/, "il démarre"],
  [/^its event loop hangs$/, "sa boucle d'événements est bloquée"],
  [/^died \((.*)\)$/, "arrêté ($1)"],
];

let language = location.hash === "#en" ? "en" : "fr";

export const text = (name) => TEXTS[language][name];
export const locale = () => language;

/** A reason of the hub in the page's language. */
export const reason = (why) => (language === "en" ? why : inFrench(why, REASONS));

/** Puts the other language in force, in the address too, and into all that does not change. */
export function otherLanguage() {
  language = text("otherCode");
  history.replaceState(null, "", language === "fr" ? "#" : "#en");
  still();
}

/** The sentences that do not change with the figures. */
export function still() {
  document.documentElement.lang = language;
  for (const element of document.querySelectorAll("[data-text]")) element.textContent = text(element.dataset.text);
  document.getElementById("flow-title").textContent = text("chart");
  const button = document.getElementById("language");
  button.textContent = text("other");
  button.lang = text("otherCode");
}
