// The table of clients' errors, with a link to each field in the reference.

import { html } from "/vendor/lit-html.js";
import { number } from "../names.js";
import { text, told } from "../texts.js";
import { count, day, moment, party } from "./cells.js";
import { section } from "./tables.js";

/** What the history has in place of a name that the sender invented. */
const OTHER = "other";
/** The models around a use case, by the first word of their fields (docs/reference/logs.md). */
const AROUND = new Map([
  ["envelope", "EDXL-DE"],
  ["header", "RC-DE"],
]);

export const modelName = (model) => (model === OTHER ? text("unknownName") : model);

/** Lets a line break after each dot of a path. */
export const dotted = (path) => path.split(/(?<=\.)/).map((step) => html`${step}<wbr />`);

export const ruleWords = (rule, rules) =>
  rule && html`<span title=${rule}>${told(rules[rule])}</span>`;

export const OCCURRENCES = {
  firstSeen: (row) => day(row.first_at),
  lastSeen: (row) => moment(row.last_at),
};

/** Draws a report of errors. `rules` has the words of its rules, and `more` further columns. */
export const errorTable = ({ rows, left_out }, rules, more = {}) =>
  section(
    "errors",
    {
      "client": (row) => party(row.client),
      ...more,
      "model": model,
      "errorCode": code,
      "errorField": field,
      "errorRule": ({ rule }) => ruleWords(rule, rules),
      "#howOften": (row) => count(row.count),
      ...OCCURRENCES,
    },
    rows,
    [text("errors what"), left_out ? ` ${text("rarerErrors")} ${number(left_out)}.` : ""],
  );

const model = (row) =>
  html`${modelName(row.model)} <span class="quiet">${row.versions.map(modelName).join(" ")}</span>`;

const code = (row) =>
  row.code
    ? html`<a href="/specs/#/protocole/${row.code}">${row.code}</a>`
    : html`<span class="warn">${text("warning")}</span>`;

export function field(row) {
  if (row.field === OTHER) {
    return text("unknownName");
  }
  if (row.field.endsWith(`.${OTHER}`)) {
    const parent = row.field.slice(0, -OTHER.length - 1);
    return html`${text("unknownName")} ${text("withinField")} ${field({ ...row, field: parent })}`;
  }
  const [first, ...rest] = row.field.split(".");
  const [name, path] = AROUND.has(first)
    ? [AROUND.get(first), rest.join(".")]
    : [row.model, row.field];
  if (!row.field || !name || name === OTHER) {
    return row.field;
  }
  const place = [name, path].filter(Boolean).map(encodeURIComponent).join("/");
  const pack = encodeURIComponent(row.versions[0]);
  return html`<a class="code" href="/specs/#/${place}?${pack}">${dotted(row.field)}</a>`;
}
