// What the operators' report and a vendor's errors share: the choice of a period, which is in the
// address, the request, the missing hours, and tables.

import "./texts.js";
import { html, render } from "/vendor/lit-html.js";
import { get } from "../api.js";
import { atMost, learnNames, short } from "../names.js";
import { alertLine } from "../parts.js";
import { locale, text } from "../texts.js";

const MISSING_SHOWN = 8;
const timeZone = "Europe/Paris";
const DAY = new Intl.DateTimeFormat(locale(), { dateStyle: "long", timeZone });
const SHORT_DAY = new Intl.DateTimeFormat(locale(), { dateStyle: "short", timeZone });
const MOMENT = new Intl.DateTimeFormat(locale(), {
  dateStyle: "short",
  timeStyle: "short",
  timeZone,
});

/** These take an ISO text or milliseconds, and show the time of Paris wherever the reader is. */
export const day = (at) => html`<time>${SHORT_DAY.format(new Date(at))}</time>`;
export const moment = (at) => html`<time>${MOMENT.format(new Date(at))}</time>`;

export const party = (id) => html`<span title=${id}>${short(id)}</span>`;
export const percent = (share) =>
  share.toLocaleString(locale(), { style: "percent", maximumFractionDigits: 2 });

/**
 * Asks `address` for the period in the page's address, and draws the answer. `page` has the `title`
 * and functions of the answer: its `coverage` ({since, until, missing, older_rules}), its `clients`, further
 * `fields` of the form, and its `view`.
 */
export async function showReport(main, address, page) {
  let found = null;
  let problem = "";
  try {
    found = await get(address + location.search);
    await learnNames(page.clients(found));
  } catch (error) {
    problem = error.message;
  }
  const asked = Object.fromEntries(new URLSearchParams(location.search));
  const coverage = found && page.coverage(found);
  main.className = "page report stack";
  render(
    html`<h1>${text(page.title)}${found?.vendor ? ` · ${found.vendor}` : ""}</h1>
      ${coverage ? periodLine(coverage) : ""}
      ${periodForm(coverage ?? asked, found ? page.fields?.(found) : "", asked.vendor)}
      ${alertLine(problem, "note bad")}
      ${found ? [missingNote(coverage.missing), olderNote(coverage.older_rules), page.view(found)] : ""}`,
    main,
  );
}

const periodLine = ({ since, until }) =>
  html`<p class="quiet" id="period">
    ${DAY.formatRange(new Date(since), new Date(until))} · ${text("parisTime")}
  </p>`;

/** Returns the month that is `back` months before this one, such as "2026-12". */
function monthAgo(back) {
  const today = new Intl.DateTimeFormat("sv-SE", { timeZone }).format(Date.now());
  const [year, month] = today.split("-").map(Number);
  return new Date(Date.UTC(year, month - 1 - back)).toISOString().slice(0, 7);
}

function periodForm({ since = "", until = "" }, fields, vendor) {
  const shortcut = (name, period) =>
    html`<a class="button" href="?${new URLSearchParams({ ...period, ...(vendor && { vendor }) })}"
      >${text(name)}</a
    >`;
  return html`<form class="row">
    <label>${text("firstDay")} <input type="date" name="since" value=${since} /></label>
    <label>${text("lastDay")} <input type="date" name="until" value=${until} /></label>
    ${fields}
    <button class="main">${text("showPeriod")}</button>
    ${shortcut("lastMonth", { month: monthAgo(1) })}
    ${shortcut("thisMonth", { month: monthAgo(0) })}
    <button type="button" class="push wide-only" @click=${() => print()}>${text("printIt")}</button>
  </form>`;
}

function missingNote(missing) {
  const line = (each) =>
    html`<li>${each.since ? html`${moment(each.since)} – ${moment(each.until)}` : each}</li>`;
  return missing.length
    ? html`<section class="note warn" id="missing">
        <b>${text("missingHours")}</b>
        <ul>
          ${atMost(MISSING_SHOWN, missing).map(line)}
        </ul>
      </section>`
    : "";
}

const olderNote = (periods = []) =>
  periods.length
    ? html`<p class="note warn" id="olderRules">
        ${moment(periods[0].since)} – ${moment(periods.at(-1).until)} · ${text("olderRules")}
      </p>`
    : "";

/**
 * Draws a titled table. `name` is its id, and begins the names of its texts. `columns` has a view
 * of a row by the name of each heading; a name that begins with "#" is a column of numbers.
 */
export function section(name, columns, rows, remark = "") {
  const all = Object.entries(columns).map(([key, view]) => ({
    title: text(key.replace("#", "")),
    look: key.startsWith("#") ? "number" : "",
    view,
  }));
  const head = ({ title, look }) => html`<th scope="col" class=${look}>${title}</th>`;
  // On a narrow screen a row becomes a card, whose cells name their column.
  const cells = (row) =>
    all.map(
      ({ title, look, view }) =>
        html`<td class=${look} data-name=${title}><div>${view(row) || "–"}</div></td>`,
    );
  const table = () =>
    html`<table aria-label=${text(`${name} title`)}>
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
  return html`<section class="box" id=${name}>
    <h2>${text(`${name} title`)}</h2>
    ${remark && rows.length ? html`<p class="quiet">${remark}</p>` : ""}
    ${rows.length ? table() : html`<p>${text("nothingSeen")}</p>`}
  </section>`;
}
