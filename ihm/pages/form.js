// A form for any use case of a pack, from its JSON Schema. It shows what is filled or required; the rest can be added.
// The message is the truth: each control shows what the message has, and a field that nobody filled is not in it.

import { html, nothing } from "/vendor/lit-html.js";
import { control, now } from "./controls.js";
import { label } from "./model.js";
import { text, told } from "./texts.js";

/** What a form remembers between two drawings: empty fields that were added, fields that were left, a code's search. */
export const newMemory = () => ({ added: new Set(), left: new Set(), search: null });

/**
 * `value` is the object of the use case, changed in place; `changed(true)` is called after each change, `changed(false)`
 * to draw again. `faults` are those of the whole message, `path` is where `value` stands in it. `model` is that of
 * `guided`, and `author` the client that writes. Call `synchronise` after each rendering.
 */
export function form(value, model, { path, faults, changed, memory, author }) {
  const guide = (at) => model.guide.get(at.slice(path.length + 1).replace(/\[\d+\]/g, "")) ?? {};

  function object(given, node, at) {
    const properties = node.properties ?? {}, required = new Set(node.required ?? []);
    const shown = Object.keys(properties).filter((name) => name in given || required.has(name) || memory.added.has(`${at}.${name}`));
    const strange = Object.keys(given).filter((name) => !(name in properties));
    const others = Object.keys(properties).filter((name) => !shown.includes(name));
    return html`${[...shown, ...strange].map((name) => field(given, node, name, required.has(name), `${at}.${name}`))}
      ${others.length ? html`<select class="more" aria-label=${text("add")} @change=${(event) => { add(given, node, event.target.value, at); event.target.value = ""; }}>
          <option value="">${text("add")}…</option>
          ${others.map((name) => html`<option value=${name}>${title(properties[name], name)}</option>`)}</select>` : ""}`;
  }

  function field(owner, ownerNode, name, isRequired, at) {
    const raw = ownerNode.properties?.[name] ?? {}, node = model.resolve(raw), inside = node.items ? model.resolve(node.items) : node;
    const given = owner[name], words = title(raw, name), put = (inner) => { write(owner, ownerNode, name, inner); changed(true); };
    const remove = isRequired && (given === undefined || isObject(given) || Array.isArray(given)) ? "" : html`<button class="plain" aria-label=${`${text("remove")} ${words}`} @click=${() => { forget(at); if (isRequired) memory.left.add(at); put(undefined); }}>✕</button>`;
    const legend = html`<legend><span class=${isRequired ? "needed" : ""}>${words}</span> ${remove}</legend>${note(at)}`;
    if (Array.isArray(given) || (node.type === "array" && given === undefined)) {
      const items = given ?? [];
      const item = (each, index) => (isObject(each) ? html`<fieldset>${object(each, inside, `${at}[${index}]`)}</fieldset>`
        : one(each, inside, `${words} ${index + 1}`, `${at}[${index}]`, (inner) => { items[index] = inner ?? ""; changed(true); }));
      return html`<fieldset>${legend}
          ${items.map((each, index) => html`${item(each, index)}
            <button class="plain" @click=${() => { forget(at); put(items.length > 1 ? items.filter((_, other) => other !== index) : undefined); }}>${text("remove")} ${index + 1}</button>`)}
          <button class="plain" @click=${() => put([...items, fresh(model, inside, name, author) ?? ""])}>${text("add")}</button>${wrong(at)}
        </fieldset>`;
    }
    if (isObject(given) || (node.type === "object" && given === undefined)) {
      return html`<fieldset>${legend}
          ${given ? object(given, node, at) : html`<button class="plain" @click=${() => put(fresh(model, node, name, author))}>${text("add")}</button>`}${wrong(at)}
        </fieldset>`;
    }
    const set = (inner) => {
      memory.added.add(at); // an emptied field stays in sight
      // A label beside a code is that of the code.
      const found = name === "code" && ownerNode.properties?.label && guide(at).codes?.find(([code]) => code === inner);
      if (found) write(owner, ownerNode, "label", found[1]);
      put(inner);
    };
    return one(given, node, words, at, set, isRequired, remove, note(at));
  }

  function one(given, node, words, at, set, isRequired = false, remove = "", hint = "") {
    const id = idOf(at), isWrong = faults.errors.some((fault) => fault.path === at);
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
      for (const each of paths) if (each === at || each.startsWith(`${at}.`) || each.startsWith(`${at}[`)) paths.delete(each);
    }
  }

  const title = (raw, name) => label(model.resolve(raw), name, model.resolve);
  const note = (at) => [guide(at).note, guide(at).limits].filter(Boolean).map((each) => html`<p class="hint">${told(each)}</p>`);
  const wrong = (at) => [...faults.errors.map((fault) => [fault, "fault"]), ...faults.warnings.map((fault) => [fault, "fault warn"])]
    .filter(([fault]) => fault.path === at).map(([fault, kind]) => html`<span class=${kind}>${fault.rule === "required" ? text("toFill") : fault.message}</span>`);

  return object(value, model.schema, path);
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
  if (name === `${group}Id`) return `${author}.${group}.${unique}`; // patient, medicalNote, resource, request
  if (name === "locID" || (name === "id" && group.endsWith("Alert"))) return unique;
  return { caseId: `${author}.EX${unique}`, owner: author, organization: author, country: "FR", referenceVersion: "1.3" }[name];
}
