// The operators' overview. It asks for the figures every two seconds; when the server is silent, the last ones stay.

import { html, render, svg } from "/vendor/lit-html.js";
import { get } from "./api.js";
import { reason } from "./health.js";
import { said } from "./hub.js";
import { operatorTabs } from "./operations.js";
import { locale, text } from "./texts.js";

const EVERY_MS = 2000, TIMEOUT_MS = 15000, SPAN_SECONDS = 300;
const LEFT = 44, RIGHT = 712, TOP = 12, BOTTOM = 176;

const number = (value, digits = 0) => new Intl.NumberFormat(locale(), { maximumFractionDigits: digits }).format(value);
const moment = (seconds, style) => new Intl.DateTimeFormat(locale(), style).format(1000 * seconds);
const sum = (values) => values.reduce((all, value) => all + value, 0);

export async function show(main) {
  main.className = "page stack overview";
  let figures = null, problem = "", samples = [];
  while (true) {
    try {
      figures = await get("/api/overview", { signal: AbortSignal.timeout(TIMEOUT_MS) });
      [problem, samples] = ["", withSample(samples, figures)];
    } catch (error) {
      if (error.status === 401) return location.assign("/");
      problem = error.status ? error.message : text("silent");
    }
    render(html`${operatorTabs("overview")}
      ${problem ? html`<p class="bad" role="alert">${problem}</p>` : ""}
      ${figures ? page(figures, samples, !problem) : ""}`, main);
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
  }
}

/** Returns the totals of the last five minutes, with the new one. A watch with a new file counts from 0 again. */
function withSample(samples, { at, totals }) {
  if (!totals || at <= samples.at(-1)?.at) return samples;
  const [forwarded, refused] = [totals.counters.forwarded, totals.counters.refused].map((each) => sum(Object.values(each)));
  const kept = samples.filter((each) => each.since === totals.since && each.at >= at - SPAN_SECONDS);
  return [...kept, { at, since: totals.since, forwarded, refused }];
}

function page(figures, samples, isFresh) {
  const { totals, health } = figures;
  const section = (id, title, content) => html`<section id=${id}><h2>${text(title)}</h2>${content}</section>`;
  const ofWatch = (draw) => (totals ? draw() : html`<p class="warn">${text("uncounted")}${said(figures.watch)}</p>`);
  const ofBroker = (draw) => (figures.broker ? html`<p class="warn">${text("brokerUnread")}${reason(figures.broker)}</p>` : draw());
  return html`<div class="row">
      <p id="health" role="status" class="badge ${isFresh ? health.health : "unknown"}">${text(isFresh ? health.health : "unknown")}</p>
      <p class="quiet">${text("updated")}${moment(figures.at, { timeStyle: "medium" })}${totals ? ` · ${text("countedSince")}${moment(totals.since, { dateStyle: "medium", timeStyle: "short" })}` : ""}</p>
    </div>
    <div class="columns">
      ${section("flows", "flows", ofWatch(() => flows(samples, figures.queues)))}
      ${totals ? section("latency", "latency", latency(totals.latency)) : ""}
      ${totals ? section("failures", "failures", failures(totals.counters)) : ""}
      ${section("queues", "waiting", ofBroker(() => queues(figures.queues)))}
      ${section("clients", "whoConnected", ofBroker(() => clients(figures.clients)))}
      ${section("states", "parts", parts(health.parts))}
    </div>`;
}

function flows(samples, waiting) {
  const series = ["forwarded", "refused"].map((name) => ({
    name, points: samples.slice(1).map((now, at) => [now.at, (now[name] - samples[at][name]) / (now.at - samples[at].at)]),
  }));
  return html`<div class="numbers">
      ${series.map(({ name, points }) => html`<div id="rate-${name}"><span class=${name}>${text(`${name}Rate`)}</span>
        <b>${points.length ? number(points.at(-1)[1], 1) : "…"}</b>${number(samples.at(-1)[name])} ${text("total")}</div>`)}
      <div>${text("waitingInAll")}<b>${number(sum(waiting.map((queue) => queue.messages)))}</b></div>
    </div>
    ${chart(series, samples.at(-1).at)}`;
}

function chart(series, now) {
  const highest = Math.max(1, ...series.flatMap((each) => each.points.map((point) => point[1])));
  const power = 10 ** Math.floor(Math.log10(highest)), top = [1, 2, 5, 10].find((step) => step * power >= highest) * power;
  const x = (at) => RIGHT - ((now - at) / SPAN_SECONDS) * (RIGHT - LEFT), y = (value) => BOTTOM - (value / top) * (BOTTOM - TOP);
  return html`<svg id="flow" role="img" aria-label=${text("chart")} viewBox="0 0 720 200">
    ${[0, top / 2, top].map((level) => svg`<line x1=${LEFT} x2=${RIGHT} y1=${y(level)} y2=${y(level)}></line>
      <text x=${LEFT - 6} y=${y(level) + 4} text-anchor="end">${number(level, 1)}</text>`)}
    ${[5, 4, 3, 2, 1].map((minutes) => svg`<text x=${x(now - 60 * minutes)} y=${BOTTOM + 22} text-anchor="middle">−${minutes} min</text>`)}
    ${series.map(({ name, points }) => svg`<polyline class=${name} points=${points.map(([at, value]) => `${x(at).toFixed(1)},${y(value).toFixed(1)}`).join(" ")}></polyline>`)}
  </svg>`;
}

const count = (value) => html`<td class="number">${number(value)}</td>`;
const bar = (share, kind) => html`<td class="bar ${kind}"><svg viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true">
  <rect width=${Math.max(0.5, 100 * share)} height="10"></rect></svg></td>`;

/** Returns a table, or the text `empty` if it has no rows. `heads` are names of texts; a "#" marks a column of numbers. */
function table(title, heads, rows, empty) {
  if (!rows.length) return html`<p>${text(empty)}</p>`;
  const head = (name) => (name ? html`<th scope="col" class=${name.startsWith("#") ? "number" : ""}>${text(name.replace("#", ""))}</th>` : html`<td></td>`);
  return html`<table aria-label=${text(title)}><thead><tr>${heads.map(head)}</tr></thead><tbody>${rows}</tbody></table>`;
}

function latency(cumulative) {
  const bounds = Object.entries(cumulative), all = cumulative["+Inf"];
  const rows = bounds.flatMap(([bound, upTo], at) => {
    const messages = upTo - (bounds[at - 1]?.[1] ?? 0);
    const name = bound === "+Inf" ? text("beyond") : `${text("within")} ${number(1000 * bound, 1)} ms`;
    return messages ? [html`<tr><td>${name}</td>${bar(messages / all, bound <= 1 ? "" : "bad")}${count(messages)}</tr>`] : [];
  });
  return table("latency", ["", "", "#messages"], rows, "noDelivery");
}

function failures(counters) {
  const found = ["refused", "parked", "retried", "discarded"].flatMap((name) => Object.entries(counters[name]).map((each) => [name, ...each]));
  const most = Math.max(...found.map((each) => each[2]));
  const rows = found.map(([name, label, messages]) => html`<tr><td>${text(name)} ${label}</td>${bar(messages / most, name)}${count(messages)}</tr>`);
  return table("failures", ["what", "", "#messages"], rows, "nothingFailed");
}

function queues(waiting) {
  const rows = waiting.map((queue) => html`<tr><td>${queue.name}</td>${bar(queue.messages / waiting[0].messages, queue.consumers ? "" : "warn")}
    ${count(queue.messages)}${queue.consumers ? count(queue.consumers) : html`<td class="number warn">${text("noReader")}</td>`}</tr>`);
  return table("waiting", ["queue", "", "#messages", "#readers"], rows, "nothingWaits");
}

function clients(connected) {
  const rows = connected.map((client) => html`<tr><td>${client.id}</td><td>${client.vhost}</td>${count(client.connections)}</tr>`);
  return table("whoConnected", ["client", "vhost", "#connections"], rows, "noClient");
}

function parts(all) {
  const kind = (part) => text(`part ${part.kind}`).replace(/^part /, "");
  const rows = all.map((part) => html`<tr><td>${kind(part)} ${part.name}</td><td class=${part.health}>${text(part.health)}</td><td>${reason(part.why)}</td></tr>`);
  return table("parts", ["part", "state", "reason"], rows, "unknown");
}
