// A case: the state of the exchange with one partner (validators/case/), and one timeline of all its messages.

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
  return { title: agreedTitle(messages), lead: trouble ?? messages[0], worst };
}

/** Returns what all the messages' titles have in common. It stands in where the state gives none. */
function agreedTitle(messages) {
  const titled = messages.filter((each) => each.title);
  const sound = titled.filter((each) => troubleOf(each) !== "wrong");
  const [first = [], ...others] = (sound.length ? sound : titled).map((each) => each.title.split(", "));
  return first.filter((part) => others.every((parts) => parts.includes(part))).join(", ");
}

const joined = (parts, gap = " · ") => parts.filter(Boolean).join(gap);
const when = (written) => {
  const seconds = Date.parse(written) / 1000;
  return Number.isNaN(seconds) ? "" : html`<span class="quiet" title=${exact(written)}>${hour(seconds)}, ${ago(seconds)}</span>`;
};
const born = (day) => day && `${text("born")} ${day.split("-").reverse().join("/")}`;
const lastPart = (id) => id.split(".").at(-1);

/** Draws the state of the exchange between the client `own` and one partner, and says which parts are not known. */
export function caseState({ state, labels, unread, parties }, own) {
  const label = (field, code) => labels[field]?.[code] || code;
  const { place, priority, victims, vehicles, requests } = state;
  const note = (each) => html`<p class="quiet">${each.text}</p>`;
  const victim = (each, index) => html`<div><b>${each.name || `${text("victim")} ${index + 1}`}</b>
    ${joined([age(each.age) || born(each.birth_date), label("sex", each.sex), each.diagnosis?.label, label("orientation", each.orientation)])}${each.notes.map(note)}</div>`;
  const vehicle = (each) => html`<p><b>${each.name || lastPart(each.id)}</b>
    ${each.is_cancelled ? text("cancelledVehicle") : label("status", each.status) || text("noStatus")} ${when(each.status_at)}</p>`;
  const answer = (each) => html`<b class=${ANSWER_COLOURS[each.answer] ?? "warn"}>${text(`answer ${each.answer}`).replace(/^answer /, "")}</b> ${when(each.at)}`;
  const request = (each) => html`<p>${label("purpose", each.purpose) || lastPart(each.id)} :
    ${each.is_cancelled ? html`<b>${text("cancelledRequest")}</b>` : each.answers.length ? answer(each.answers.at(-1)) : html`<b class="warn">${text("noAnswer")}</b> ${when(each.at)}`}</p>`;
  const facts = [
    ["reason", state.reason?.label || state.reason?.code],
    ["state", (state.is_cancelled && text("cancelledCase")) || (state.is_closed && text("closedCase"))],
    ["priority", priority && joined([...new Set([priority, label("priority", priority)])])],
    ["opened", when(state.opened_at)],
    ["place", joined([place.name, place.address, place.city, place.kind], ", ") || (place.position && `${place.position.lat}, ${place.position.lon}`)],
    ["notes", state.notes.length && state.notes.map((each) => html`<p>${each.text}</p>`)],
    ["victims", victims.length ? victims.map(victim) : state.victim_count.toLowerCase()],
    ["requests", requests.length && requests.map(request)],
    ["vehicles", vehicles.length && vehicles.map(vehicle)],
  ].filter(([, value]) => value);
  const unknown = ["situation", "requests", "vehicles"].filter((part) => state.unknown_parts.includes(part));
  if (!facts.length && !unknown.length) return "";
  const partners = parties.filter((each) => each !== own).map(short).join(", ") || short(own);
  return html`<section class="box case" aria-label=${text("caseState")}>
      <h2>${text("exchangeWith")} ${partners}</h2>
      ${unknown.length ? html`<p class="warn unknown-state"><b>${text("stateUnknown")}</b> ${unknown.map((part) => text(`part ${part}`)).join(", ")}.
        ${unread ? counted(unread, "unreadMessages") : text("undefinedMeaning")}</p>` : ""}
      ${facts.length ? html`<dl>${facts.map(([name, value]) => html`<dt>${text(name)}</dt><dd>${value}</dd>`)}</dl>` : ""}
      ${state.has_other_models ? html`<p class="hint">${text("otherModels")}</p>` : ""}</section>`;
}

/** Draws a line for each message, with its contradictions. `link(message, words)` draws a link that opens one. */
export function timeline({ messages, sentences = {}, contradictions = [], is_cut }, chosen, { own, modelOf, link, redraw }) {
  const { case_id: caseId } = chosen, hidden = wholeCase === caseId ? 0 : Math.max(0, messages.length - LINES_SHOWN);
  const contradictionsOf = (message) => contradictions.filter((each) => each.message_id === message.id);
  const partner = (message) => (message.publisher === own ? `→ ${short(message.recipient) || "?"}` : `← ${short(message.sender)}`);
  const words = (message) => {
    const sentence = told(sentences[message.id]) || modelOf(message);
    return message.kind === "Cancel" ? html`<b class="bad">${text("cancellation")}</b> <s>${sentence}</s>` : sentence;
  };
  const line = (message) => html`<li aria-current=${message.id === chosen.id ? "true" : nothing}>
      <span class="hint" title=${exact(1000 * message.at)}>${hour(message.at, "medium")}</span>
      <span class="hint">${partner(message)}</span>${link(message, words(message))}${badge(message)}
      ${contradictionsOf(message).map((each) => html`<p class="warn contradiction"><b>${text("contradiction")}</b> ${told(each)}
        <span class="code">${each.path.replace(/^.*?\.message\./, "")}</span></p>`)}</li>`;
  const shown = messages.filter((message, index) => index >= hidden || message.id === chosen.id || contradictionsOf(message).length);
  return html`<section class="box timeline" aria-label=${text("timeline")}>
      ${hidden ? html`<button class="plain" @click=${() => { wholeCase = caseId; redraw(); }}>${text("more")}</button>` : ""}
      ${is_cut && !hidden ? html`<p class="hint">${text("olderLeftOut")}</p>` : ""}
      <ol>${shown.map(line)}</ol></section>`;
}
