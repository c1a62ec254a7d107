// The charts and tables of "Exploitation".

import { html, svg } from "/vendor/lit-html.js";
import { duration, short, span } from "./names.js";
import { locale, text } from "./texts.js";

const LEFT = 48, RIGHT = 396, TOP = 10, BOTTOM = 100;

export const number = (value, digits = 0) => new Intl.NumberFormat(locale(), { maximumFractionDigits: digits }).format(value);
const clock = (seconds) => new Intl.DateTimeFormat(locale(), { timeStyle: "short" }).format(1000 * seconds);

export const charts = (minutes, now) => html`<div class="charts">${chart("hour", minutes, now, 60, 60)}${chart("day", minutes, now, 1800, 48)}</div>`;

/** Returns a bar for each of the last `count` steps: its deliveries, and its refusals above them. */
function chart(name, minutes, now, stepSeconds, count) {
  const first = (Math.floor(now / stepSeconds) - count + 1) * stepSeconds, bars = Array.from({ length: count }, () => [0, 0]);
  for (const [at, ...counts] of minutes) {
    const bar = bars[Math.floor((at - first) / stepSeconds)];
    if (bar) counts.forEach((each, series) => { bar[series] += each; });
  }
  const highest = Math.max(2, ...bars.map(([forwarded, refused]) => forwarded + refused));
  const power = 10 ** Math.floor(Math.log10(highest)), top = [1, 2, 4, 6, 8, 10].find((step) => step * power >= highest) * power;
  const width = (RIGHT - LEFT) / count, x = (index) => LEFT + index * width, height = (value) => (value / top) * (BOTTOM - TOP);
  const total = (series) => number(bars.reduce((all, bar) => all + bar[series], 0));
  const rect = (kind, index, under, value) => (value ? svg`<rect class=${kind} x=${x(index)} width=${width - 1}
    y=${BOTTOM - height(under) - Math.max(1, height(value))} height=${Math.max(1, height(value))}></rect>` : "");
  const compact = new Intl.NumberFormat(locale(), { notation: "compact" });
  return html`<section class="box" id="chart-${name}"><h2>${text(`chart ${name}`)}</h2>
    <p><span class="forwarded">■ ${text("forwardedOnes")} ${total(0)}</span> · <span class="refused">■ ${text("refusedOnes")} ${total(1)}</span></p>
    <svg role="img" aria-label=${text(`chart ${name}`)} viewBox="0 0 400 122">
      ${[0, top / 2, top].map((level) => svg`<line x1=${LEFT} x2=${RIGHT} y1=${BOTTOM - height(level)} y2=${BOTTOM - height(level)}></line>
        <text x=${LEFT - 6} y=${BOTTOM - height(level) + 4} text-anchor="end">${compact.format(level)}</text>`)}
      ${[0, 1, 2, 3].map((part) => (part * count) / 4).map((index) => svg`<text x=${x(index)} y=${BOTTOM + 17}>${clock(first + index * stepSeconds)}</text>`)}
      ${bars.map(([forwarded, refused], index) => [rect("forwarded", index, 0, forwarded), rect("refused", index, forwarded, refused)])}
    </svg></section>`;
}

/** Returns a table, or the text `empty` if it has no rows. `heads` are names of texts; a "#" marks a column of numbers. */
function table(title, heads, rows, empty) {
  if (!rows.length) return html`<p>${text(empty)}</p>`;
  const head = (name) => html`<th scope="col" class=${name.startsWith("#") ? "number" : ""}>${text(name.replace("#", ""))}</th>`;
  return html`<table aria-label=${text(title)}><thead><tr>${heads.map(head)}</tr></thead><tbody>${rows}</tbody></table>`;
}

const waited = (seconds) => (seconds < 120 ? duration(1000 * seconds) : span(seconds));
/** Returns a share in percent. It is rounded down, so that 100 % means always. */
const percent = (share) => new Intl.NumberFormat(locale(), { style: "percent", maximumFractionDigits: 1 }).format(Math.floor(1000 * share) / 1000);

/** Returns each client's last day. On a narrow screen a row becomes a card, whose cells name their column. */
export function clientDays(clients, search) {
  const cell = (name, content, kind = "") => html`<td class=${kind} data-name=${text(name)}><div>${content}</div></td>`;
  const refusal = ([cause, count]) => html`<p><b class="bad">${number(count)}</b> × ${text(`refusal ${cause}`).replace(/^refusal /, "")}</p>`;
  const refusals = ({ refused, unreported }) => {
    const all = [...Object.entries(refused).sort((one, other) => other[1] - one[1]), ...(unreported ? [["unreported", unreported]] : [])];
    return all.length ? all.map(refusal) : "–";
  };
  const verdict = ({ reason, vhosts }) => (reason === "served" ? html`<p class="good">${text("call served")}</p>`
    : html`<p>${reason === "unknown" ? "?" : text(`call ${reason}`)} <span class="quiet">${vhosts.join(", ")}</span></p>`);
  const row = ({ id, phone, verdicts, day }) => html`<tr>
    <th scope="row"><button class="plain" title=${id} @click=${() => search({ id, since: 86400 })}>${short(id)}</button> <span class="quiet">${phone.replace(/(?<=\d) (?=\d)/g, "\u00a0")}</span></th>
    ${cell("now", verdicts.length ? verdicts.map(verdict) : "?")}
    ${cell("connectedTime", day?.observed_seconds ? `${span(day.connected_seconds)} / ${span(day.observed_seconds)} (${percent(day.connected_seconds / day.observed_seconds)})` : "?")}
    ${cell("sentOnes", day ? number(day.sent) : "?", "number")}${cell("received", day ? number(day.received) : "?", "number")}
    ${cell("refusals", day ? refusals(day) : "?")}
    ${cell("timeToAcknowledge", !day ? "?" : day.acknowledged ? `${waited(day.median_seconds)} / ${waited(day.p95_seconds)}` : "–")}</tr>`;
  const sorted = clients.toSorted((one, other) => short(one.id).localeCompare(short(other.id), locale(), { numeric: true }));
  const heads = ["client", "now", "connectedTime", "#sentOnes", "#received", "refusals", "timeToAcknowledge"];
  return html`<section class="box" id="clients"><h2>${text("clientDays")}</h2><p class="quiet">${text("clientDaysWhat")}</p>
    ${table("clientDays", heads, sorted.map(row), "noClient")}</section>`;
}

export function internals({ queues, latency }) {
  const count = (value) => html`<td class="number">${number(value)}</td>`;
  const waiting = queues?.map((queue) => html`<tr><td>${queue.name} <span class="quiet">${queue.vhost}</span></td>${count(queue.messages)}${count(queue.consumers)}</tr>`);
  const times = (latency ?? []).map(([bound, messages]) => html`<tr><td>${bound === "+Inf" ? text("beyond") : `${text("within")} ${number(1000 * bound, 1)} ms`}</td>${count(messages)}</tr>`);
  return html`${queues ? html`<details class="box" id="queues"><summary>${text("waiting")}</summary>${table("waiting", ["queue", "#messages", "#readers"], waiting, "nothingWaits")}</details>` : ""}
    ${times.length ? html`<details class="box"><summary>${text("latency")}</summary>${table("latency", ["latency", "#messages"], times)}</details>` : ""}`;
}
