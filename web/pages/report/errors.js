// The table of clients' errors, with a link to each field in the reference.

import { html } from "/vendor/lit-html.js";
import { number } from "../names.js";
import { text } from "../texts.js";
import { day, moment, party, section } from "./frame.js";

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

export const errorTable = (rows, remark) =>
  section(
    "mistakes",
    {
      "client": (row) => party(row.client),
      "model": (row) => [modelName(row.model), html` <span class="quiet">${row.version}</span>`],
      "errorCode": code,
      "errorField": field,
      "errorRule": ({ rule }) => rule && text(`rule ${rule}`).replace(/^rule /, ""),
      "#howOften": (row) => number(row.count),
      "firstSeen": (row) => day(1000 * row.first_at),
      "lastSeen": (row) => moment(1000 * row.last_at),
    },
    rows,
    remark,
  );

const code = (row) =>
  row.code
    ? html`<a href="/specs/#/protocole/${row.code}">${row.code}</a>`
    : html`<span class="warn">${text("warning")}</span>`;

function field(row) {
  if (row.field === OTHER) {
    return text("unknownName");
  }
  if (row.field.endsWith(`.${OTHER}`)) {
    const parent = row.field.slice(0, -OTHER.length - 1);
    return html`${text("unknownName")} ${text("withinField")} ${field({ ...row, field: parent })}`;
  }
  const [first, ...rest] = row.field.split(".");
  const isAround = AROUND.has(first) && rest.length;
  const [model, path] = isAround ? [AROUND.get(first), rest.join(".")] : [row.model, row.field];
  if (!path || !model || model === OTHER) {
    return row.field;
  }
  const [page, place, pack] = [model, path, row.version].map(encodeURIComponent);
  return html`<a class="code" href="/specs/#/${page}/${place}?${pack}">${dotted(row.field)}</a>`;
}
