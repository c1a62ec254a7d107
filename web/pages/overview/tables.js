// The overview's counters, each client's last day, and the hub's queues and latency.

import { html } from "/vendor/lit-html.js";
import { agreeing, counted, duration, number, short, span } from "../names.js";
import { DAY_SECONDS, openSearch } from "../operations.js";
import { locale, text } from "../texts.js";

const NUMBER_COLUMNS = ["sentOnes", "received", "messages", "readers"];
/** The views of a client's day, by the name of their column. */
const DAY_COLUMNS = {
  connectedTime,
  sentOnes: (day) => number(day.sent),
  received: (day) => number(day.received),
  refusals,
  timeToAcknowledge,
};

export function counterRow(counters, figures) {
  const hasUnlisted = figures.parked > counters.find((each) => each.state === "parked").count;
  return html`
    <section class="numbers" aria-label=${text("wrong")}>
      ${counters.filter((each) => !each.reason).map((each) => counter(each, figures))}
    </section>
    ${hasUnlisted ? parkedNote(figures.parked) : ""}
  `;
}

function counter({ state, since, count, is_cut }, { overdue }) {
  const isKnown = count !== null && (state !== "overdue" || overdue !== null);
  const colour = state === "parked" ? "warn" : "bad";
  return html`<button id="count-${state}" @click=${() => openSearch({ state, since })}>
    <b class=${count ? colour : ""}>${isKnown ? number(count) : "?"}${is_cut ? "+" : ""}</b>
    ${agreeing(count ?? Infinity, `count ${state}`)}
  </button>`;
}

const parkedNote = (count) =>
  html`<p class="note warn">${counted(count, "parkedInAll")} <code>hubex parked list</code></p>`;

const alignment = (column) => (NUMBER_COLUMNS.includes(column) ? "number" : "");

/** Draws a table, or the text `empty` if it has no rows. `columns` are names of texts. */
function table(title, columns, rows, empty) {
  if (!rows.length) {
    return html`<p>${text(empty)}</p>`;
  }
  const head = (column) => html`<th scope="col" class=${alignment(column)}>${text(column)}</th>`;
  return html`<table aria-label=${text(title)}>
    <thead>
      <tr>
        ${columns.map(head)}
      </tr>
    </thead>
    <tbody>
      ${rows}
    </tbody>
  </table>`;
}

export function clientDays(clients) {
  const { compare } = new Intl.Collator(locale(), { numeric: true });
  const sorted = clients.toSorted((one, other) => compare(short(one.id), short(other.id)));
  const columns = ["client", "now", ...Object.keys(DAY_COLUMNS)];
  return html`<section class="box" id="clients">
    <h2>${text("clientDays")}</h2>
    <p class="quiet">${text("clientDaysWhat")}</p>
    ${table("clientDays", columns, sorted.map(clientRow), "noClient")}
  </section>`;
}

function clientRow({ id, phone, verdicts, day }) {
  const search = () => openSearch({ id, since: DAY_SECONDS });
  const unbrokenPhone = phone.replace(/(?<=\d) (?=\d)/g, "\u00a0");
  return html`<tr>
    <th scope="row">
      <button class="plain" title=${id} @click=${search}>${short(id)}</button>
      <span class="quiet">${unbrokenPhone}</span>
    </th>
    ${cell("now", verdicts.length ? verdicts.map(clientStatus) : "?")}
    ${Object.entries(DAY_COLUMNS).map(([column, view]) => cell(column, day ? view(day) : "?"))}
  </tr>`;
}

/** On a narrow screen a row becomes a card, whose cells name their column. */
const cell = (column, content) =>
  html`<td class=${alignment(column)} data-name=${text(column)}><div>${content}</div></td>`;

function clientStatus({ reason, vhosts }) {
  if (reason === "served") {
    return html`<p class="good">${text("call served")}</p>`;
  }
  const words = reason === "unknown" ? "?" : text(`call ${reason}`);
  return html`<p>${words} <span class="quiet">${vhosts.join(", ")}</span></p>`;
}

function connectedTime({ connected_seconds, observed_seconds }) {
  if (!observed_seconds) {
    return "?";
  }
  // Rounded down, so that 100 % means always.
  const share = Math.floor(1000 * (connected_seconds / observed_seconds)) / 1000;
  const percent = share.toLocaleString(locale(), { style: "percent", maximumFractionDigits: 1 });
  return `${span(connected_seconds)} / ${span(observed_seconds)} (${percent})`;
}

function refusals({ refused, unreported }) {
  const counts = Object.entries(refused).sort(([, one], [, other]) => other - one);
  if (unreported) {
    counts.push(["unreported", unreported]);
  }
  return counts.length ? counts.map(refusal) : "–";
}

function refusal([cause, count]) {
  const words = text(`refusal ${cause}`).replace(/^refusal /, "");
  return html`<p><b class="bad">${number(count)}</b> × ${words}</p>`;
}

function timeToAcknowledge({ acknowledged, median_seconds, p95_seconds }) {
  const waited = (seconds) => (seconds < 120 ? duration(1000 * seconds) : span(seconds));
  return acknowledged ? `${waited(median_seconds)} / ${waited(p95_seconds)}` : "–";
}

export const internals = ({ queues, latency }) => [
  queues ? queueTable(queues) : "",
  latency?.length ? latencyTable(latency) : "",
];

const numberCell = (value) => html`<td class="number">${number(value)}</td>`;

const queueTable = (queues) =>
  html`<details class="box" id="queues">
    <summary>${text("waiting")}</summary>
    ${table("waiting", ["queue", "messages", "readers"], queues.map(queueRow), "nothingWaits")}
  </details>`;

const queueRow = ({ name, vhost, messages, consumers }) =>
  html`<tr>
    <td>${name} <span class="quiet">${vhost}</span></td>
    ${numberCell(messages)}${numberCell(consumers)}
  </tr>`;

const latencyTable = (buckets) =>
  html`<details class="box">
    <summary>${text("latency")}</summary>
    ${table("latency", ["latency", "messages"], buckets.map(latencyRow))}
  </details>`;

function latencyRow([bound, messages]) {
  const words =
    bound === "+Inf" ? text("beyond") : `${text("within")} ${number(1000 * bound, 1)} ms`;
  return html`<tr>
    <td>${words}</td>
    ${numberCell(messages)}
  </tr>`;
}
