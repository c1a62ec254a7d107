// The sentences of the form, and of the page that writes a message with it.

import { addTexts } from "../texts.js";

addTexts({
  healthOnly: [
    "Entre deux acteurs de santé, il y en a d'autres.",
    "There are more between two health actors.",
  ],
  emptyOne: ["Page blanche", "Empty message"],
  replaceDraft: [
    "Ce que vous avez écrit sera perdu. Continuer ?",
    "What you have written will be lost. Continue?",
  ],
  messageKind: ["Nature du message", "Kind of message"],
  sending: ["Envoi…", "Sending…"],
  add: ["+ Ajouter", "+ Add"],
  remove: ["Retirer", "Remove"],
  brokenText: ["Le texte n'est pas du JSON : ligne", "The text is no JSON: line"],
  noOne: ["Personne d'autre n'est sur ce vhost.", "Nobody else is on this vhost."],
  such: ["ex.", "e.g."],
  calendar: ["Calendrier", "Calendar"],
  moreCodes: ["de plus : tout afficher", "more: show all"],
  addVictim: ["+ Ajouter une victime", "+ Add a victim"],
  removeVictim: ["Retirer la victime et ses observations", "Remove the victim and their notes"],
  leaveVictimOut: ["Ne rien changer à cette victime", "Leave this victim unchanged"],
  updateRemovesNothing: [
    "Une mise à jour ne retire rien : un champ vidé garde sa valeur dans le dossier.",
    "An update removes nothing: a field that you empty keeps its value in the case.",
  ],
  addNote: ["+ Autre observation", "+ Another note"],
  addCaseNote: ["+ Observation sur le dossier", "+ Note on the case"],
  otherNotes: ["Autres observations", "Other notes"],
  otherFields: ["Autres champs", "Other fields"],
  ageUnits: ["ans mois semaines jours", "years months weeks days"],
  toFill: ["À remplir.", "To be filled in."],
  stillToFill: ["À remplir encore :", "Still to fill in:"],
  wouldBeRefused: ["Le hub le refuserait", "The hub would refuse it"],
  willGet: ["Ce que recevra", "What arrives at"],
  cannotTell: ["la page ne peut pas le dire", "the page cannot tell"],
  withoutEarlierVehicles: [
    "Le hub complète ce message par les véhicules déjà annoncés dans ce dossier, que cet aperçu " +
      "ne connaît pas.",
    "The hub completes this message with the vehicles already announced in this case, which this " +
      "preview does not know.",
  ],
  ifFirst: [
    "Si vous n'en avez annoncé aucun, il répondra :",
    "If you have announced none, it will answer:",
  ],
  idUsedFor: ["Cet identifiant a déjà servi pour", "This id was already used for"],
  newId: ["En prendre un autre", "Take a new one"],
  noCode: ["Rien ne correspond.", "Nothing matches. The codes' labels are in French."],
  withLoss: ["avec des pertes", "with losses"],
  asReceived: ["Le message reçu", "The message as received"],
  possible: ["Chercher par mots", "Search by words"],
});
