// Why the pages' server has no connection to the broker (`clientlib/connect.py`), in the page's
// language.

import { language } from "./texts.js";

const FRENCH = [
  [/^it is connecting$/, "la connexion est en cours"],
  [/^internal error (\(\w+\))$/, "erreur interne $1"],
  [/^no broker answers at (\S+), .*$/, "aucun broker ne répond à $1, ou la connexion est perdue"],
  [/^the broker at (\S+) does not answer$/, "le broker ne répond pas à $1"],
  [/^the connection to (\S+) was lost$/, "la connexion à $1 est perdue"],
  [/^the broker at \S+ refuses the login of (\S+): .*$/, "le broker refuse le compte $1"],
  [/^no TLS with (\S+): .*$/, "TLS échoue avec $1"],
  [/^vhost (\S+) is not on the broker .*$/, "le vhost $1 manque, ou est fermé à ce compte"],
  [/^the broker does not let (\S+) do this in vhost (\S+)$/, "$1 n'a pas ce droit dans $2"],
  [/^an exchange or a queue is missing in vhost (\S+): .*$/, "il manque une file dans $1"],
];
const OTHER = "la connexion au broker échoue (la page en anglais en donne la cause technique)";

export function connectionTrouble(why) {
  if (language() === "en") {
    return why;
  }
  const found = FRENCH.find(([english]) => english.test(why));
  return found ? why.replace(...found) : OTHER;
}
