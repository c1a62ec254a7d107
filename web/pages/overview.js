// "Exploitation", for whoever is woken at 3 a.m. From the top: do messages pass, whom to call, what went wrong.
// It asks for the figures every two seconds; when the server is silent, the last ones stay.

import { html, render } from "/vendor/lit-html.js";
import { poll } from "./api.js";
import { charts, clientDays, internals, number } from "./figures.js";
import { advice, reason, sentence } from "./health.js";
import { agreeing, counted, hour, learnNames, short, span } from "./names.js";
import { messagesAt } from "./operations.js";
import { failed } from "./parts.js";
import { locale, text } from "./texts.js";

const CALLS_SHOWN = 5, NAMES_SHOWN = 6, DETAILS_SHOWN = 3;
const PROOF_MS = 6000;

let counters = null, redraw = () => {};
const search = (wanted) => location.assign(messagesAt(wanted));

export async function show(main) {
  main.className = "page overview stack";
  let timer = 0;
  poll("/api/overview/counters", (found, problem) => {
    counters = found?.map((each) => (problem ? { ...each, count: null } : each));
    redraw();
  });
  const draw = (figures, problem) => (redraw = () => render(!figures ? failed(problem) : html`
    ${problem ? html`<p class="note bad" role="alert">${problem}</p>` : ""}
    ${firstScreen(figures, !problem)}${clientDays(figures.clients, search)}${internals(figures)}`, main))();
  await poll("/api/overview", async (figures, problem) => {
    if (!problem) await learnNames(partiesOf(figures));
    clearTimeout(timer);
    draw(figures, problem);
    // The server waits for a frozen router before it answers. Meanwhile its last good news is no proof.
    if (figures?.passing === "all") timer = setTimeout(() => draw({ ...figures, passing: "unproven" }, problem), PROOF_MS);
  });
}

const partiesOf = ({ clients, calls, sender_calls }) =>
  [...clients.map(({ id }) => id), ...[...calls ?? [], ...sender_calls].flatMap((call) => [call.client, call.recipient, ...call.parties ?? []])];
const isCutOff = (call) => !["not_acknowledging", "busy", "unknown"].includes(call.reason);
// Test clients come and go: one gets a row only when something waits for it. So does a client of which nothing is known.
const isIdle = (call) => (call.is_test || call.reason === "unknown") && !call.messages && !call.overdue && !call.rejected;
const recipientOf = (call) => (call.recipient ? short(call.recipient) : text("aRecipient"));

function firstScreen(figures, isFresh) {
  const { at, passing, causes, last_forwarded_at: last } = figures;
  // The headline is about real rescues. A test client has its row below.
  const cut = figures.calls?.filter((call) => !call.is_test && isCutOff(call) && !isIdle(call)) ?? [];
  const overQuota = figures.sender_calls.filter((call) => !call.is_test && call.reason === "over_quota");
  const health = !isFresh ? "unknown" : passing === "none" ? "DOWN" : passing !== "all" || causes.length || cut.length || overQuota.length || figures.overdue ? "DEGRADED" : "UP";
  const except = (words, all, plural) => (all.length ? text(words) + (all.length > 1 ? counted(all.length, plural) : short(all[0].client)) : "");
  const recipients = [...new Set(overQuota.map(recipientOf))];
  const towards = recipients.length ? text("towards") + (recipients.length > 1 ? counted(recipients.length, "rooms") : recipients[0]) : "";
  const but = passing === "all" ? except("exceptTo", cut, "rooms") + except(cut.length ? "andFrom" : "exceptFrom", overQuota, "senders") + towards : "";
  const late = passing === "all" && !but && figures.overdue ? text("butLate") + counted(figures.overdue, "areOverdue") : "";
  const lastOne = last ? `${text("lastDelivery").replace("{}", span(at - last))} · ` : figures.minutes ? `${text("noDelivery")} · ` : "";
  return html`<section id="verdict" class="note ${health}">
      <h1 id="health" aria-live="polite">${isFresh ? text(`passing ${passing}`) + but + late : text("passing unknown")}</h1>
      ${causes.length ? html`<ul id="causes">${causes.map(cause)}</ul>` : ""}
      <p class="quiet">${lastOne}${text("updated")}${new Intl.DateTimeFormat(locale(), { timeStyle: "medium" }).format(1000 * at)}</p>
    </section>
    <section id="calls" class="box"><h2>${text("toCall")}</h2>${calls(figures)}${senderCalls(figures)}</section>
    ${wrong(figures)}
    ${figures.minutes ? charts(figures.minutes, at) : ""}`;
}

const some = (all, most) => [...all.slice(0, most), ...(all.length > most ? [`+${all.length - most}`] : [])];
const withCode = (words) => words.split("`").map((piece, at) => (at % 2 ? html`<code>${piece}</code>` : piece));

function cause({ kind, health, names, details }) {
  const said = some([...new Set(details.map(reason))].filter(Boolean), DETAILS_SHOWN).join(" · ");
  const where = some(names.filter((name) => name !== "all"), NAMES_SHOWN).join(", ");
  return html`<li><b class=${health}>${sentence(kind)}</b>
    <p>${withCode([where, said].filter(Boolean).join(" — "))}</p><p class="quiet">${withCode(advice(kind))}</p></li>`;
}

function calls({ calls: all, sender_calls: senders, causes, at }) {
  if (!all) return html`<p>${text(causes.some((each) => each.kind === "broker") ? "allCutOff" : "callsUnwatched")}</p>`;
  const rows = all.filter((call) => !isIdle(call)).map((call) => callRow(call, at));
  const idle = all.filter((call) => isIdle(call) && isCutOff(call) && !senders.some((each) => each.client === call.client));
  const isUnknown = all.some((call) => call.reason === "unknown");
  return html`${isUnknown ? html`<p>${text("callsUnknown")}</p>` : ""}
    ${rows.length ? list(rows) : isUnknown ? "" : html`<p class="good">${text("nobodyToCall")}</p>`}
    ${idle.length ? html`<p class="quiet">${text("idleTests")}${some(idle.map((call) => short(call.client)), NAMES_SHOWN).join(", ")}</p>` : ""}`;
}

/** Returns the rows of the clients that are over a quota, or do not read their answers or their error reports. */
function senderCalls({ sender_calls: all, at }) {
  const stateOf = (call) => (call.reason === "not_listening" ? "unreported" : "refused");
  const row = (call) => html`<li class="late">
    <p>${who(call, "warn")}<br>${text("lastTime")} ${hour(call.last_at)} (${text("ago").replace("{}", span(Math.max(0, at - call.last_at)))})</p>
    <div><b>${counted(call.count, `sent ${call.reason}`)}</b><br>
      <button class="plain" @click=${() => search({ id: call.client, state: stateOf(call), since: 86400 })}>${text(`see ${stateOf(call)}`)}</button><p class="quiet">${text(`advice ${call.reason}`)}</p></div>
    ${call.recipient ? bothPhones(call) : phoneOf(call)}</li>`;
  return all.length ? html`<div id="senders">${list(all.map(row))}</div>` : "";
}

const list = (rows) => html`<ul>${rows.slice(0, CALLS_SHOWN)}</ul>
  ${rows.length > CALLS_SHOWN ? html`<details><summary>${counted(rows.length - CALLS_SHOWN, "moreCalls")}</summary><ul>${rows.slice(CALLS_SHOWN)}</ul></details>` : ""}`;
const who = (call, colour) => html`<b title=${call.client}>${short(call.client)}</b> <b class=${colour}>${text(`call ${call.reason}`).replace("{}", () => recipientOf(call))}</b>
  ${call.is_test ? html`<span class="quiet">(${text("testClient")})</span>` : ""}`;
const phoneOrNone = (phone) => (phone ? telephone(phone) : html`<span class="quiet">${text("noPhone")}</span>`);
const phoneOf = (call) => html`<p class="phone">${phoneOrNone(call.phone)}</p>`;
const bothPhones = (call) => html`<p class="phone"><span class="quiet">${short(call.recipient)}</span> ${phoneOrNone(call.recipient_phone)}<br>
  <span class="quiet">${short(call.client)}</span> ${phoneOrNone(call.phone)}</p>`;

function callRow(call, now) {
  const cases = isCutOff(call) && call.cases ? counted(call.cases, "casesWait") : "";
  const [lead = text("nothingWaiting"), ...more] = [call.rejected && counted(call.rejected, "casesRejected"),
    cases, !cases && call.overdue && counted(call.overdue, "overdueMessages"),
    call.messages && counted(call.messages, "inInbox")].filter(Boolean);
  const areAllOverdue = call.overdue && (!cases || call.overdue >= call.cases);
  const traces = messagesAt({ to: call.client, state: areAllOverdue ? "overdue" : "delivered", since: 86400 });
  return html`<li class=${isCutOff(call) ? "cut" : "late"}>
    <p>${who(call, isCutOff(call) ? "bad" : "warn")}<br>
      ${call.parties?.length ? html`${text("concerns")}<b>${call.parties.map((party) => short(party)).join(", ")}</b><br>` : ""}
      ${call.since ? `${text("atLeastSince")} ${hour(call.since)} (${span(now - call.since)})` : ""}
      <span class="quiet">vhost\u00a0${call.vhosts.join(", ")}</span></p>
    <div><b>${lead}</b><p class="quiet">${more.join(" · ")}</p>
      ${cases || call.overdue || call.messages ? html`<a href=${traces}>${text("seeWaiting")}</a>` : ""}</div>
    ${phoneOf(call)}</li>`;
}

/** Returns a link to dial, unless the directory has more than one plain number there. */
const telephone = (phone) => (/^\+?[\d .-]+$/.test(phone) ? html`<a href="tel:${phone.replace(/[ .-]/g, "")}">${phone}</a>` : html`<b>${phone}</b>`);

function wrong({ overdue, parked }) {
  if (!counters) return "";
  function figure({ state, since, count, is_cut }) {
    const isKnown = count !== null && (state !== "overdue" || overdue !== null);
    const colour = state === "parked" ? "warn" : "bad";
    return html`<button id="count-${state}" @click=${() => search({ state, since })}>
      <b class=${count ? colour : ""}>${isKnown ? number(count) : "?"}${is_cut ? "+" : ""}</b> ${agreeing(count ?? 2, `count ${state}`)}</button>`;
  }
  const hasUnlisted = parked > counters.find((each) => each.state === "parked").count;
  return html`<section class="numbers" aria-label=${text("wrong")}>${counters.map(figure)}</section>
    ${hasUnlisted ? html`<p class="note warn">${counted(parked, "parkedInAll")} <code>hubex parked list</code></p>` : ""}`;
}
