// A pack's models, read from its own JSON Schemas: nine keywords, no alternatives, no recursion.

import { get } from "./api.js";
import { language, told } from "./texts.js";

export const DATE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d$/;

const files = new Map();
const once = (address) => {
  if (!files.has(address)) {
    files.set(address, get(address));
  }
  return files.get(address);
};
const file = (pack, name) => once(`/packs/${encodeURIComponent(pack)}/${name}`);

export const manifest = (pack) => file(pack, "manifest.json");

/**
 * The model of a use case by the name of its root element, null where the pack has none:
 * {root, name, schema, resolve}. `resolve` follows a node's reference.
 */
export async function model(pack, root) {
  const found = (await manifest(pack)).use_cases.find((each) => each.root === root);
  if (!found) {
    return null;
  }
  return { root, name: found.model, ...(await schemaOf(pack, found.file)) };
}

/** A schema with all lists of codes that it names. */
export async function schemaOf(pack, name) {
  const schema = await file(pack, name);
  const lists = new Set();
  JSON.stringify(schema, (key, value) => {
    if (key === "$ref" && value.startsWith("codes/")) {
      lists.add(value);
    }
    return value;
  });
  const codes = Object.fromEntries(
    await Promise.all([...lists].map(async (list) => [list, await file(pack, list)])),
  );
  const resolve = (node) =>
    node.$ref ? (codes[node.$ref] ?? schema.definitions[node.$ref.split("/").at(-1)]) : node;
  return { schema, resolve };
}

/**
 * The model with its `guide`: by path, what the specifications say of each field, and its codes as
 * [code, label, …parents].
 */
export async function guided(pack, root) {
  const data = `/specs/data/${encodeURIComponent(pack)}`;
  const [found, fields, lists] = await Promise.all([
    model(pack, root),
    once(`${data}/models.json`),
    once(`${data}/codes.json`),
  ]);
  if (!found) {
    return null;
  }
  const entryOf = (field) => [field.path ?? "", { ...field, codes: lists[field.codes]?.codes }];
  return { ...found, guide: new Map(fields[found.name].map(entryOf)) };
}

/**
 * "Lieu › Commune" for `location.city`, or for XML's `location/city`, with or without the use
 * case's root before it; "" for no field of the model.
 */
export function labelsOf(known, path) {
  const steps = path.replace(/\[\d*\]/g, "").split(/[./]/);
  steps.splice(0, steps.indexOf(known?.root) + 1);
  const fields = steps.map((_, at) => known?.guide.get(steps.slice(0, at + 1).join(".")));
  return fields.every(Boolean) ? fields.map(told).join(" › ") : "";
}

const HEADER = new Set(["messageId", "sender", "sentAt", "kind", "status", "recipient"]);
/** The header and the use case of a whole message. */
export const contentOf = (message) =>
  message?.content?.[0]?.jsonContent?.embeddedJsonContent?.message;
export const CONTENT_PATH = "$.content[0].jsonContent.embeddedJsonContent.message";
/** The names of the use cases beside a header. */
export const rootsBeside = (content) => Object.keys(content).filter((name) => !HEADER.has(name));
export const rootOf = (message) => rootsBeside(contentOf(message) ?? {})[0] ?? "";

/** Returns the message in a content that the server gave, or null if it is no JSON. */
export function messageIn(content) {
  try {
    return JSON.parse(content.texts.json);
  } catch {
    return null;
  }
}

export const rootIn = (content) => rootOf(messageIn(content));

/**
 * A field's label: titles are French, descriptions English; a list has its own, or that of its
 * items.
 */
export function label(node, name, resolve) {
  const one = (language() === "fr" ? node.title : node.description) || node.title;
  return one || (node.items ? label(resolve(node.items), name, resolve) : name);
}
