// A case: its state as the server has folded it (web/sandbox/case/), its contradictions, and one timeline of its messages.

import { html, nothing } from "/vendor/lit-html.js";
import { age, ago, badge, counted, exact, hour, short, troubleOf } from "./names.js";
import { text, told } from "./texts.js";

const LINES_SHOWN = 60;
const ANSWER_COLOURS = { ACCEPTEE: "good", REFUSEE: "bad" };
let wholeCase = ""; // the id of the case whose earlier lines were asked for

/**
 * Returns what stands for a case, from its messages, oldest first: its `title`, the message that it opens on (`lead`),
 * and the one whose state it shows (`worst`). A message in trouble is both; an overdue one comes before a failed one.
 */
export function summarise(messages) {
  const trouble = messages.findLast((each) => troubleOf(each) === "overdue") ?? messages.findLast(troubleOf);
  const worst = trouble ?? messages.findLast((each) => each.state !== "acknowledged") ?? messages.at(-1);
  const titled = messages.findLast((each) => each.title && troubleOf(each) !== "wrong") ?? messages.findLast((each) => each.title);
  return { title: titled?.title ?? "", lead: trouble ?? messages[0], worst };
}

const joined = (parts, gap = " · ") => parts.filter(Boolean).join(gap);
const when = (written) => {
  const seconds = Date.parse(written) / 1000;
  return Number.isNaN(seconds) ? "" : html`<span class="quiet" title=${exact(written)}>${hour(seconds)}, ${ago(seconds)}</span>`;
};
const born = (day) => day && `${text("born")} ${day.split("-").reverse().join("/")}`;
const lastPart = (id) => id.split(".").at(-1);

/** Draws what the partner believes. Draws nothing while no content of the case is known. */
export function caseState({ state, labels, unread }) {
  const label = (field, code) => labels[field]?.[code] || code;
  const { place, priority, victims, vehicles, requests } = state;
  const note = (each) => html`<p class="quiet">${each.text}</p>`;
  const victim = (each, index) => html`<div><b>${each.name || `${text("victim")} ${index + 1}`}</b>
    ${joined([age(each.age) || born(each.birth_date), label("sex", each.sex), each.diagnosis?.label, label("orientation", each.orientation)])}${each.notes.map(note)}</div>`;
  const vehicle = (each) => html`<p><b>${each.name || lastPart(each.id)}</b> ${label("status", each.status)} ${when(each.status_at)}</p>`;
  const answer = (each) => html`<b class=${ANSWER_COLOURS[each.answer] ?? "warn"}>${text(`answer ${each.answer}`).replace(/^answer /, "")}</b> ${when(each.at)}`;
  const request = (each) => html`<p>${label("purpose", each.purpose) || lastPart(each.id)} :
    ${each.is_cancelled ? html`<b>${text("cancelledRequest")}</b>` : each.answers.length ? answer(each.answers.at(-1)) : html`<b class="warn">${text("noAnswer")}</b> ${when(each.at)}`}</p>`;
  const facts = [
    ["reason", state.reason?.label || state.reason?.code],
    ["state", (state.is_cancelled && text("cancelledCase")) || (state.is_closed && text("closedCase"))],
    ["priority", priority && joined([...new Set([priority, label("priority", priority)])])],
    ["opened", when(state.opened_at)],
    ["place", joined([place.name, place.address, place.city, place.kind], ", ") || (place.position && `${place.position.lat}, ${place.position.lon}`)],
    ["victims", victims.length ? victims.map(victim) : state.victim_count.toLowerCase()],
    ["notes", state.notes.length && state.notes.map(note)],
    ["requests", requests.length && requests.map(request)],
    ["vehicles", vehicles.length && vehicles.map(vehicle)],
  ].filter(([, value]) => value);
  return facts.length ? html`<section class="box case" aria-label=${text("caseState")}>
      <dl>${facts.map(([name, value]) => html`<dt>${text(name)}</dt><dd>${value}</dd>`)}</dl>
      ${unread ? html`<p class="hint">${counted(unread, "unreadMessages")}</p>` : ""}</section>` : "";
}

/** Draws a line for each message, with its contradictions. `link(message, words, tab)` draws a link that opens one. */
export function timeline({ messages, state, is_cut }, chosen, { modelOf, link, redraw }) {
  const { case_id: caseId } = chosen, hidden = wholeCase === caseId ? 0 : Math.max(0, messages.length - LINES_SHOWN);
  const contradictions = (message) => state?.contradictions.filter((each) => each.message_id === message.id) ?? [];
  const line = (message) => html`<li aria-current=${message.id === chosen.id ? "true" : nothing}>
      <span class="quiet" title=${exact(1000 * message.at)}>${hour(message.at)}</span>
      <span>${short(message.sender)} → ${short(message.recipient) || "?"}</span>
      ${link(message, modelOf(message))}${badge(message)}${link(message, "JSON", "json")}
      ${contradictions(message).map((each) => html`<p class="warn contradiction"><b>${text("contradiction")}</b> ${told(each)}
        <span class="code">${each.path.replace(/^.*?\.message\./, "")}</span></p>`)}</li>`;
  const shown = messages.filter((message, index) => index >= hidden || message.id === chosen.id || contradictions(message).length);
  return html`<section class="box timeline" aria-label=${text("timeline")}>
      ${hidden ? html`<button class="plain" @click=${() => { wholeCase = caseId; redraw(); }}>${text("more")}</button>` : ""}
      ${is_cut && !hidden ? html`<p class="hint">${text("olderLeftOut")}</p>` : ""}
      <ol>${shown.map(line)}</ol></section>`;
}
