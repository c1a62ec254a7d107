// A message's content as labels and values, with its faults where they are.

import { html } from "/vendor/lit-html.js";
import { label, model } from "./model.js";
import { age, exact } from "./names.js";
import { text } from "./texts.js";

const HEADER = new Set(["messageId", "sender", "sentAt", "kind", "status", "recipient"]);
const models = new Map();
const DATE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d$/;

/** Returns the value of the field `name` as a person reads it. */
function word(given, name) {
  if (typeof given === "boolean") return text(given ? "yes" : "no");
  if (DATE_TIME.test(given) && !Number.isNaN(Date.parse(given))) return exact(given);
  return name === "age" ? age(String(given)) : String(given);
}

/** `redraw` is called when a model has come that was not there yet. */
export function reading(pack, content, verdict, redraw) {
  let message = null;
  try {
    message = JSON.parse(content.texts.json).content[0].jsonContent.embeddedJsonContent.message;
  } catch { /* its faults say what is wrong */ }
  const faults = [...verdict.errors, ...verdict.warnings];
  const roots = message && typeof message === "object" ? Object.keys(message).filter((name) => !HEADER.has(name)) : [];
  const shown = roots.map((root) => {
    const key = `${pack} ${root}`;
    if (!models.has(key)) {
      models.set(key, null);
      model(pack, root).then((found) => { models.set(key, found ?? { schema: {}, resolve: (node) => node }); redraw(); });
    }
    const known = models.get(key);
    return known ? value(message[root], known.schema, known, `$.content[0].jsonContent.embeddedJsonContent.message.${root}`, faults) : html`<p>${text("loading")}</p>`;
  });
  const elsewhere = verdict.errors.filter((fault) => faults.includes(fault));
  return html`${elsewhere.map((fault) => html`<p class="fault"><span class="code">${fault.path}</span> ${fault.message}</p>`)}${shown}`;
}

/** Tells the faults that stand here, and takes them out of `faults`. */
function told(faults, isHere) {
  const found = faults.filter((fault) => isHere(fault.path));
  for (const fault of found) faults.splice(faults.indexOf(fault), 1);
  return found.map((fault) => html`<div class="fault">${fault.message}</div>`);
}

function value(given, schema, known, path, faults) {
  const node = known.resolve(schema ?? {});
  if (Array.isArray(given)) return given.map((item, index) => value(item, node.items, known, `${path}[${index}]`, faults));
  if (given === null || typeof given !== "object") return html`${String(given)}`;
  const plain = [], deep = [];
  const missing = faults.map((fault) => /^(.*)[.](\w+)$/.exec(fault.path)).filter((found) => found?.[1] === path).map((found) => found[2]);
  for (const name of new Set([...Object.keys(given), ...missing])) {
    const inner = name in given ? given[name] : "", here = `${path}.${name}`;
    const target = node.properties?.[name] ?? {}, title = label(known.resolve(target), name, known.resolve);
    const wrong = told(faults, (at) => at === here), within = (at) => at.startsWith(`${here}.`) || at.startsWith(`${here}[`);
    const items = Array.isArray(inner) ? inner : [inner];
    if (items.some((item) => item && typeof item === "object")) {
      if (items.every((item) => typeof item?.label === "string")) {
        plain.push([title, items.map((item) => html`<div>${item.label} <span class="quiet code">${item.code}</span></div>`), wrong, told(faults, within)]);
      } else deep.push(html`<section><h3>${title}</h3>${wrong}${value(inner, target, known, here, faults)}</section>`);
    } else plain.push([title, Array.isArray(inner) ? inner.join(" · ") : wrong.length ? String(inner) : word(inner, name), wrong, told(faults, within)]);
  }
  return html`${plain.length ? html`<dl>${plain.map(([title, ...shown]) => html`<dt>${title}</dt><dd>${shown}</dd>`)}</dl>` : ""}${deep}`;
}
