// What is wrong with the hub, in the page's language.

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
