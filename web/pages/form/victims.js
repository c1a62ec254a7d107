// The changes that the victims' cards make to a message. No DOM.
// A victim's notes follow its id, and go with it.

import { VICTIM } from "../usual.js";
import { fresh, isObject, saysMore, wayTo, write, writeAlong } from "./values.js";

/** The `patients` and `notes` of one drawing. A `change` is [way, written, codes]. */
export class Victims {
  #model;
  #value;
  #author;
  #link; // the name of the field by which a note names its patient

  /** Returns whether the model has cards, and the message the shape that they need. */
  static fit({ model, value: { patient = [], medicalNote = [] } }) {
    const isList = (list) => Array.isArray(list) && list.every(isObject);
    const hasCards = VICTIM[model.name] && wayTo(model, {}, "medicalNote[0].freetext");
    return Boolean(hasCards) && isList(patient) && isList(medicalNote);
  }

  constructor({ model, value, author }) {
    this.#model = model;
    this.#value = value;
    this.#author = author;
    this.#link = wayTo(model, {}, "patient[0].idPat") ? "idPat" : "patientId";
    this.patients = value.patient ?? [];
    this.notes = value.medicalNote ?? [];
  }

  noteIndicesOf(victimIndex) {
    const patient = this.patients[victimIndex];
    return [...this.notes.keys()].filter((index) => this.#isAbout(this.notes[index], patient));
  }

  otherNoteIndices() {
    const hasPatient = (note) => this.patients.some((patient) => this.#isAbout(note, patient));
    return [...this.notes.keys()].filter((index) => !hasPatient(this.notes[index]));
  }

  addVictim() {
    return this.#append("patient", this.#blank("patient"));
  }

  /** Adds a note about a victim, or without an index about the case. */
  addNote(victimIndex) {
    const note = this.#blank("medicalNote");
    if (victimIndex !== undefined) {
      const patient = this.patients[victimIndex] ?? this.addVictim();
      write(note, this.#itemNode("medicalNote"), this.#link, patient[this.#link]);
    }
    return this.#append("medicalNote", note);
  }

  removeVictim(index) {
    const otherNotes = this.notes.filter((note) => !this.#isAbout(note, this.patients[index]));
    this.#store("medicalNote", otherNotes);
    this.#store("patient", this.patients.toSpliced(index, 1));
  }

  writePatient(index, change) {
    const link = this.#link;
    const patient = this.patients[index] ?? this.addVictim();
    const notes = this.#notesOf(patient);
    const isEmptied = this.#writeIn(patient, change);
    if (notes.length && patient[link] === undefined) {
      write(patient, this.#itemNode("patient"), link, this.#blank("patient")[link]);
    }
    for (const note of notes) {
      note[link] = patient[link];
    }
    if (isEmptied) {
      this.#dropEmptyCard();
    }
  }

  writeNote(index, victimIndex, change) {
    const note = this.notes[index] ?? this.addNote(victimIndex);
    const isEmptied = this.#writeIn(note, change);
    if (!isEmptied || saysMore(note, { ...this.#blank("medicalNote"), [this.#link]: "" })) {
      return;
    }
    const otherNotes = this.#value.medicalNote.filter((other) => other !== note);
    this.#store("medicalNote", otherNotes);
    if (victimIndex !== undefined) {
      this.#dropEmptyCard();
    }
  }

  /** Changes a field of a list's item, and returns whether that has emptied the field. */
  #writeIn(item, [way, written, codes]) {
    const [itemStep, ...rest] = way.slice(2); // after the use case and the list
    writeAlong(this.#model, [{ ...itemStep, given: item }, ...rest], written, codes, this.#author);
    return written === undefined;
  }

  /** The first card is always drawn, so an empty one must leave nothing in the message. */
  #dropEmptyCard() {
    if (this.#value.patient?.length !== 1) {
      return;
    }
    const [only] = this.#value.patient;
    if (!saysMore(only, this.#blank("patient")) && !this.#notesOf(only).length) {
      this.#store("patient", []);
    }
  }

  #isAbout(note, patient) {
    return note[this.#link] !== undefined && note[this.#link] === patient?.[this.#link];
  }

  #notesOf(patient) {
    return (this.#value.medicalNote ?? []).filter((note) => this.#isAbout(note, patient));
  }

  #itemNode(list) {
    const { resolve, schema } = this.#model;
    return resolve(resolve(schema.properties[list]).items);
  }

  #blank(list) {
    return fresh(this.#model, this.#itemNode(list), list, this.#author);
  }

  #append(list, item) {
    this.#store(list, [...(this.#value[list] ?? []), item]);
    return item;
  }

  #store(list, items) {
    write(this.#value, this.#model.schema, list, items.length ? items : undefined);
  }
}
