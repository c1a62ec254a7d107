// Reading and changing a use case by its model. No DOM.

import { REPEATED } from "../usual.js";
import { dateTime } from "./dates.js";

export const isIndex = (name) => /^\d+$/.test(name);
export const isWithin = (path, group) =>
  path === group || path.startsWith(`${group}.`) || path.startsWith(`${group}[`);

/**
 * Returns the steps from a use case down to a field; null if the model lacks it, or the message has
 * another shape.
 */
export function wayTo(model, value, path) {
  const way = [{ name: model.root, node: model.schema, given: value, isRequired: true }];
  for (const name of path.match(/\w+/g)) {
    const { node, given } = way.at(-1);
    const isItem = isIndex(name);
    const inner = isItem ? node.items : node.properties?.[name];
    const hasShape = isItem ? Array.isArray(given) : isObject(given);
    if (!inner || (given !== undefined && !hasShape)) {
      return null;
    }
    way.push({
      name,
      node: model.resolve(inner),
      given: given?.[name],
      isRequired: isItem || Boolean(node.required?.includes(name)),
    });
  }
  return ["array", "object"].includes(way.at(-1).node.type) ? null : way;
}

/**
 * Sets the field at the end of a way. Makes the groups that it needs, and takes out those that then
 * say nothing.
 */
export function writeAlong(model, [group, step, ...rest], written, codes, author) {
  const { given: owner, node } = group;
  const isItem = Array.isArray(owner);
  let value = written;
  if (rest.length) {
    const made = fresh(model, step.node, isItem ? group.name : step.name, author);
    value = owner[step.name] ?? made;
    writeAlong(model, [{ ...step, given: value }, ...rest], written, codes, author);
    if (written === undefined && !step.isRequired && !saysMore(value, made)) {
      value = undefined;
    }
  } else if (written !== owner[step.name]) {
    relabel(owner, node, written, step.name === "code" && codes);
    for (const name of REPEATED[step.name] ?? []) {
      delete owner[name];
    }
  }
  write(owner, node, step.name, isItem ? (value ?? "") : value);
}

/**
 * Returns whether a value has a part that the form does not fill by itself, as it has those of
 * `made`.
 */
export function saysMore(value, made) {
  if (made === undefined) {
    return true;
  }
  return (
    value instanceof Object && Object.keys(value).some((name) => saysMore(value[name], made[name]))
  );
}

/**
 * Gives the label beside a code that of the new code. The old code's label never stays beside
 * another.
 */
export function relabel(owner, node, code, codes) {
  if (!codes || !node.properties?.label || code === owner.code) {
    return;
  }
  write(owner, node, "label", codes.find(([each]) => each === code)?.[1]);
}

export const isObject = (value) =>
  value !== null && typeof value === "object" && !Array.isArray(value);

/**
 * Sets a field, or takes it out for `undefined`. A new one takes its place in the order of the
 * model.
 */
export function write(owner, node, name, value) {
  if (value === undefined) {
    delete owner[name];
    return;
  }
  const order = Object.keys(node.properties ?? {});
  const isNew = !(name in owner);
  owner[name] = value;
  if (!isNew) {
    return;
  }
  for (const later of order.slice(order.indexOf(name) + 1).filter((each) => each in owner)) {
    const moved = owner[later];
    delete owner[later];
    owner[later] = moved;
  }
}

/**
 * A new value with its required parts open, and its own ids and times. `undefined` for what a
 * person must say.
 */
export function fresh(model, node, name, author) {
  if (node.type === "array") {
    return [fresh(model, model.resolve(node.items), name, author) ?? ""];
  }
  if (node.type === "object") {
    const parts = (node.required ?? []).map((inner) => [
      inner,
      known(name, inner, author) ??
        fresh(model, model.resolve(node.properties[inner]), inner, author),
    ]);
    return Object.fromEntries(parts.filter(([, value]) => value !== undefined));
  }
  if (node.enum?.length === 1) {
    return node.enum[0];
  }
  return node.format === "date-time" ? dateTime(new Date()) : undefined;
}

/**
 * The value of a required field that needs no question. An id that refers to another message is not
 * made up.
 */
function known(group, name, author) {
  const unique = Array.from(crypto.getRandomValues(new Uint8Array(4)), (byte) =>
    byte.toString(16).padStart(2, "0"),
  ).join("");
  if (group === "callerContact") {
    return { channel: "PERSONNE", type: "TEL" }[name];
  }
  if (group === "mobilizedResource") {
    return known("resource", name, author);
  }
  if (group === "operator") {
    return { role: "MEDECIN" }[name];
  }
  if ([`${group}Id`, "idPat", "idObs"].includes(name)) {
    return `${author}.${group}.${unique}`;
  } // patient, medicalNote, resource, request
  if (name === "locID" || (name === "id" && group.endsWith("Alert"))) {
    return unique;
  }
  return {
    caseId: `${author}.EX${unique}`,
    owner: author,
    organization: author,
    country: "FR",
    referenceVersion: "1.3",
  }[name];
}
