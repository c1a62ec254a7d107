// The state of a case's exchange with one partner (validators/case/).

import { html } from "/vendor/lit-html.js";
import { age, ago, counted, exact, hour, short } from "../names.js";
import { text } from "../texts.js";

const ANSWER_COLOURS = { ACCEPTEE: "good", REFUSEE: "bad" };
const PARTS = ["situation", "requests", "vehicles"];

const joined = (parts, gap = " · ") => parts.filter(Boolean).join(gap);
const lastPart = (id) => id.split(".").at(-1);

/** Draws the state between the client `own` and one partner, and says which parts are unknown. */
export function caseState({ state, labels, unread, parties }, own) {
  const facts = factsOf(state, (field, code) => labels[field]?.[code] || code);
  const unknown = PARTS.filter((part) => state.unknown_parts.includes(part));
  if (!facts.length && !unknown.length) {
    return "";
  }
  const partners = parties.filter((each) => each !== own).map(short);
  return html`<section class="box case" aria-label=${text("caseState")}>
    <h2>${text("exchangeWith")} ${partners.join(", ") || short(own)}</h2>
    ${unknown.length ? unknownParts(unknown, unread) : ""}
    ${facts.length ? html`<dl>${facts.map(fact)}</dl>` : ""}
    ${state.has_other_models ? html`<p class="hint">${text("otherModels")}</p>` : ""}
  </section>`;
}

/** Returns [name, view] for each fact that is known. `label(field, code)` gives a code's words. */
function factsOf(state, label) {
  const { priority, notes, vehicles, requests } = state;
  const victims = state.victims.map((each, index) => victim(each, index, label));
  const facts = {
    reason: state.reason?.label || state.reason?.code,
    state: ending(state),
    priority: priority && joined([...new Set([priority, label("priority", priority)])]),
    opened: when(state.opened_at),
    place: place(state.place),
    notes: notes.length && notes.map((each) => html`<p>${each.text}</p>`),
    victims: victims.length ? victims : state.victim_count.toLowerCase(),
    requests:
      requests.length &&
      requests.map((each, index) =>
        request(each, requests.length > 1 ? `${index + 1}. ` : "", label),
      ),
    vehicles: vehicles.length && vehicles.map((each) => vehicle(each, label)),
  };
  return Object.entries(facts).filter(([, value]) => value);
}

const fact = ([name, value]) => html`
  <dt>${text(name)}</dt>
  <dd>${value}</dd>
`;

const unknownParts = (parts, unread) =>
  html`<p class="warn unknown-state">
    <b>${text("stateUnknown")}</b> ${parts.map((part) => text(`part ${part}`)).join(", ")}.
    ${unread ? counted(unread, "unreadMessages") : text("undefinedMeaning")}
  </p>`;

function ending({ is_cancelled, is_closed }) {
  if (is_cancelled) {
    return text("cancelledCase");
  }
  return is_closed ? text("closedCase") : "";
}

function when(written) {
  const seconds = Date.parse(written) / 1000;
  if (Number.isNaN(seconds)) {
    return "";
  }
  return html`<span class="quiet" title=${exact(written)}>${hour(seconds)}, ${ago(seconds)}</span>`;
}

function place({ name, address, city, kind, position }) {
  const coordinates = position && `${position.lat}, ${position.lon}`;
  return joined([name, address, city, kind], ", ") || coordinates;
}

const born = (day) => day && `${text("born")} ${day.split("-").reverse().join("/")}`;

function victim(person, index, label) {
  const name = person.name || `${text("victim")} ${index + 1}`;
  const details = joined([
    age(person.age) || born(person.birth_date),
    label("sex", person.sex),
    person.diagnosis?.label,
    label("orientation", person.orientation),
  ]);
  const notes = person.notes.map((note) => html`<p class="quiet">${note.text}</p>`);
  return html`<div><b>${name}</b> ${details}${notes}</div>`;
}

function vehicle({ id, name, status, status_at, is_cancelled }, label) {
  const words = is_cancelled ? text("cancelledVehicle") : label("status", status);
  return html`<p>
    <b>${name || lastPart(id)}</b> ${words || text("noStatus")} ${when(status_at)}
  </p>`;
}

const request = (asked, number, label) =>
  html`<p>
    ${number}${label("purpose", asked.purpose) || lastPart(asked.id)} : ${outcome(asked)}
  </p>`;

function outcome({ is_cancelled, answers, at }) {
  if (is_cancelled) {
    return html`<b>${text("cancelledRequest")}</b>`;
  }
  const last = answers.at(-1);
  if (!last) {
    return html`<b class="warn">${text("noAnswer")}</b> ${when(at)}`;
  }
  const words = text(`answer ${last.answer}`).replace(/^answer /, "");
  return html`<b class=${ANSWER_COLOURS[last.answer] ?? "warn"}>${words}</b> ${when(last.at)}`;
}
