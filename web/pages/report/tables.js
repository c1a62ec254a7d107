// The reports' tables. A long one shows its first rows until it is unfolded, printed or copied, and
// each downloads as CSV.

import { html, nothing, render } from "/vendor/lit-html.js";
import { getFile } from "../api.js";
import { number } from "../names.js";
import { alertLine } from "../parts.js";
import { language, text } from "../texts.js";
import { lasted, moment } from "./cells.js";
import { copyTables } from "./copying.js";

const FOLDED_ROWS = 20;
const state = {
  draw: null,
  source: null,
  unfolded: new Set(),
  isPrinting: false,
  /** By a table's name: "" while its download is awaited, or why that failed. */
  downloads: new Map(),
};

/**
 * Draws a view that has tables, and keeps it up to date. `source` has the `address` and the
 * `parameters` that its figures came from.
 */
export function showTables(main, view, source) {
  Object.assign(state, { draw: () => render(view(), main), source });
  const setPrinting = (isPrinting) => () => {
    state.isPrinting = isPrinting;
    state.draw();
  };
  addEventListener("beforeprint", setPrinting(true));
  addEventListener("afterprint", setPrinting(false));
  document.addEventListener("copy", (event) => copyTables(event, main, unfold));
  state.draw();
}

function unfold(name) {
  if (!state.unfolded.has(name)) {
    state.unfolded.add(name);
    state.draw();
  }
}

function fold(name) {
  state.unfolded.delete(name);
  state.draw();
  document.getElementById(`table-${name}`).scrollIntoView({ block: "nearest" });
}

/**
 * Draws a titled table. `name` is the one of `hubex report --table`, and begins the names of its
 * texts. `columns` has a view of a row by the name of each heading. A name that begins with "#" is
 * a column of numbers, and may end with the unit of their plain values, after a "/".
 */
export function section(name, columns, rows, remark = "") {
  const isFolded = !state.isPrinting && !state.unfolded.has(name);
  const shown = isFolded ? rows.slice(0, FOLDED_ROWS) : rows;
  const content = () => [
    remark ? html`<p class="quiet">${remark}</p>` : "",
    table(name, columns, shown),
    rows.length > FOLDED_ROWS ? foldButton(name, isFolded, rows.length) : "",
  ];
  return html`<section class="box" id="table-${name}">
    <div class="row heading">
      <h2>${text(`${name} title`)}</h2>
      ${rows.length ? downloadLink(name) : ""}
    </div>
    ${rows.length ? content() : html`<p>${text("nothingSeen")}</p>`}
  </section>`;
}

export const PERIOD = {
  "periodStart": (row) => moment(row.since),
  "periodEnd": (row) => moment(row.until) || text("stillLasts"),
  "#periodLength/s": (row) => lasted(row.seconds),
};

export const periods = (name, rows) => section(name, PERIOD, rows, text(`${name} what`));

function table(name, columns, rows) {
  const all = Object.entries(columns).map(([key, view]) => {
    const [heading, unit = nothing] = key.replace("#", "").split("/");
    return { title: text(heading), unit, look: key.startsWith("#") ? "number" : "", view };
  });
  const head = ({ title, unit, look }) =>
    html`<th scope="col" class=${look} data-unit=${unit}>${title}</th>`;
  // On a narrow screen a row becomes a card, whose cells name their column.
  const cells = (row) =>
    all.map(
      ({ title, look, view }) =>
        html`<td class=${look} data-name=${title}><div>${view(row)}</div></td>`,
    );
  return html`<table aria-label=${text(`${name} title`)} data-name=${name}>
    <thead>
      <tr>
        ${all.map(head)}
      </tr>
    </thead>
    <tbody>
      ${rows.map(
        (row) =>
          html`<tr>
            ${cells(row)}
          </tr>`,
      )}
    </tbody>
  </table>`;
}

const foldButton = (name, isFolded, rowCount) =>
  html`<button
    class="plain"
    aria-expanded=${!isFolded}
    @click=${() => (isFolded ? unfold(name) : fold(name))}
  >
    ${isFolded ? text("allRows").replace("{}", number(rowCount)) : text("firstRows")}
  </button>`;

export function downloadLink(name) {
  const { address, parameters } = state.source;
  const query = new URLSearchParams({ ...parameters, table: name, lang: language() });
  const problem = state.downloads.get(name);
  return html`<a
      class="download push"
      href="${address}?${query}"
      aria-label="${text("downloadCsv")} · ${text(`${name} title`)}"
      @click=${(event) => download(event, name)}
      >${text(problem === "" ? "loading" : "downloadCsv")}</a
    >${alertLine(problem)}`;
}

/** Fetches the file itself, because a browser would not say why a download has failed. */
async function download(event, name) {
  event.preventDefault();
  if (state.downloads.get(name) === "") {
    return;
  }
  const address = event.currentTarget.href;
  state.downloads.set(name, "");
  state.draw();
  try {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(await getFile(address));
    link.download = `${["hubex", name, ...Object.values(state.source.parameters)].join("-")}.csv`;
    link.click();
    state.downloads.delete(name);
  } catch (error) {
    state.downloads.set(name, error.status ? error.message : text("silent"));
  }
  state.draw();
}
