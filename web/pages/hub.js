// What the hub tells of a message (`admin/trace`), in the page's language.

import { inFrench } from "./french.js";
import { language } from "./texts.js";

const FRENCH = [
  // What happened.
  [/^received$/, "reçu"],
  [/^received and checked$/, "reçu et vérifié"],
  [/^replayed and checked$/, "rejoué et vérifié"],
  [/^received with a key of no client$/, "reçu avec une clé qui n'est à aucun client"],
  [/^came back from its inbox$/, "revenu de sa file"],
  [/^came back from its dispatch queue$/, "revenu de sa file de traitement"],
  [/^came back for another try$/, "revenu pour une nouvelle tentative"],
  [/^came to the end of its parking$/, "arrivé au terme de sa mise de côté"],
  [/^forwarded and confirmed$/, "transmis et confirmé"],
  [/^refused, report confirmed$/, "refusé, rapport confirmé"],
  [/^refused, sender not told$/, "refusé, émetteur non prévenu"],
  [/^overdue, sender not told$/, "en retard, émetteur non prévenu"],
  [/^overdue, sender told$/, "en retard, émetteur prévenu"],
  [/^broker lost data, sender told$/, "données perdues par le broker, émetteur prévenu"],
  [/^broker lost data, sender not told$/, "données perdues par le broker, émetteur non prévenu"],
  [/^only recorded$/, "seulement consigné"],
  [/^to be tried again$/, "à réessayer"],
  [/^parked$/, "mis de côté"],
  [/^discarded$/, "écarté"],
  [/^dropped by an operator$/, "supprimé par un exploitant"],
  [/^replayed by an operator$/, "rejoué par un exploitant"],
  [/^expired$/, "expiré"],
  [/^rejected$/, "rejeté"],
  // And how.
  [/^attempt (\d+)$/, "tentative $1"],
  [/^redelivered$/, "redistribué par le broker"],
  [/^converted to (.*)$/, "converti en $1"],
  [/^lost: (.*)$/, "perdu : $1"],
  [/^filled: (.*)$/, "complété par le hub : $1"],
  [/^says refused$/, "dit : refusé"],
  [/^says (.*)$/, "dit $1"],
  [/^marked possible duplicate$/, "marqué comme doublon possible"],
  [/^over quota: its recipient does not read$/, "quota dépassé : son destinataire ne lit pas"],
  [/^report only recorded \((\S+)\)$/, "rapport seulement consigné ($1)"],
  [/^its recipient is blocked by an operator$/, "son destinataire est bloqué par un exploitant"],
  [/^its recipient is not connected$/, "son destinataire n'est pas connecté"],
  [/^its recipient has its link down$/, "son destinataire a sa liaison coupée"],
  [
    /^its recipient is connected and does not read$/,
    "son destinataire est connecté mais ne lit pas",
  ],
  [/^its recipient does not acknowledge$/, "son destinataire n'acquitte pas"],
  [/^its recipient is working through a backlog$/, "son destinataire rattrape son retard"],
  [/^its recipient rejects its cases$/, "son destinataire rejette ses dossiers"],
  // Who was not told, and why.
  [/^(\S+) was not told( \(\d+\))?: (.*)$/, "$1 n'a pas été prévenu$2 : $3"],
  [
    /^(\S+) was not told that it is overdue( \(\d+\))?: (.*)$/,
    "$1 n'a pas été prévenu du retard$2 : $3",
  ],
  [
    /^(\S+) was not told what was left out( \(\d+\))?: (.*)$/,
    "$1 n'a pas été prévenu de ce qui a été omis$2 : $3",
  ],
  [/^its info inbox was full$/, "sa file info était pleine"],
  [/^it reads no reports$/, "il ne lit pas de rapports"],
  [/^its info inbox was missing$/, "sa file info n'existait pas"],
  [/^the broker did not store the report$/, "le broker n'a pas stocké le rapport"],
  [
    /^nobody gets a report about such a message$/,
    "personne ne reçoit de rapport sur un tel message",
  ],
  [/^the hub failed to make the report$/, "le hub n'a pas pu faire le rapport"],
  // How far it is.
  [/^overdue, and nothing else is known$/, "en retard, et rien d'autre n'est connu"],
  [/^in the router's hands$/, "en cours de traitement par le routeur"],
  [/^put into its inbox$/, "déposé dans sa file"],
  [/^put into its inbox; no acknowledgement$/, "déposé dans sa file ; pas d'acquittement"],
  [
    /^no acknowledgement, and the broker has lost data: its sender (.*)$/,
    "pas d'acquittement, et le broker a perdu des données : son émetteur $1",
  ],
  [
    /^the broker has lost data: its sender (.*)$/,
    "le broker a perdu des données : son émetteur $1",
  ],
  [/^was told to send it again \(500\)$/, "a été prié de le renvoyer (500)"],
  [/^was not told$/, "n'a pas été prévenu"],
  [/^only recorded, put into no inbox$/, "seulement consigné, déposé dans aucune file"],
  [/^(.*), but another copy was refused$/, "$1, mais une autre copie a été refusée"],
  [/^delivered and acknowledged \((.*)\)$/, "remis et acquitté ($1)"],
  [/^answered with an error \((.*)\)$/, "une erreur en réponse ($1)"],
  [
    /^delivered and refused by its recipient \((.*)\)$/,
    "remis et refusé par son destinataire ($1)",
  ],
  [
    /^delivered and failed at its recipient \((.*)\)$/,
    "remis, en échec chez son destinataire ($1)",
  ],
  [
    /^not delivered: (\S+) in (\S+), its sender was told \(500\)$/,
    "pas remis : $1 dans $2, son émetteur a été prévenu (500)",
  ],
  [
    /^not delivered: (\S+) in (\S+), its sender was not told$/,
    "pas remis : $1 dans $2, son émetteur n'a pas été prévenu",
  ],
  [/^refused (\d+.*)$/, "refusé $1"],
  [/^waits for another try \((.*)\)$/, "attend une nouvelle tentative ($1)"],
  [/^parked \((.*)\)$/, "mis de côté ($1)"],
  [/^discarded \((.*)\)$/, "écarté ($1)"],
  [/^expired while it was parked$/, "expiré pendant qu'il était mis de côté"],
  [/^(\d+) (\S+) in (\S+)$/, "$1 $2 dans $3"],
  // What limits a search.
  [
    /^no router runs: .*$/,
    "aucun routeur ne tourne : les messages confirmés attendent, et n'ont pas d'événement d'ici là",
  ],
  [
    /^(.*): confirmed messages may wait in the hub, without an event$/,
    "$1 : des messages confirmés peuvent attendre dans le hub, sans événement",
  ],
  [/^no router is seen to work$/, "aucun routeur n'est vu fonctionner"],
  [/^the broker is down$/, "le broker est arrêté"],
  [/^the broker has an alarm$/, "le broker est en alarme"],
  [/^the hub is at fault$/, "le hub est en défaut"],
  [
    /^messages with this id that the filters hide: (\d+)$/,
    "messages de cet identifiant que les filtres masquent : $1",
  ],
  [
    /^without `hubex watch`, only ids are found, and no clients$/,
    "sans `hubex watch`, on ne trouve que des identifiants, et pas de clients",
  ],
  [/^this machine only: (.*)$/, "cette machine seulement : $1"],
  [
    /^some of these events are in its log, .*$/,
    "certains de ces événements sont dans son journal, et pas dans `hubex watch`",
  ],
  [
    /^no message has this whole id; .*$/,
    "aucun message n'a cet identifiant entier ; pour la fin de celui d'un dossier, donnez aussi " +
      "son émetteur",
  ],
  [/^searched (.*) from (\S+ \S+Z) to (\S+ \S+Z)$/, "recherche dans $1 du $2 au $3"],
  [/^it has nothing older$/, "rien de plus ancien n'y est gardé"],
  [/^positions are kept for a day$/, "les positions sont gardées un jour"],
  [
    /^(.*) has nothing of that period, only from (.*) to (.*)$/,
    "$1 n'a rien de cette période, seulement du $2 au $3",
  ],
  [
    /^`hubex watch` may lack events of (\S+) from (.*) to (.*)$/,
    "des événements de $1 peuvent manquer à `hubex watch` du $2 au $3",
  ],
  [
    /^`hubex watch` may lack events from (.*) to (.*)$/,
    "des événements peuvent manquer à `hubex watch` du $1 au $2",
  ],
  [
    /^there are more events than one answer holds: .*$/,
    "il y a trop d'événements pour une réponse : les plus anciens manquent",
  ],
  [
    /^an answer may be in another machine's log$/,
    "une réponse peut être dans le journal d'une autre machine",
  ],
  [
    /^an answer may be among the events that are missing$/,
    "une réponse peut être parmi les événements qui manquent",
  ],
  [
    /^`hubex watch` runs, but is not up to date: .*$/,
    "`hubex watch` n'est pas à jour : les derniers événements peuvent manquer",
  ],
  [/^`hubex watch` does not answer at (\S+).*$/, "`hubex watch` ne répond pas à $1"],
  [
    /^another `hubex watch` took over at (\S+) during the search: search again$/,
    "un autre `hubex watch` a pris le relais à $1 pendant la recherche : relancez-la",
  ],
  [
    /^the search has stopped early: for older messages, let it end at (.*)$/,
    "la recherche s'est arrêtée : pour les messages plus anciens, faites-la finir le $1",
  ],
  [/^(.*) is damaged: not all of it can be read$/, "$1 est abîmé : tout n'a pas pu être lu"],
];

export const said = (sentence = "") =>
  language() === "en" ? sentence : inFrench(sentence, FRENCH);
