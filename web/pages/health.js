// What is wrong with the hub, in the page's language.

import { inFrench } from "./french.js";
import { language } from "./texts.js";

// For each kind of cause (`web/shared/causes.py`): what it means and what to do, in French, then in
// English.
const KINDS = {
  "broker": [
    "Le broker (RabbitMQ) est arrêté ou injoignable.",
    "Vérifiez RabbitMQ, son équilibreur de charge et le réseau. Le hub reprendra tout seul.",
    "The broker (RabbitMQ) is down or cannot be reached.",
    "Check RabbitMQ, its balancer and the network. The hub resumes by itself.",
  ],
  "alarm": [
    "Le broker manque de disque ou de mémoire et n'accepte plus rien.",
    "Libérez-en sur ce nœud. Le hub reprendra tout seul.",
    "The broker is short of disk or memory and accepts nothing.",
    "Free some on this node. The hub resumes by itself.",
  ],
  "management": [
    "L'état du broker n'est pas connu en entier.",
    "Vérifiez son API de gestion et l'utilisateur monitor.user.",
    "The broker's state is not fully known.",
    "Check its management API and the user monitor.user.",
  ],
  "hub": [
    "Le routeur de cette machine ne fonctionne pas.",
    "Lisez son journal, puis relancez `hubex run`.",
    "The router of this machine does not work.",
    "Read its log, then start `hubex run` again.",
  ],
  "replica": [
    "Des workers du routeur ne travaillent pas.",
    "Les autres prennent leur part. Lisez le journal de leur machine.",
    "Some workers of the router do not work.",
    "The others take their share. Read the log of their machine.",
  ],
  "task": [
    "Une tâche de fond du routeur échoue, et il la relance.",
    "Cherchez internal_error dans son journal (docs/alerts.md).",
    "A background task of the router fails, and is tried again.",
    "Look for internal_error in its log (docs/alerts.md).",
  ],
  "directory": [
    "L'annuaire n'est pas appliqué en entier.",
    "",
    "The directory is not fully applied.",
    "",
  ],
  "broker node": [
    "Un nœud du broker est en difficulté.",
    "",
    "A node of the broker is in trouble.",
    "",
  ],
  "members": [
    "Des files n'ont pas toutes leurs copies sur les nœuds du broker.",
    "",
    "Some queues lack copies on the broker's nodes.",
    "",
  ],
  "administrator": [
    "Le broker a un administrateur qui n'est pas celui du hub.",
    "Supprimez-le, ou approuvez-le (docs/alerts.md).",
    "The broker has an administrator that is not the hub's.",
    "Delete it, or approve it (docs/alerts.md).",
  ],
  "revocation list": [
    "Le broker peut refuser des connexions : une liste de révocation est périmée, rejetée ou " +
      "manque.",
    "Renouvelez-la (`hubex pki fetch`). Ne redémarrez rien avant.",
    "The broker may refuse connections: a revocation list has ended, is rejected or is missing.",
    "Renew it (`hubex pki fetch`). Restart nothing before.",
  ],
  "queues": [
    "Des messages sont bloqués dans les files du hub.",
    "",
    "Messages are stuck in the hub's queues.",
    "",
  ],
  "policies": [
    "Les politiques du broker ne sont pas celles du hub.",
    "Voyez `hubex topology plan`.",
    "The broker's policies are not the hub's.",
    "See `hubex topology plan`.",
  ],
  "link": [
    "Une liaison avec un hub partenaire est coupée.",
    "",
    "A link to a partner hub is down.",
    "",
  ],
  "watch": [
    "La veille fait défaut : un émetteur risque de ne pas être prévenu d'un retard.",
    "Vérifiez `hubex watch`.",
    "The watch fails: a sender may not be told of a delay.",
    "Check `hubex watch`.",
  ],
  "backup": [
    "Une machine n'a pas été sauvegardée depuis un jour. Les messages n'en dépendent pas.",
    "Réparez le stockage des sauvegardes (docs/alerts.md).",
    "A machine has not been backed up for a day. Messages do not depend on it.",
    "Repair the storage of the backups (docs/alerts.md).",
  ],
  "clock": [
    "L'horloge d'une machine n'est pas à l'heure du broker.",
    "Réparez la synchronisation de l'heure (NTP) de cette machine ou du broker.",
    "A machine's clock disagrees with the broker's.",
    "Repair the time synchronisation (NTP) of this machine or of the broker.",
  ],
  "balancer": [
    "L'adresse du broker fait défaut aux nouvelles connexions.",
    "Vérifiez l'équilibreur de charge et les certificats.",
    "The broker's address fails new connections.",
    "Check the balancer and the certificates.",
  ],
  "log": [
    "Le journal perd des lignes ou prend du retard.",
    "",
    "The log loses lines or is behind.",
    "",
  ],
  "file": [
    "Un fichier de configuration est inutilisable.",
    "Corrigez-le avant tout redémarrage.",
    "A configuration file cannot be used.",
    "Correct it before any restart.",
  ],
  "pack": [
    "Des modèles manquent ou sont abîmés.",
    "Réinstallez-les avant tout redémarrage.",
    "A model pack is missing or damaged.",
    "Install it again before any restart.",
  ],
};
// A newer router may report a kind that this page does not know.
const otherKind = (kind) => [
  `Un composant du hub est en défaut (${kind}).`,
  "",
  `A part of the hub has a fault (${kind}).`,
  "",
];
const told = (kind) => (KINDS[kind] ?? otherKind(kind)).slice(language() === "en" ? 2 : 0);

export const sentence = (kind) => told(kind)[0];
export const advice = (kind) =>
  told(kind)[1] ||
  (language() === "en" ? "More: `hubex health`." : "Pour le détail : `hubex health`.");

const REASONS = [
  [/^no answer at (\S+).*$/, "pas de réponse à $1"],
  [/^Connection refused$/, "connexion refusée"],
  [/^the management API at (\S+) .*$/, "l'API de gestion ne répond pas à $1"],
  [/^the management API refuses user '(\S+)'.*$/, "l'API de gestion refuse l'utilisateur $1"],
  [
    /^`hubex watch` does not answer .*watch\.token.*$/,
    "watch.token manque ici, ou n'est pas le sien",
  ],
  [/^`hubex watch` does not answer at (\S+).*$/, "pas de réponse à $1"],
  [/^`hubex watch` runs, but is not up to date$/, "elle tourne, mais n'est pas à jour"],
  [/^none runs, .*$/, "aucune ne tourne"],
  [/^none is active, [^;]*$/, "aucune n'est active"],
  [/^(none is active, [^;]*|\S+ (?:is active|stands by)[,:] [^;]*); (.*)$/, "$1 ; $2"],
  [
    /^one runs and does not say its state: .*$/,
    "elle ne dit pas son état : elle démarre, ou elle est d'une autre version",
  ],
  [/^(\S+) is active, (\d+) s behind$/, "$1 est active, avec $2 s de retard"],
  [/^(\S+) stands by, (\d+) s behind$/, "$1 est en réserve, avec $2 s de retard"],
  [/^(\S+) (?:is active|stands by): .*$/, "$1 ne peut pas travailler : voyez `hubex health`"],
  [/^the \w+'s clock is (\d+) s ahead of the broker's$/, "elle avance de $1 s sur celle du broker"],
  [/^the \w+'s clock is (\d+) s behind the broker's$/, "elle retarde de $1 s sur celle du broker"],
  [
    /^the broker has no directory: .*$/,
    "le broker n'a pas d'annuaire : lancez `hubex topology apply`",
  ],
  [
    /^the cluster has two nodes, .*$/,
    "il n'y a que deux nœuds, et la perte d'un seul arrête le hub : démarrez le troisième",
  ],
  [
    /^not known: it has just started, .*$/,
    "il vient de démarrer, ou il lui manque les fichiers de deploy/rabbitmq",
  ],
  [/^it is in maintenance: .*$/, "il est en maintenance : redémarrez-le ensuite"],
  [/^on ([^\s,]+(?:, [^\s,]+)*): (.*)$/, "sur $1 : $2"],
  [/^(.*); the last fetch failed: .*$/, "$1 ; le dernier téléchargement a échoué"],
  [/^until (\S+) (\S+) UTC$/, "jusqu'au $1 à $2 UTC"],
  [/^for links only$/, "pour les liaisons seulement"],
  [/^partial: only for certificates that name [^;]*$/, "liste partielle"],
  [/^partial: its delta lists are not read$/, "ses listes delta ne sont pas lues"],
  [
    /^no list is in force for its certificates: [^;]*$/,
    "aucune liste n'est en vigueur pour ses certificats : le broker refuse les nouvelles " +
      "connexions",
  ],
  [
    /^a certificate was refused, because no list covers it: .*$/,
    "un certificat a été refusé, car aucune liste ne le couvre : ajoutez-le aux sources",
  ],
  [
    /^this authority is revoked, .*$/,
    "cette autorité est révoquée, et ses clients sont refusés : remplacez-la dans ca.pem et dans " +
      "les sources",
  ],
  [
    /^another key's list answers for its certificates, or none does: .*$/,
    "la liste d'une autre clé répond pour ses certificats, ou aucune : donnez une source à " +
      "chaque clé",
  ],
  [
    /^not tried, because its authority is unknown or not valid: .*$/,
    "non testée, car son autorité est inconnue ou non valide : ajoutez celle-ci à ca.pem ou au " +
      "ca_file d'une liaison, ou supprimez la liste",
  ],
  [
    /^some handshakes lack the hub's checks: .*$/,
    "des connexions TLS échappent aux contrôles du hub : installez le fichier advanced.config de " +
      "cette version",
  ],
  [/^the broker does not take this file: it has ended$/, "elle est périmée"],
  [
    /^the broker does not take this file: .*$/,
    "le broker rejette ce fichier : voyez `hubex health`",
  ],
  [
    /^queues and streams without their member here: (\d+), .*$/,
    "files sans copie ici : $1 ; lancez `hubex topology apply`",
  ],
  [/^worker (\S+)$/, "le worker $1"],
  [/^(\S+) is not set$/, "$1 n'est pas renseigné"],
  [/^it is stopped, or cut off from the other nodes$/, "il est arrêté, ou coupé des autres nœuds"],
  [
    /^it does not serve, although the other nodes reach it: it is starting or stopping$/,
    "il ne sert pas, bien que les autres nœuds le joignent : il démarre ou s'arrête",
  ],
  [/^its link to (\S+) is cut$/, "sa liaison avec $1 est coupée"],
  [/^it reaches no other node$/, "il n'atteint aucun autre nœud"],
  [/^it has reported no figures yet$/, "il n'a encore donné aucun chiffre"],
  [/^the broker has not answered yet$/, "le broker n'a pas encore répondu"],
  [/^the broker has not answered for (\d+) s$/, "le broker n'a pas répondu depuis $1 s"],
  [
    /^it has just started, or it has no guard, [^;]*$/,
    "il vient de démarrer, ou il n'a pas de garde, et un client peut alors arrêter le hub : " +
      "installez les fichiers de deploy/rabbitmq et redémarrez-le",
  ],
  [
    /^its Erlang modules are of another release [^;]*$/,
    "ses modules Erlang sont d'une autre version que les routeurs : installez les fichiers de" +
      " deploy/rabbitmq et redémarrez-le",
  ],
  [
    /^it accepts AMQP 1\.0: [^;]*$/,
    "il accepte AMQP 1.0 : installez deploy/rabbitmq/advanced.config et redémarrez-le",
  ],
  [
    /^it has disconnected (\S+), which held too much of its memory$/,
    "il a déconnecté $1, qui occupait trop de sa mémoire",
  ],
  [
    /^it sends messages to the other nodes in clear: [^;]*$/,
    "il transmet les messages en clair aux autres nœuds : voyez docs/how-to/renew-a-certificate.md",
  ],
  [/^(\S+\.erl) does not work: [^;]*$/, "$1 ne fonctionne pas : voyez `hubex health`"],
  [
    /^it is not the hub's, and can read every message$/,
    "il n'est pas celui du hub, et peut lire tous les messages",
  ],
  [
    /^on (\S+) it keeps (\d+) MiB of the broker's disk behind a message that is not acknowledged$/,
    "sur $1, elle garde $2 Mio du disque du broker derrière un message non acquitté",
  ],
  [
    /^on (\S+) it keeps (\d+) MiB of the broker's disk behind a dead letter that has not left$/,
    "sur $1, elle garde $2 Mio du disque du broker derrière un message abandonné qui n'est " +
      "pas sorti",
  ],
  [
    /^(\S+) stands still: (\d+) waiting, none settled for (\d+) s, held by (.*)$/,
    "$1 n'avance plus : $2 en attente, aucun traité depuis $3 s, tenue par $4",
  ],
  [/^(.*) \(user (\S+), connection .*, node (\S+)\)$/, "$1 (utilisateur $2, nœud $3)"],
  [
    /^(\S+) holds messages that the hub could not read: (\d+)$/,
    "$1 contient des messages que le hub n'a pas pu lire : $2",
  ],
  [
    /^hub\.events has confirmed nothing for (\d+) s\. .*$/,
    "les streams ne confirment rien depuis $1 s : si tous les nœuds tournent, cherchez un nœud " +
      "dont le disque ne répond plus, et ouvrez entre eux les ports 6000-6500",
  ],
  [/^a foreign consumer$/, "un consommateur étranger"],
  [/^no consumer$/, "aucun consommateur"],
  [/^memory alarm: publishers are blocked$/, "alarme de mémoire : plus rien ne peut être publié"],
  [/^disk alarm: publishers are blocked$/, "alarme de disque : plus rien ne peut être publié"],
  [/^apart from (.*)$/, "séparé de $1"],
  [
    /^policy (\S+) is not as this hub's configuration wants it: [^;]*$/,
    "la politique $1 n'est pas celle de la configuration",
  ],
  [/^no TLS: (.*)$/, "pas de TLS : $1"],
  [/^no connection \((.*)\)$/, "pas de connexion ($1)"],
  [/^no answer in time$/, "pas de réponse à temps"],
  [/^it speaks TLS, and the router does not: (.*)$/, "il parle TLS, et le routeur non : $1"],
  [
    /^it hung up: it may refuse the router's certificate$/,
    "il a raccroché : il refuse peut-être le certificat du routeur",
  ],
  [/^it hung up: no broker is behind it$/, "il a raccroché : aucun broker n'est derrière lui"],
  [/^what answers there is no AMQP broker$/, "ce qui répond là n'est pas un broker AMQP"],
  [/^(\d+) lines were lost in the last minutes$/, "$1 lignes perdues dans les dernières minutes"],
  [
    /^elasticsearch has no line of this machine$/,
    "Elasticsearch n'a aucune ligne de cette machine",
  ],
  [/^shipping is (\d+) s behind$/, "l'envoi du journal a $1 s de retard"],
  [/^a restart would not take it: (.*)$/, "un redémarrage le refuserait : $1"],
  [/^topology apply would not take it: (.*)$/, "topology apply le refuserait : $1"],
  [
    /^it .*, so no broker node starts with it: (.*)$/,
    "aucun nœud du broker ne démarre avec ce mot de passe : $1",
  ],
  [/^it .*, so its readers differ: (.*)$/, "ses lecteurs n'y lisent pas le même mot de passe : $1"],
  [/^a restart would not find it \((.*)\)$/, "un redémarrage ne le trouverait pas ($1)"],
  [
    /^none of its workers has read anything for (\d+) s$/,
    "aucun de ses workers n'a rien lu depuis $1 s",
  ],
  [/^(\d+) of (\d+) workers (read|ready)$/, "$1 workers sur $2 en service"],
  [/^its supervisor hangs$/, "son superviseur ne répond plus"],
  [/^none has succeeded yet$/, "aucune n'a encore réussi"],
  [/^connected to (\S+)$/, "connectée à $1"],
  [/^it is stopping$/, "il s'arrête"],
  [/^no worker is ready$/, "aucun worker n'est prêt"],
  [/^not ready$/, "pas prêt"],
  [/^is starting$/, "il démarre"],
  [/^its event loop hangs$/, "sa boucle d'événements est bloquée"],
  [/^died \((.*)\)$/, "arrêté ($1)"],
];

/**
 * Returns a reason of /health. In French, names and numbers stay, and other unknown words are left
 * out.
 */
export function reason(why) {
  if (language() === "en") {
    return why;
  }
  const french = inFrench(why, REASONS, (english) =>
    english.includes(" ") || english === why ? "…" : english,
  );
  return french.includes("…") &&
    !REASONS.some(([english]) => why.split("; ").some((each) => english.test(each)))
    ? ""
    : french;
}
