// The form's other fields, in the model's own groups and lists.
//
// Each view takes a place in the message: the value `given`, the schema's `node`, and the path
// `at`. A usual field is drawn a second time only `inFold`: in a closed group, which shows all of
// itself once it is opened.

import { html } from "/vendor/lit-html.js";
import { plainButton } from "../parts.js";
import { text } from "../texts.js";
import { faultsAt, fieldRow, forget, guideOf, hintsAt, titleOf } from "./field.js";
import { fresh, isObject, isWithin, relabel, write } from "./values.js";

export function group(context, place) {
  const { given, node, at, inFold } = place;
  const properties = node.properties ?? {};
  const belongsHere = (name) => inFold || !context.usualPaths.includes(`${at}.${name}`);
  const isShown = (name) =>
    name in given || node.required?.includes(name) || context.memory.added.has(`${at}.${name}`);

  const names = Object.keys(properties).filter(belongsHere);
  const strange = Object.keys(given).filter((name) => !(name in properties));
  const addable = names.filter((name) => !isShown(name));
  return html`
    ${[...names.filter(isShown), ...strange].map((name) => member(context, place, name))}
    ${addable.length ? fieldAdder(context, place, addable) : ""}
  `;
}

function fieldAdder(context, { given, node, at }, names) {
  const { model, memory, author } = context;
  function add({ target }) {
    const name = target.value;
    if (!name) {
      return;
    }
    memory.added.add(`${at}.${name}`);
    write(given, node, name, fresh(model, model.resolve(node.properties[name]), name, author));
    context.changed(true);
    target.value = "";
  }
  const option = (name) =>
    html`<option value=${name}>${titleOf(context, node.properties[name], name)}</option>`;
  return html`<select class="more" aria-label=${text("add")} @change=${add}>
    <option value="">${text("add")}…</option>
    ${names.map(option)}
  </select>`;
}

/** Returns the place of a group's field, with its label and the function that replaces it. */
function fieldOf(context, owner, name) {
  const declared = owner.node.properties?.[name] ?? {};
  return {
    owner,
    name,
    given: owner.given[name],
    node: context.model.resolve(declared),
    at: `${owner.at}.${name}`,
    words: titleOf(context, declared, name),
    isRequired: Boolean(owner.node.required?.includes(name)),
    put(value) {
      write(owner.given, owner.node, name, value);
      context.changed(true);
    },
  };
}

/** Draws a group's field, folded if some of it is among the usual fields. */
function member(context, owner, name) {
  const field = fieldOf(context, owner, name);
  const isList = Array.isArray(field.given);
  const isFrame = field.isRequired && !isList;
  const hasUsualField = context.usualPaths.some((each) => isWithin(each, field.at));
  const folds = !owner.inFold && !isFrame && hasUsualField;

  const drawn = viewFor(field)(context, { ...field, inFold: owner.inFold || folds });
  if (!folds || context.memory.added.has(field.at)) {
    return drawn;
  }
  return html`<details>
    <summary>${field.words}${isList ? ` (${field.given.length})` : ""}</summary>
    ${drawn}
  </details>`;
}

/** The message's own shape decides, and the model's only for a field that is absent. */
function viewFor({ given, node }) {
  if (given === undefined) {
    return { array: listField, object: groupField }[node.type] ?? valueField;
  }
  if (Array.isArray(given)) {
    return listField;
  }
  return isObject(given) ? groupField : valueField;
}

function valueField(context, field) {
  const { owner, name, at } = field;
  function set(value) {
    context.memory.added.add(at); // an emptied field stays in sight
    relabel(owner.given, owner.node, value, name === "code" && guideOf(context, at).codes);
    field.put(value);
  }
  const remove = removeButton(context, field);
  return fieldRow(context, { ...field, set, remove, hint: hintsAt(context, at) });
}

function groupField(context, field) {
  const add = () => field.put(fresh(context.model, field.node, field.name, context.author));
  const content = field.given ? group(context, field) : plainButton(text("add"), add);
  return fieldset(context, field, content);
}

function listField(context, field) {
  const { model, author } = context;
  const items = field.given ?? [];
  const node = field.node.items ? model.resolve(field.node.items) : field.node;
  const add = () => field.put([...items, fresh(model, node, field.name, author) ?? ""]);
  const drawn = items.map((_, index) => listItem(context, field, node, index));
  return fieldset(context, field, html`${drawn} ${plainButton(text("add"), add)}`);
}

function listItem(context, list, node, index) {
  const items = list.given;
  const place = { given: items[index], node, at: `${list.at}[${index}]`, inFold: list.inFold };
  function set(value) {
    items[index] = value ?? "";
    context.changed(true);
  }
  function remove() {
    forget(context, list.at);
    list.put(items.length > 1 ? items.toSpliced(index, 1) : undefined);
  }
  const drawn = isObject(place.given)
    ? html`<fieldset>${group(context, place)}</fieldset>`
    : fieldRow(context, { ...place, words: `${list.words} ${index + 1}`, set });
  return html`${drawn} ${plainButton(`${text("remove")} ${index + 1}`, remove)}`;
}

const fieldset = (context, field, content) =>
  html`<fieldset>
    <legend>
      <span class=${field.isRequired ? "needed" : ""}>${field.words}</span>
      ${removeButton(context, field)}
    </legend>
    ${hintsAt(context, field.at)} ${content} ${faultsAt(context, field.at)}
  </fieldset>`;

function removeButton(context, { given, at, words, isRequired, put }) {
  if (isRequired && (given === undefined || given instanceof Object)) {
    return "";
  }
  function remove() {
    forget(context, at);
    if (isRequired) {
      context.memory.left.add(at);
    }
    put(undefined);
  }
  return html`<button class="plain" aria-label="${text("remove")} ${words}" @click=${remove}>
    ✕
  </button>`;
}
