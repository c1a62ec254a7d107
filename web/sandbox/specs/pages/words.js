// The sentences of these pages, French first. Labels of fields and codes come from the models.

import { html } from "./vendor/lit-html.js";
import { language, text } from "./pages/texts.js";

const WORDS = {
  pack: ["Version des modèles", "Version of the models"],
  search: ["Champ ou code ( / )", "Field or code ( / )"],
  nothing: ["Rien ne correspond.", "Nothing matches."],
  more: ["de plus", "more"],
  allCodes: ["Tous ces codes", "All these codes"],
  allModels: ["tous", "all"],
  shared: ["15–18 : entre forces", "15–18: between forces"],
  health: ["15–15 : entre acteurs de santé", "15–15: between health actors"],
  around: ["Autour de chaque message", "Around each message"],
  since: ["depuis", "since"],
  chooseModel: ["Modèles", "Models"],
  intro: [
    "Ce que le hub vérifie, champ par champ. Ces pages viennent des modèles qu'il utilise.",
    "What the hub checks, field by field. These pages come from the models that it uses.",
  ],
  required: ["obligatoires seulement", "required only"],
  marked: ["différences avec", "differences with"],
  none: ["aucune", "none"],
  download: ["Télécharger", "Download"],
  schema: ["JSON Schema", "JSON Schema"],
  xsd: ["XSD", "XSD"],
  table: ["Champs (CSV)", "Fields (CSV)"],
  codesTable: ["Codes (CSV)", "Codes (CSV)"],
  sampleJson: ["Exemple JSON", "JSON sample"],
  sampleXml: ["Exemple XML", "XML sample"],
  allSchema: ["Messages entiers : JSON Schema", "Whole messages: JSON Schema"],
  allXsd: ["Messages entiers : XSD (ZIP)", "Whole messages: XSD (ZIP)"],
  chooseField: ["Choisissez un champ.", "Choose a field."],
  open: ["Ouvrir", "Open"],
  openAll: ["tout ouvrir", "open all"],
  closeAll: ["tout fermer", "close all"],
  close: ["Fermer", "Close"],
  text: ["texte", "text"],
  date: ["date et heure", "date and time"],
  day: ["date", "date"],
  number: ["nombre", "number"],
  integer: ["nombre entier", "whole number"],
  boolean: ["oui ou non", "yes or no"],
  group: ["groupe", "group"],
  list: ["répété", "repeated"],
  listOf: ["liste de", "list of"],
  free: ["contenu libre", "free content"],
  times: ["Présence", "Occurs"],
  once: ["obligatoire", "required"],
  maybe: ["facultatif", "optional"],
  atLeast: ["obligatoire, répétable", "required, repeatable"],
  many: ["facultatif, répétable", "optional, repeatable"],
  type: ["Type", "Type"],
  form: ["Forme", "Form"],
  such: ["comme", "such as"],
  namespace: ["espace de noms", "namespace"],
  changes: ["Depuis", "Since"],
  example: ["Dans un exemple", "In an example"],
  closed: ["Un code hors de la liste est refusé.", "A code outside the list is refused."],
  opened: [
    "Un code hors de la liste passe, avec un avertissement.",
    "A code outside the list passes, with a warning.",
  ],
  findCode: ["Chercher un code", "Search a code"],
  differs: ["diffère de", "differs from"],
  code: ["Code", "Code"],
  label: ["Libellé", "Label"],
  usedBy: ["Champs qui l'utilisent", "Fields that use it"],
  elsewhere: ["Dans les autres versions", "In the other versions"],
  same: ["les mêmes codes", "the same codes"],
  notThere: ["n'a pas cette liste", "does not have this list"],
  from: ["De", "From"],
  to: ["à", "to"],
  field: ["Champ", "Field"],
  model: ["Modèle", "Model"],
  both: ["incompatible pour les émetteurs et les destinataires", "breaks senders and recipients"],
  senders: ["incompatible pour les émetteurs", "breaks senders"],
  recipients: ["incompatible pour les destinataires", "breaks recipients"],
  nobody: ["compatible pour tous", "breaks nobody"],
  sendersWhat: [
    "un message accepté avant est refusé après.",
    "a message that was taken is refused.",
  ],
  recipientsWhat: [
    "un message refusé avant est accepté après.",
    "a message that was refused is taken.",
  ],
  equal: ["Rien ne change.", "Nothing differs."],
  choosePacks: [
    "Que change une version des modèles, et pour qui ?",
    "What does a version of the models change, and for whom?",
  ],
  client: ["Votre identifiant de client", "Your client id"],
  naming: ["Noms des files", "Names of queues"],
  vhost: ["vhost", "vhost"],
  names: ["Vos noms", "Your names"],
  publishKey: ["clé pour publier", "key to publish with"],
  queue: ["file à lire", "queue to read"],
  message: ["messages", "messages"],
  ack: ["acquittements", "acknowledgements"],
  info: ["erreurs", "errors"],
  errorCodes: ["Codes d'erreur", "Error codes"],
  cause: ["Cause", "Cause"],
  remedy: ["Que faire", "What to do"],
  programs: ["Un client entier", "A whole client"],
  copy: ["Copier", "Copy"],
  copied: ["Copié", "Copied"],
  onlyIn: ["n'existe que dans :", "exists only in:"],
  missing: ["Rien à cette adresse.", "Nothing at this address."],
  near: ["Proches :", "Nearest:"],
  unused: [
    "Aucun vhost de ce hub n'utilise ces modèles.",
    "No vhost of this hub uses these models.",
  ],
  silent: [
    "Un fichier manque, ou le serveur ne répond pas.",
    "A file is missing, or the server does not answer.",
  ],
  back: ["← Modèles", "← Models"],
  page: ["modèles", "models"],
};

export const say = (name) => WORDS[name]?.[language() === "en" ? 1 : 0] ?? text(name);
/** The label of a field or model. */
export const label = (both) => both[language()];

/** A code's label behind those of its parents. */
export const lineage = ([, text, ...parents]) => [...parents, text].join(" › ");

/** A long name, to be broken after its marks. */
export const broken = (name) => name.split(/(?<=[./:])/).map((part) => html`${part}<wbr />`);

/** Returns how often a field occurs, in words. */
export function occurrence(times) {
  const repeated = times.startsWith("0") ? "many" : "atLeast";
  return say({ "1": "once", "0..1": "maybe" }[times] ?? repeated);
}
