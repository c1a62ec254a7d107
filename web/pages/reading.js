// A message's content as labels and values, with its faults where they are.

import { html } from "/vendor/lit-html.js";
import { halfOf } from "./cause.js";
import {
  CONTENT_PATH,
  contentOf,
  DATE_TIME,
  label,
  messageIn,
  model,
  rootsBeside,
} from "./model.js";
import { age, exact } from "./names.js";
import { text } from "./texts.js";

const NO_MODEL = { schema: {}, resolve: (node) => node };
const models = new Map();

/** Returns the value of the field `name` as a person reads it. */
function word(given, name) {
  if (typeof given === "boolean") {
    return text(given ? "yes" : "no");
  }
  if (DATE_TIME.test(given) && !Number.isNaN(Date.parse(given))) {
    return exact(given);
  }
  return name === "age" ? age(String(given)) : String(given);
}

/** Returns a model, or null while it is loading. */
function loadedModel(pack, root, redraw) {
  const key = `${pack} ${root}`;
  if (!models.has(key)) {
    models.set(key, null);
    model(pack, root).then((found) => {
      models.set(key, found ?? NO_MODEL);
      redraw();
    });
  }
  return models.get(key);
}

/** `redraw` is called when a model has come that was not there yet. */
export function reading(pack, content, verdict, redraw) {
  const message = contentOf(messageIn(content));
  const faults = new Set([...verdict.errors, ...verdict.warnings]); // those not yet drawn
  const roots = message instanceof Object ? rootsBeside(message) : [];
  const useCases = roots.map((root) => {
    const known = loadedModel(pack, root, redraw);
    if (!known) {
      return html`<p>${text("loading")}</p>`;
    }
    const context = { resolve: known.resolve, faults, isFromHub: content.is_from_hub };
    return value(context, message[root], known.schema, `${CONTENT_PATH}.${root}`);
  });
  const elsewhere = verdict.errors.filter((fault) => faults.has(fault));
  return html`${elsewhere.map(faultWithPath)}${useCases}`;
}

const faultWithPath = ({ path, message }) =>
  html`<p class="fault"><span class="code">${path}</span> ${message}</p>`;

/** Draws the faults that stand here, and takes them out of `faults`. */
function takeFaults({ faults }, isHere) {
  const found = [...faults].filter((fault) => isHere(fault.path));
  for (const fault of found) {
    faults.delete(fault);
  }
  return found.map((fault) => html`<div class="fault">${fault.message}</div>`);
}

function value(context, given, schema, path) {
  const node = context.resolve(schema ?? {});
  if (Array.isArray(given)) {
    return given.map((item, index) => value(context, item, node.items, `${path}[${index}]`));
  }
  if (!(given instanceof Object)) {
    return String(given);
  }
  const names = new Set([...Object.keys(given), ...faultyNames(context, path)]);
  const fields = [...names].map((name) => field(context, { given, node, path }, name));
  const rows = fields.flatMap((each) => each.row ?? []);
  const groups = fields.flatMap((each) => each.section ?? []);
  return html`${rows.length ? html`<dl>${rows}</dl>` : ""}${groups}`;
}

/** Returns the names of a group's fields that have a fault, so that a missing one is shown too. */
const faultyNames = ({ faults }, path) =>
  [...faults]
    .map((fault) => /^(.*)[.](\w+)$/.exec(fault.path))
    .filter((found) => found?.[1] === path)
    .map((found) => found[2]);

/** Draws a group's field as a `row`, or as a `section` if it has fields of its own. */
function field(context, owner, name) {
  const written = name in owner.given ? owner.given[name] : "";
  const given = context.isFromHub && name === "errorCause" ? halfOf(written) : written;
  const path = `${owner.path}.${name}`;
  const node = owner.node.properties?.[name] ?? {};
  const title = label(context.resolve(node), name, context.resolve);
  const faults = takeFaults(context, (at) => at === path);

  const items = [given].flat();
  const hasGroups = items.some((item) => item instanceof Object);
  if (hasGroups && !items.every((item) => typeof item?.label === "string")) {
    return { section: sections(context, { given, node, path }, title, faults) };
  }
  const shown = hasGroups ? items.map(coded) : plainText(given, name, faults.length > 0);
  const isWithin = (at) => at.startsWith(`${path}.`) || at.startsWith(`${path}[`);
  return { row: row(title, [shown, faults, takeFaults(context, isWithin)]) };
}

/** Draws a group, or each group of a list under its own number. */
function sections(context, { given, node, path }, title, faults) {
  const drawn = value(context, given, node, path);
  if (!Array.isArray(given) || given.length < 2) {
    return section(title, [faults, drawn]);
  }
  return drawn.map((item, index) =>
    section(`${title} ${index + 1}/${given.length}`, [index ? "" : faults, item]),
  );
}

function plainText(given, name, isWrong) {
  if (Array.isArray(given)) {
    return given.join(" · ");
  }
  return isWrong ? String(given) : word(given, name);
}

const coded = (item) => html`<div>${item.label} <span class="quiet code">${item.code}</span></div>`;

const row = (title, content) => html`
  <dt>${title}</dt>
  <dd>${content}</dd>
`;

const section = (title, content) =>
  html`<section>
    <h3>${title}</h3>
    ${content}
  </section>`;
