// The operators' search: whose message, and where is it. Rows of all clients, never a body.

import "./printing.js";
import { html, render } from "/vendor/lit-html.js";
import { get } from "./api.js";
import { causeOf } from "./cause.js";
import { drawWith, update } from "./drawing.js";
import { badge, counted, exact, exerciseMark, learnNames, short, span } from "./names.js";
import { alertLine, command, empty, loading, withCode } from "./parts.js";
import { main } from "./shell.js";
import { addTexts, text, told } from "./texts.js";

addTexts({
  moreFilters: ["Plus de filtres", "More filters"],
  clientOrId: ["Client ou identifiant", "Client or id"],
  period: ["Pendant", "During"],
  sixHours: ["six heures", "six hours"],
  start: ["Depuis", "Since"],
  until: ["Jusqu'à (sinon maintenant)", "Until (else now)"],
  find: ["Chercher", "Search"],
  usualPeriod: ["10 min (id, état : tout)", "10 min (id, state: any)"],
  rejected: ["rejeté de sa file", "rejected in its inbox"],
  serverSilent: [
    "Le serveur de ces pages ne répond pas. Réessayez.",
    "The server of these pages does not answer. Try again.",
  ],
  showAll: ["Tout afficher", "Show all"],
  olderMessages: ["Messages plus anciens", "Older messages"],
  widenPeriod: [
    "Essayez une période plus longue, d'autres mots ou un autre filtre.",
    "Try a longer period, other words or another filter.",
  ],
  toTheEnd: ["jusqu'à la fin", "to the end"],
  waitingState: ["en attente", "waiting"],
  over_quota: ["refusé pour le quota", "refused for quota"],
  unread_answers: ["réponse refusée pour le quota", "answer refused for quota"],
  inboxVhost: ["Vhost du destinataire", "Recipient's vhost"],
  minutes: ["dix minutes", "ten minutes"],
  hour: ["une heure", "one hour"],
  day: ["un jour", "one day"],
  sevenDays: ["sept jours", "seven days"],
  thirtyDays: ["trente jours", "thirty days"],
});

export const DAY_SECONDS = 86400;
const ROWS = 20;
const TIMEOUT_MS = 60000;
const STATES = [
  "overdue",
  "refused",
  "rejected",
  "over_quota",
  "unread_answers",
  "parked",
  "unreported",
  "lost",
  "failed",
  "retried",
  "expired",
  "discarded",
  "delivered",
  "acknowledged",
];
const PERIODS = [
  ["600", "minutes"],
  ["3600", "hour"],
  ["21600", "sixHours"],
  ["86400", "day"],
  ["604800", "sevenDays"],
  ["2592000", "thirtyDays"],
];

const state = {
  criteria: {},
  hasStart: false, // whether the field "Since" is filled
  found: null,
  problem: "",
  unfolded: null, // the message whose trace is shown
  rowCount: ROWS,
};

export const messagesAt = (criteria) => `/exploitation/messages?${new URLSearchParams(criteria)}`;
export const openSearch = (criteria) => location.assign(messagesAt(criteria));

export function show() {
  drawWith(() => render(page(state), main));
  search();
  addEventListener("popstate", search);
  addEventListener("beforeprint", showAll);
  addEventListener("keydown", (event) => {
    if (event.key === "/" && !event.target.closest("input, select")) {
      event.preventDefault();
      main.querySelector("input").focus();
    }
  });
}

// ---- requests ----

function submit(event) {
  event.preventDefault();
  const fields = [...new FormData(event.target)].map(([name, value]) => [name, value.trim()]);
  const address = messagesAt(fields.filter(([, value]) => value));
  if (address !== location.pathname + location.search) {
    history.pushState(null, "", address);
  }
  search();
}

const noteStart = ({ currentTarget }) =>
  update(state, { hasStart: Boolean(currentTarget.elements.start.value) });

const showAll = () => update(state, { rowCount: Infinity });

/** Searches what the page's address asks for. */
async function search() {
  const criteria = Object.fromEntries(new URLSearchParams(location.search));
  // While a search runs, the last one's rows must not pass for its answer.
  update(state, { criteria, hasStart: Boolean(criteria.start), found: null, problem: "" });
  for (const field of main.querySelectorAll("[name]")) {
    field.value = criteria[field.name] ?? "";
  }

  const { found, problem } = await find(criteria);
  if (state.criteria !== criteria) {
    return;
  }
  const isOnlyOneWaiting = criteria.to && found?.messages.length === 1;
  const unfolded = isOnlyOneWaiting ? found.messages[0] : null;
  update(state, { found, problem, unfolded, rowCount: ROWS });
}

async function find(criteria) {
  const query = new URLSearchParams(criteria);
  if (criteria.start) {
    query.set("start", new Date(criteria.start) / 1000);
  }
  if (criteria.until) {
    const hasSeconds = criteria.until.split(":").length > 2;
    // To the end of that second or minute.
    query.set("until", new Date(criteria.until) / 1000 + (hasSeconds ? 1 : 60));
  }
  try {
    const found = await get(`/api/operations?${query}`, {
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    await learnNames(found.messages.flatMap((each) => [each.sender, each.client, each.recipient]));
    return { found, problem: "" };
  } catch (error) {
    if (error.status === 401) {
      location.reload();
    }
    return { found: null, problem: error.status ? error.message : text("serverSilent") };
  }
}

// ---- views ----

const page = ({ criteria, found, problem }) =>
  html`<div id="search" class="stack">
    <h1>${text("operations")}</h1>
    ${searchForm(criteria)} ${alertLine(problem, "note warn")}
    ${found?.notes.map((note) => html`<p class="note warn">${inLocalTime(note)}</p>`)}
    ${found?.searched.map((line) => html`<p class="quiet searched">${inLocalTime(line)}</p>`)}
    ${found ? results(found) : ""} ${found?.rest ? olderLink(found.rest) : ""}
    ${found || problem ? "" : loading()}
  </div>`;

const inLocalTime = (sentence) =>
  withCode(
    told(sentence).replace(/(\d{4}-\d\d-\d\d) ([\d:]{8}Z)/g, (_, day, at) => exact(`${day}T${at}`)),
  );

/** Returns epoch seconds as the value of a field for a local time. */
function fieldTime(seconds) {
  const offsetSeconds = 60 * new Date(1000 * seconds).getTimezoneOffset();
  return new Date(1000 * (seconds - offsetSeconds)).toISOString().slice(0, 19);
}

/** Draws the link to what a cut list has left out. `start` is null if the period has none. */
function olderLink([start, until]) {
  const period = { start: start ? fieldTime(start) : "", since: "", until: fieldTime(until) };
  return html`<p>
    <a href=${messagesAt({ ...state.criteria, ...period })}>${text("olderMessages")}</a>
  </p>`;
}

const searchForm = ({ from, to, model, vhost, start, until }) =>
  html`<form class="box stack" role="search" @submit=${submit} @input=${noteStart}>
    <div class="criteria">
      ${input("id", "clientOrId", "search")}
      ${choice("state", "state", [["", "all"], ["waiting", "waitingState"], ...STATES.map((name) => [name, name])])}
      ${choice("since", "period", [["", state.hasStart ? "toTheEnd" : "usualPeriod"], ...PERIODS])}
      <button class="main">${text("find")}</button>
    </div>
    <details ?open=${from || to || model || vhost || start || until}>
      <summary>${text("moreFilters")}</summary>
      <div class="criteria">
        ${input("from", "sender")} ${input("to", "recipient")} ${input("model", "model")}
        ${input("vhost", "inboxVhost")} ${input("start", "start", "datetime-local")}
        ${input("until", "until", "datetime-local")}
      </div>
    </details>
  </form>`;

const input = (name, label, type = "text") =>
  html`<label>${text(label)}<br /><input name=${name} type=${type} step="any" /></label>`;

const choice = (name, label, options) =>
  html`<label>
    ${text(label)}<br />
    <select name=${name}>
      ${options.map(([value, word]) => html`<option value=${value}>${text(word)}</option>`)}
      ${otherOption(state.criteria[name], options)}
    </select>
  </label>`;

/** An address may have a value that is not on offer. It applies, so it is shown. */
const otherOption = (value, options) =>
  value && !options.some(([offered]) => offered === value)
    ? html`<option value=${value}>${Number(value) > 0 ? span(Number(value)) : value}</option>`
    : "";

function results({ messages, has_searched }) {
  if (!messages.length) {
    return has_searched ? empty(text("noMatch"), text("widenPeriod")) : "";
  }
  const further = messages.length - state.rowCount;
  return html`
    <div class="box">
      <h2>${counted(messages.length, "caseMessages")}</h2>
      <table>
        <tr>
          <th>${text("time")}</th>
          <th>${text("sender")} → ${text("recipient")}</th>
          <th>${text("model")}</th>
          <th>${text("state")}</th>
        </tr>
        ${messages.slice(0, state.rowCount).map(row)}
      </table>
    </div>
    ${further > 0 ? html`<button @click=${showAll}>${text("showAll")} (+${further})</button>` : ""}
  `;
}

function row(message) {
  const { sender, client, recipient, outcome } = message;
  const isUnfolded = state.unfolded === message;
  const toggle = () => update(state, { unfolded: isUnfolded ? null : message });
  return html`
    <tr>
      <td>${exact(message.stages[0]?.at)}</td>
      <td>
        <button class="plain" aria-expanded=${isUnfolded} @click=${toggle}>
          ${short(sender ?? client ?? "?")} → ${short(recipient ?? "?")}
        </button>
        ${message.case_id ? html`<br /><span class="quiet code">${message.case_id}</span>` : ""}
      </td>
      <td>${message.use_case} ${exerciseMark(message)}</td>
      <td>
        ${stateBadge(message)} ${outcome === "discarded" ? html`<br />${told(message.state)}` : ""}
        ${message.unreported ? html`<br /><b class="bad">${text("unreported")}</b>` : ""}
      </td>
    </tr>
    ${isUnfolded ? trace(message) : ""}
  `;
}

const stateBadge = ({ outcome, reason, status_code, was_rejected }) =>
  was_rejected
    ? html`<span class="badge refused">✕ ${text("rejected")}</span>`
    : badge({ state: outcome, reason, code: status_code });

const trace = (message) =>
  html`<tr>
    <td colspan="4">
      <p class="code">${message.distribution_id}</p>
      <p class="code">${message.sender ?? message.client ?? "?"} → ${message.recipient ?? "?"}</p>
      <p class="quiet">${told(message.state)}</p>
      ${message.case_id ? caseLink(message.case_id) : ""}
      ${message.cause ? html`<p class="bad cause">${causeOf(message.cause)}</p>` : ""}
      ${message.unreported ? html`<p class="bad">${told(message.unreported)}</p>` : ""}
      ${message.stages.map(stage)} ${message.command ? command(message.command) : ""}
    </td>
  </tr>`;

const caseLink = (id) =>
  html`<p>${text("case")} <a class="code" href=${messagesAt({ id })}>${id}</a></p>`;

const stage = ({ at, what, detail, queue, replica }) =>
  html`<p>
    ${exact(at)} ${told(what)} ${told(detail)} <span class="quiet code">${queue} ${replica}</span>
  </p>`;
