// A card for each victim with the notes about that victim, then the notes about none of them.

import { html } from "/vendor/lit-html.js";
import { plainButton } from "../parts.js";
import { text } from "../texts.js";
import { NOTE, VICTIM } from "../usual.js";
import { forget, idOf, usualField } from "./field.js";
import { wayTo } from "./values.js";
import { Victims } from "./victims.js";

export function victimCards(context) {
  if (!Victims.fit(context)) {
    return "";
  }
  const victims = new Victims(context);
  const { patients } = victims;
  const indices = patients.length ? [...patients.keys()] : [0];
  return html`
    <h2>${text("victims")}</h2>
    ${indices.map((index) => card(context, victims, index))}
    <div class="row">
      ${patients.length ? addVictimButton(context, victims) : ""}
      ${changeButton(context, "addCaseNote", () => victims.addNote())}
    </div>
    ${otherNotes(context, victims)}
  `;
}

function card(context, victims, index) {
  const ownNotes = victims.noteIndicesOf(index);
  const shownNotes = ownNotes.length ? ownNotes : [victims.notes.length];
  const write = (...change) => victims.writePatient(index, change);
  const removal = context.isUpdate ? "leaveVictimOut" : "removeVictim";
  function remove() {
    forget(context, `${context.path}.patient`);
    forget(context, `${context.path}.medicalNote`);
    victims.removeVictim(index);
  }
  return html`<fieldset class="usual victim">
    <legend>${text("victim")} ${index + 1}</legend>
    ${itemFields(context, `patient[${index}]`, VICTIM[context.model.name], { write })}
    ${shownNotes.map((note) => noteFields(context, victims, note, index))}
    <div class="row">
      ${ownNotes.length ? changeButton(context, "addNote", () => victims.addNote(index)) : ""}
      ${victims.patients[index] ? changeButton(context, removal, remove) : ""}
    </div>
  </fieldset>`;
}

function otherNotes(context, victims) {
  const indices = victims.otherNoteIndices();
  if (!indices.length) {
    return "";
  }
  return html`
    <h2>${text("otherNotes")}</h2>
    <div class="usual">${indices.map((index) => noteFields(context, victims, index))}</div>
  `;
}

function noteFields(context, victims, index, victimIndex) {
  const write = (...change) => victims.writeNote(index, victimIndex, change);
  // Each card may offer the same new note, so its path cannot be its id.
  const isOffer = index === victims.notes.length;
  const offerPrefix = isOffer ? `${context.path}.patient[${victimIndex}].note` : undefined;
  return itemFields(context, `medicalNote[${index}]`, NOTE, { write, offerPrefix });
}

function itemFields(context, item, fields, { write, offerPrefix }) {
  const isPossible = ([path]) => wayTo(context.model, context.value, `${item}.${path}`);
  return fields.filter(isPossible).map(([path, ...label]) => {
    const offerId = offerPrefix && idOf(`${offerPrefix}.${path}`);
    return usualField(context, [`${item}.${path}`, ...label], { write, offerId });
  });
}

const changeButton = (context, label, change) =>
  plainButton(text(label), () => {
    change();
    context.changed(true);
  });

function addVictimButton(context, victims) {
  function add({ target }) {
    victims.addVictim();
    context.changed(true);
    context.changed(false); // at once, so that the new card can take the focus
    const cards = target.parentElement.parentElement.querySelectorAll(".victim");
    [...cards].at(-1).querySelector("input").focus();
  }
  return html`<button @click=${add}>${text("addVictim")}</button>`;
}
