// Whom to call: the recipients that are not served, and the senders that are in trouble.

import { html } from "/vendor/lit-html.js";
import { counted, hour, short, span } from "../names.js";
import { messagesAt, openSearch } from "../operations.js";
import { fewThenAll } from "../parts.js";
import { text } from "../texts.js";

export const NAMES_SHOWN = 6;
const CALLS_SHOWN = 5;
const CONCERNS_ALL_ROOMS = ["broker_down", "broker_alarm", "no_router", "unproven", "held_up"];

export const recipientOf = (call) => (call.recipient ? short(call.recipient) : text("aRecipient"));

/** Draws what the server has decided (`web/operators/diagnosis.py`). */
export function whomToCall({ at, rooms, recipient_calls, sender_calls, idle, clients }, counters) {
  const recipients = recipient_calls.map((call) => recipientRow(call, at));
  const senders = sender_calls.map((call) => senderRow(call, at, counters));
  const colour = rooms === "none_cut_off" ? "good" : "";
  const pointsToNumbers = CONCERNS_ALL_ROOMS.includes(rooms) && clients.some(({ phone }) => phone);
  return html`<section id="calls" class="box">
    <h2>${text("toCall")}</h2>
    ${rooms === "listed" ? "" : html`<p class=${colour}>${text(`rooms ${rooms}`)}</p>`}
    ${pointsToNumbers ? html`<p>${text("numbersBelow")}</p>` : ""}
    ${recipients.length ? foldedList(recipients) : ""} ${idle.length ? idleClients(idle) : ""}
    ${senders.length ? html`<div id="senders">${foldedList(senders)}</div>` : ""}
  </section>`;
}

const idleClients = (ids) =>
  html`<div class="quiet">
    ${text("idleTests")}${fewThenAll(NAMES_SHOWN, ids.map(short), ", ")}
  </div>`;

const foldedList = (rows) => html`
  <ul>
    ${rows.slice(0, CALLS_SHOWN)}
  </ul>
  ${rows.length > CALLS_SHOWN ? furtherRows(rows.slice(CALLS_SHOWN)) : ""}
`;

const furtherRows = (rows) =>
  html`<details>
    <summary>${counted(rows.length, "moreCalls")}</summary>
    <ul>
      ${rows}
    </ul>
  </details>`;

function recipientRow({ status: call, is_cut_off: isCutOff }, now) {
  const parties = call.parties?.map(short).join(", ");
  return html`<li class=${isCutOff ? "cut" : "late"}>
    <p>
      ${who(call, isCutOff ? "bad" : "warn")}<br />
      ${parties ? html`${text("concerns")}<b>${parties}</b><br />` : ""}
      ${call.since ? `${text("atLeastSince")} ${hour(call.since)} (${span(now - call.since)})` : ""}
      <span class="quiet">vhost&nbsp;${call.vhosts.join(", ")}</span>
    </p>
    ${whatWaits(call, isCutOff)}
    <p class="phone">${telephone(call.phone)}</p>
  </li>`;
}

function whatWaits(call, isCutOff) {
  const { rejected, overdue, messages } = call;
  const cases = isCutOff ? call.cases : 0;
  const [lead = text("nothingWaiting"), ...more] = [
    rejected && counted(rejected, "casesRejected"),
    cases && counted(cases, "casesWait"),
    !cases && overdue && counted(overdue, "overdueMessages"),
    messages && counted(messages, "inInbox"),
  ].filter(Boolean);
  const vhost = call.vhosts.join(", "); // a client may have another row, for its other vhosts
  const link = (state, words) =>
    html`<p><a href=${messagesAt({ to: call.client, vhost, state })}>${text(words)}</a></p>`;
  return html`<div>
    <b>${lead}</b>
    <p class="quiet">${more.join(" · ")}</p>
    ${cases || overdue || messages ? link("waiting", "seeWaiting") : ""}
    ${rejected ? link("rejected", "seeRejected") : ""}
  </div>`;
}

/** Draws a client that is over a quota, or does not read its answers or its error reports. */
function senderRow(call, now, counters) {
  const counter = counters.find(
    ({ reason, party }) => reason === call.reason && Object.values(party).includes(call.client),
  );
  const ago = text("ago").replace("{}", span(Math.max(0, now - call.last_at)));
  return html`<li class="late">
    <p>${who(call, "warn")}<br />${text("lastTime")} ${hour(call.last_at)} (${ago})</p>
    <div>
      ${counter && counter.count !== null ? countAndList(counter) : ""}
      <p class="quiet">${text(`advice ${call.reason}`)}</p>
    </div>
    <p class="phone">${call.recipient ? bothPhones(call) : telephone(call.phone)}</p>
  </li>`;
}

/** Draws a counter of `web/operators/counters.py`, and opens the search that it has counted. */
function countAndList({ reason, party, state, since, count, is_cut }) {
  const search = () => openSearch({ ...party, state, since });
  return html`<b>${is_cut ? "≥\u00a0" : ""}${counted(count, `sent ${reason}`)}</b><br />
    <button class="plain" @click=${search}>
      ${text(state === "unreported" ? "see unreported" : "see refused")}
    </button>`;
}

const who = (call, colour) => html`
  <b title=${call.client}>${short(call.client)}</b>
  <b class=${colour}>${text(`call ${call.reason}`).replace("{}", () => recipientOf(call))}</b>
  ${call.is_test ? html`<span class="quiet">(${text("testClient")})</span>` : ""}
`;

const bothPhones = (call) => html`
  <span class="quiet">${short(call.recipient)}</span> ${telephone(call.recipient_phone)}<br />
  <span class="quiet">${short(call.client)}</span> ${telephone(call.phone)}
`;

/** Draws a link to dial, unless the directory has more than one plain number there. */
function telephone(phone) {
  if (!phone) {
    return html`<span class="quiet">${text("noPhone")}</span>`;
  }
  if (!/^\+?[\d .-]+$/.test(phone)) {
    return html`<b>${phone}</b>`;
  }
  return html`<a href="tel:${phone.replace(/[ .-]/g, "")}">${phone}</a>`;
}
