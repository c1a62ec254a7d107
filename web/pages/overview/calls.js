// Whom to call: the recipients that are not served, and the senders that are in trouble.

import { html } from "/vendor/lit-html.js";
import { atMost, counted, hour, short, span } from "../names.js";
import { DAY_SECONDS, messagesAt, openSearch } from "../operations.js";
import { text } from "../texts.js";

export const NAMES_SHOWN = 6;
const CALLS_SHOWN = 5;

export const isCutOff = (call) => !["not_acknowledging", "busy", "unknown"].includes(call.reason);
export const recipientOf = (call) => (call.recipient ? short(call.recipient) : text("aRecipient"));

/** A test client, or a client of which nothing is known, gets a row only when something waits. */
export function isIdle(call) {
  const isAwaited = call.messages || call.overdue || call.rejected;
  return (call.is_test || call.reason === "unknown") && !isAwaited;
}

export function whomToCall(figures) {
  const senders = figures.sender_calls.map((call) => senderRow(call, figures.at));
  return html`<section id="calls" class="box">
    <h2>${text("toCall")}</h2>
    ${recipients(figures)}
    ${senders.length ? html`<div id="senders">${foldedList(senders)}</div>` : ""}
  </section>`;
}

function recipients({ calls, sender_calls, causes, at }) {
  if (!calls) {
    const isBrokerDown = causes.some((each) => each.kind === "broker");
    return html`<p>${text(isBrokerDown ? "allCutOff" : "callsUnwatched")}</p>`;
  }
  const rows = calls.filter((call) => !isIdle(call)).map((call) => recipientRow(call, at));
  const isUnknown = calls.some((call) => call.reason === "unknown");
  return [
    isUnknown ? html`<p>${text("callsUnknown")}</p>` : "",
    rows.length ? foldedList(rows) : "",
    rows.length || isUnknown ? "" : html`<p class="good">${text("nobodyToCall")}</p>`,
    idleClients(calls, sender_calls),
  ];
}

function idleClients(calls, senderCalls) {
  const hasRow = (call) => senderCalls.some((each) => each.client === call.client);
  const idle = calls.filter((call) => isIdle(call) && isCutOff(call) && !hasRow(call));
  if (!idle.length) {
    return "";
  }
  const names = idle.map((call) => short(call.client));
  return html`<p class="quiet">${text("idleTests")}${atMost(NAMES_SHOWN, names).join(", ")}</p>`;
}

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

function recipientRow(call, now) {
  const parties = call.parties?.map(short).join(", ");
  return html`<li class=${isCutOff(call) ? "cut" : "late"}>
    <p>
      ${who(call, isCutOff(call) ? "bad" : "warn")}<br />
      ${parties ? html`${text("concerns")}<b>${parties}</b><br />` : ""}
      ${call.since ? `${text("atLeastSince")} ${hour(call.since)} (${span(now - call.since)})` : ""}
      <span class="quiet">vhost&nbsp;${call.vhosts.join(", ")}</span>
    </p>
    ${whatWaits(call)}
    <p class="phone">${telephone(call.phone)}</p>
  </li>`;
}

function whatWaits(call) {
  const { rejected, overdue, messages } = call;
  const cases = isCutOff(call) ? call.cases : 0;
  const [lead = text("nothingWaiting"), ...more] = [
    rejected && counted(rejected, "casesRejected"),
    cases && counted(cases, "casesWait"),
    !cases && overdue && counted(overdue, "overdueMessages"),
    messages && counted(messages, "inInbox"),
  ].filter(Boolean);
  const state = overdue && overdue >= cases ? "overdue" : "delivered";
  const traces = messagesAt({ to: call.client, state, since: DAY_SECONDS });
  return html`<div>
    <b>${lead}</b>
    <p class="quiet">${more.join(" · ")}</p>
    ${cases || overdue || messages ? html`<a href=${traces}>${text("seeWaiting")}</a>` : ""}
  </div>`;
}

/** Draws a client that is over a quota, or does not read its answers or its error reports. */
function senderRow(call, now) {
  const state = call.reason === "not_listening" ? "unreported" : "refused";
  const search = () => openSearch({ id: call.client, state, since: DAY_SECONDS });
  const ago = text("ago").replace("{}", span(Math.max(0, now - call.last_at)));
  return html`<li class="late">
    <p>${who(call, "warn")}<br />${text("lastTime")} ${hour(call.last_at)} (${ago})</p>
    <div>
      <b>${counted(call.count, `sent ${call.reason}`)}</b><br />
      <button class="plain" @click=${search}>${text(`see ${state}`)}</button>
      <p class="quiet">${text(`advice ${call.reason}`)}</p>
    </div>
    <p class="phone">${call.recipient ? bothPhones(call) : telephone(call.phone)}</p>
  </li>`;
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
