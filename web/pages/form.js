// A form for any use case of a pack, from its JSON Schema. The usual fields come first, open. Below them, the model's
// tree shows what else is filled or required; the rest can be added.
// The message is the truth: each control shows what the message has, and a field that nobody filled is not in it.

import { html, nothing } from "/vendor/lit-html.js";
import { control, now } from "./controls.js";
import { label } from "./model.js";
import { text, told } from "./texts.js";
import { NOTE, REPEATED, USUAL, VICTIM } from "./usual.js";

/** What a form remembers between two drawings: empty fields that were added, fields that were left, a code's search. */
export const newMemory = () => ({ added: new Set(), left: new Set(), search: null });

/**
 * `value` is the object of the use case, changed in place; `changed(true)` is called after each change, `changed(false)`
 * to draw again. `faults` are those of the whole message, `path` is where `value` stands in it. `model` is that of
 * `guided`, and `author` the client that writes. Call `synchronise` after each rendering.
 */
export function form(value, model, { path, faults, changed, memory, author }) {
  const guide = (at) => model.guide.get(at.slice(path.length + 1).replace(/\[\d+\]/g, "")) ?? {};
  const sections = (USUAL[model.name] ?? []).map(([heading, ...fields]) => [heading, fields.filter(([at]) => wayTo(model, value, at))]);
  const usual = sections.flatMap(([, fields]) => fields.map(([at]) => `${path}.${at}`));

  /** `change(way, written, codes)` writes the field. `id` replaces the one that the field's path gives. */
  function usualField([inner, fr, en], change = (way, written, codes) => writeAlong(model, way, written, codes, author), id) {
    const at = `${path}.${inner}`, way = wayTo(model, value, inner), { node, given } = way.at(-1);
    const named = way.findLast(({ name }) => !isIndex(name)), words = fr ? told({ fr, en }) : title(named.node, named.name);
    const set = (written) => { change(way, written, guide(at).codes); changed(true); };
    return one(given, node, words, at, set, { isRequired: way.every((step) => step.isRequired), id: id ?? idOf(at) });
  }

  /** Draws a card for each victim with the notes about that victim, then the notes that are about none of them. */
  function victimCards() {
    const { patients, notes, link } = victims(model, value), edit = victimEditor(model, value, author);
    const button = (words, act) => html`<button class="plain" @click=${() => { act(); changed(true); }}>${text(words)}</button>`;
    const fieldsAt = (item, fields, change, idPrefix) => fields.filter(([inner]) => wayTo(model, value, `${item}.${inner}`)).map(([inner, ...words]) => {
      if (!idPrefix) usual.push(`${path}.${item}.${inner}`);
      return usualField([`${item}.${inner}`, ...words], change, idPrefix && idOf(`${idPrefix}.${inner}`));
    });
    const notesWhere = (isWanted) => [...notes.keys()].filter((index) => isWanted(notes[index][link]));
    const noteFields = (index, victim) => fieldsAt(`medicalNote[${index}]`, NOTE, edit.writeNote(index, victim),
      index === notes.length ? `${path}.patient[${victim}].note` : undefined); // each card may offer the same new note
    function card(patient, index) {
      const own = notesWhere((id) => id !== undefined && id === patient?.[link]);
      const remove = () => { forget(`${path}.patient`); forget(`${path}.medicalNote`); edit.removeVictim(index); };
      return html`<fieldset class="usual victim"><legend>${text("victim")} ${index + 1}</legend>
        ${fieldsAt(`patient[${index}]`, VICTIM[model.name], edit.writePatient(index))}
        ${(own.length ? own : [notes.length]).map((note) => noteFields(note, index))}
        <div class="row">${own.length ? button("addNote", () => edit.addNote(index)) : ""}${patient ? button("removeVictim", remove) : ""}</div></fieldset>`;
    }
    function addVictim({ target }) {
      edit.addVictim();
      changed(true);
      changed(false); // at once, so that the new card can take the focus
      [...target.parentElement.parentElement.querySelectorAll(".victim")].at(-1).querySelector("input").focus();
    }
    const others = notesWhere((id) => id === undefined || !patients.some((patient) => patient[link] === id));
    return html`<h2>${text("victims")}</h2>${(patients.length ? patients : [undefined]).map(card)}
      <div class="row">${patients.length ? html`<button @click=${addVictim}>${text("addVictim")}</button>` : ""}${button("addCaseNote", () => edit.addNote())}</div>
      ${others.length ? html`<h2>${text("otherNotes")}</h2><div class="usual">${others.map((note) => noteFields(note))}</div>` : ""}`;
  }

  /** A usual field is drawn a second time only `inFold`: a closed group, which shows all of itself once it is opened. */
  function object(given, node, at, inFold = false) {
    const properties = node.properties ?? {}, required = new Set(node.required ?? []);
    const names = Object.keys(properties).filter((name) => inFold || !usual.includes(`${at}.${name}`));
    const shown = names.filter((name) => name in given || required.has(name) || memory.added.has(`${at}.${name}`));
    const strange = Object.keys(given).filter((name) => !(name in properties));
    const others = names.filter((name) => !shown.includes(name));
    function part(name) {
      const here = `${at}.${name}`, isFrame = required.has(name) && !Array.isArray(given[name]);
      const folds = !inFold && !isFrame && usual.some((each) => isWithin(each, here));
      const drawn = field(given, node, name, required.has(name), here, inFold || folds);
      if (!folds || memory.added.has(here)) return drawn;
      const count = Array.isArray(given[name]) ? ` (${given[name].length})` : "";
      return html`<details><summary>${title(properties[name], name)}${count}</summary>${drawn}</details>`;
    }
    return html`${[...shown, ...strange].map(part)}
      ${others.length ? html`<select class="more" aria-label=${text("add")} @change=${(event) => { add(given, node, event.target.value, at); event.target.value = ""; }}>
          <option value="">${text("add")}…</option>
          ${others.map((name) => html`<option value=${name}>${title(properties[name], name)}</option>`)}</select>` : ""}`;
  }

  function field(owner, ownerNode, name, isRequired, at, inFold) {
    const raw = ownerNode.properties?.[name] ?? {}, node = model.resolve(raw), inside = node.items ? model.resolve(node.items) : node;
    const given = owner[name], words = title(raw, name), put = (inner) => { write(owner, ownerNode, name, inner); changed(true); };
    const remove = isRequired && (given === undefined || isObject(given) || Array.isArray(given)) ? "" : html`<button class="plain" aria-label=${`${text("remove")} ${words}`} @click=${() => { forget(at); if (isRequired) memory.left.add(at); put(undefined); }}>✕</button>`;
    const legend = html`<legend><span class=${isRequired ? "needed" : ""}>${words}</span> ${remove}</legend>${note(at)}`;
    if (Array.isArray(given) || (node.type === "array" && given === undefined)) {
      const items = given ?? [];
      const item = (each, index) => (isObject(each) ? html`<fieldset>${object(each, inside, `${at}[${index}]`, inFold)}</fieldset>`
        : one(each, inside, `${words} ${index + 1}`, `${at}[${index}]`, (inner) => { items[index] = inner ?? ""; changed(true); }));
      return html`<fieldset>${legend}
          ${items.map((each, index) => html`${item(each, index)}
            <button class="plain" @click=${() => { forget(at); put(items.length > 1 ? items.filter((_, other) => other !== index) : undefined); }}>${text("remove")} ${index + 1}</button>`)}
          <button class="plain" @click=${() => put([...items, fresh(model, inside, name, author) ?? ""])}>${text("add")}</button>${wrong(at)}
        </fieldset>`;
    }
    if (isObject(given) || (node.type === "object" && given === undefined)) {
      return html`<fieldset>${legend}
          ${given ? object(given, node, at, inFold) : html`<button class="plain" @click=${() => put(fresh(model, node, name, author))}>${text("add")}</button>`}${wrong(at)}
        </fieldset>`;
    }
    const set = (inner) => {
      memory.added.add(at); // an emptied field stays in sight
      relabel(owner, ownerNode, inner, name === "code" && guide(at).codes);
      put(inner);
    };
    return one(given, node, words, at, set, { isRequired, remove, hint: note(at) });
  }

  function one(given, node, words, at, set, { isRequired, remove, hint, id = idOf(usual.includes(at) ? `${at}.again` : at) } = {}) {
    const isWrong = faults.errors.some((fault) => fault.path === at);
    const about = { id, at, words, given, node, guide: guide(at), set, memory, draw: () => changed(false), bad: isWrong || nothing };
    return html`<div class="field" data-path=${at}><label for=${id} class=${isRequired ? "needed" : ""}>${words}</label>${control(about)}${remove || html`<span></span>`}${hint}${wrong(at)}</div>`;
  }

  function add(owner, node, name, at) {
    if (!name) return;
    memory.added.add(`${at}.${name}`);
    write(owner, node, name, fresh(model, model.resolve(node.properties[name]), name, author));
    changed(true);
  }

  /** Forgets a field and all that is in it: other items take the places of a removed one. */
  function forget(at) {
    for (const paths of [memory.added, memory.left]) {
      for (const each of paths) if (isWithin(each, at)) paths.delete(each);
    }
  }

  const title = (raw, name) => label(model.resolve(raw), name, model.resolve);
  const note = (at) => [guide(at).note, guide(at).limits].filter(Boolean).map((each) => html`<p class="hint">${told(each)}</p>`);
  const wrong = (at) => [...faults.errors.map((fault) => [fault, "fault"]), ...faults.warnings.map((fault) => [fault, "fault warn"])]
    .filter(([fault]) => fault.path === at).map(([fault, kind]) => html`<span class=${kind}>${fault.rule === "required" ? text("toFill") : fault.message}</span>`);

  const section = ([[fr, en], fields]) => html`<h2>${told({ fr, en })}</h2><div class="usual">${fields.map((each) => usualField(each))}</div>`;
  return html`${sections.filter(([, fields]) => fields.length).map(section)}${victims(model, value) ? victimCards() : ""}
    ${usual.length ? html`<h2>${text("otherFields")}</h2>` : ""}${object(value, model.schema, path)}`;
}

/** Returns the patients, the notes, and the name of the field that links them; null if the form has no cards for them. */
function victims(model, value) {
  const { patient: patients = [], medicalNote: notes = [] } = value;
  const areLists = [patients, notes].every((list) => Array.isArray(list) && list.every(isObject));
  if (!VICTIM[model.name] || !areLists || !wayTo(model, {}, "medicalNote[0].freetext")) return null;
  return { patients, notes, link: wayTo(model, {}, "patient[0].idPat") ? "idPat" : "patientId" };
}

/** Returns the changes that the victims' cards make to `value`. A victim's notes follow its id, and go with it. */
function victimEditor(model, value, author) {
  const { patients, notes, link } = victims(model, value);
  const nodeOf = (list) => model.resolve(model.resolve(model.schema.properties[list]).items);
  const blank = (list) => fresh(model, nodeOf(list), list, author);
  const store = (list, items) => write(value, model.schema, list, items.length ? items : undefined);
  const notesOf = (patient) => (value.medicalNote ?? []).filter((note) => note[link] !== undefined && note[link] === patient[link]);
  const writeIn = (item, [, , step, ...rest], written, codes) => writeAlong(model, [{ ...step, given: item }, ...rest], written, codes, author);
  function append(list, item) {
    store(list, [...value[list] ?? [], item]);
    return item;
  }
  const addVictim = () => append("patient", blank("patient"));
  function addNote(victim) {
    const note = blank("medicalNote");
    if (victim !== undefined) write(note, nodeOf("medicalNote"), link, (patients[victim] ?? addVictim())[link]);
    return append("medicalNote", note);
  }
  /** The first card is always drawn, so an empty one must leave nothing in the message. */
  function dropEmptyCard() {
    const [only, ...others] = value.patient ?? [];
    if (only && !others.length && !saysMore(only, blank("patient")) && !notesOf(only).length) store("patient", []);
  }
  return {
    addVictim,
    addNote,
    removeVictim(index) {
      const own = notesOf(patients[index]);
      store("medicalNote", notes.filter((note) => !own.includes(note)));
      store("patient", patients.toSpliced(index, 1));
    },
    writePatient: (index) => (way, written, codes) => {
      const patient = patients[index] ?? addVictim(), own = notesOf(patient);
      writeIn(patient, way, written, codes);
      if (own.length && patient[link] === undefined) write(patient, nodeOf("patient"), link, blank("patient")[link]);
      for (const note of own) note[link] = patient[link];
      if (written === undefined) dropEmptyCard();
    },
    writeNote: (index, victim) => (way, written, codes) => {
      const note = notes[index] ?? addNote(victim);
      writeIn(note, way, written, codes);
      if (written !== undefined || saysMore(note, { ...blank("medicalNote"), [link]: "" })) return;
      store("medicalNote", value.medicalNote.filter((other) => other !== note));
      if (victim !== undefined) dropEmptyCard();
    },
  };
}

const isIndex = (name) => /^\d+$/.test(name);
const isWithin = (path, group) => path === group || path.startsWith(`${group}.`) || path.startsWith(`${group}[`);

/** Returns the steps from a use case down to a field; null if the model lacks it, or the message has another shape. */
function wayTo(model, value, path) {
  const way = [{ name: model.root, node: model.schema, given: value, isRequired: true }];
  for (const name of path.match(/\w+/g)) {
    const { node, given } = way.at(-1), isItem = isIndex(name), inner = isItem ? node.items : node.properties?.[name];
    if (!inner || (given !== undefined && !(isItem ? Array.isArray(given) : isObject(given)))) return null;
    way.push({ name, node: model.resolve(inner), given: given?.[name], isRequired: isItem || Boolean(node.required?.includes(name)) });
  }
  return ["array", "object"].includes(way.at(-1).node.type) ? null : way;
}

/** Sets the field at the end of a way. Makes the groups that it needs, and takes out those that then say nothing. */
function writeAlong(model, [group, step, ...rest], written, codes, author) {
  const { given: owner, node } = group, isItem = Array.isArray(owner);
  let value = written;
  if (rest.length) {
    const made = fresh(model, step.node, isItem ? group.name : step.name, author);
    value = owner[step.name] ?? made;
    writeAlong(model, [{ ...step, given: value }, ...rest], written, codes, author);
    if (written === undefined && !step.isRequired && !saysMore(value, made)) value = undefined;
  } else if (written !== owner[step.name]) {
    relabel(owner, node, written, step.name === "code" && codes);
    for (const name of REPEATED[step.name] ?? []) delete owner[name];
  }
  write(owner, node, step.name, isItem ? value ?? "" : value);
}

/** Returns whether a value has a part that the form does not fill by itself, as it has those of `made`. */
function saysMore(value, made) {
  if (made === undefined) return true;
  return value instanceof Object && Object.keys(value).some((name) => saysMore(value[name], made[name]));
}

/** Gives the label beside a code that of the new code. The old code's label never stays beside another. */
function relabel(owner, node, code, codes) {
  if (!codes || !node.properties?.label || code === owner.code) return;
  write(owner, node, "label", codes.find(([each]) => each === code)?.[1]);
}

export const idOf = (path) => path.replace(/[^\w]/g, "_");
export const isObject = (value) => value !== null && typeof value === "object" && !Array.isArray(value);

/** Sets a field, or takes it out for `undefined`. A new one takes its place in the order of the model. */
function write(owner, node, name, value) {
  if (value === undefined) return void delete owner[name];
  const order = Object.keys(node.properties ?? {}), isNew = !(name in owner);
  owner[name] = value;
  for (const later of isNew ? order.slice(order.indexOf(name) + 1).filter((each) => each in owner) : []) {
    const moved = owner[later];
    delete owner[later];
    owner[later] = moved;
  }
}

/** A new value with its required parts open, and its own ids and times. `undefined` for what a person must say. */
export function fresh(model, node, name, author) {
  if (node.type === "array") return [fresh(model, model.resolve(node.items), name, author) ?? ""];
  if (node.type === "object") {
    const parts = (node.required ?? []).map((inner) => [inner, known(name, inner, author) ?? fresh(model, model.resolve(node.properties[inner]), inner, author)]);
    return Object.fromEntries(parts.filter(([, value]) => value !== undefined));
  }
  if (node.enum?.length === 1) return node.enum[0];
  return node.format === "date-time" ? now() : undefined;
}

/** The value of a required field that needs no question. An id that refers to another message is not made up. */
function known(group, name, author) {
  const unique = Array.from(crypto.getRandomValues(new Uint8Array(4)), (byte) => byte.toString(16).padStart(2, "0")).join("");
  if (group === "callerContact") return { channel: "PERSONNE", type: "TEL" }[name];
  if (group === "mobilizedResource") return known("resource", name, author);
  if (group === "operator") return { role: "MEDECIN" }[name];
  if ([`${group}Id`, "idPat", "idObs"].includes(name)) return `${author}.${group}.${unique}`; // patient, medicalNote, resource, request
  if (name === "locID" || (name === "id" && group.endsWith("Alert"))) return unique;
  return { caseId: `${author}.EX${unique}`, owner: author, organization: author, country: "FR", referenceVersion: "1.3" }[name];
}
