// What the operators' report and a vendor's errors share: the choice of a period, which is in the
// address, the request, and the missing hours.

import "./texts.js";
import { html } from "/vendor/lit-html.js";
import { get } from "../api.js";
import { learnNames } from "../names.js";
import { alertLine } from "../parts.js";
import { locale, text } from "../texts.js";
import { lasted, moment, timeZone } from "./cells.js";
import { showTables } from "./tables.js";

const DAY = new Intl.DateTimeFormat(locale(), { dateStyle: "long", timeZone });

/**
 * Asks `address` for the period in the page's address, and draws the answer. `page` has the `title`
 * and functions of the answer: its `coverage` ({since, until, missing, older_rules}), its
 * `clients`, and its `view`. Further `fields` of the form get the answer, or without one what was
 * asked.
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
  const view = () =>
    html`<h1>${text(page.title)}${found?.vendor ? ` · ${found.vendor}` : ""}</h1>
      ${coverage ? periodLine(coverage) : ""}
      ${periodForm(coverage ?? asked, page.fields?.(found ?? asked), asked.vendor)}
      ${alertLine(problem, "note bad")}
      ${found ? [missingNote(coverage.missing), olderNote(coverage.older_rules), page.view(found)] : ""}`;
  // A download has the days that are shown, also if the address says "7d" and midnight has passed.
  const { since, until } = coverage ?? {};
  const parameters = { since, until, ...(found?.vendor && { vendor: found.vendor }) };
  showTables(main, view, { address, parameters });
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
  const seconds = missing.reduce((sum, each) => sum + each.seconds, 0);
  return missing.length
    ? html`<p class="note warn" id="missing">
        <b>${text("missingHours")}</b>
        <a href="#table-missing">${lasted(seconds)} ${text("missingInAll")}</a>
      </p>`
    : "";
}

const olderNote = (periods = []) =>
  periods.length
    ? html`<p class="note warn" id="olderRules">
        ${moment(periods[0].since)} – ${moment(periods.at(-1).until)} · ${text("olderRules")}
      </p>`
    : "";
