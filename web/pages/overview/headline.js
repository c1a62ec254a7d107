// Whether messages pass, and if not, why. It is about real rescues, and ignores test clients.

import { html } from "/vendor/lit-html.js";
import { advice, reason, sentence } from "../health.js";
import { atMost, clock, counted, short, span } from "../names.js";
import { text } from "../texts.js";
import { NAMES_SHOWN, recipientOf } from "./calls.js";

const DETAILS_SHOWN = 3;

export function headline(figures, isFresh) {
  const { at, passing, causes } = figures;
  const but = reservations(figures);
  const words = isFresh ? text(`passing ${passing}`) + but : text("passing unknown");
  return html`<section id="verdict" class="note ${isFresh ? healthOf(figures, but) : "unknown"}">
    <h1 id="health" aria-live="polite">${words}</h1>
    ${
      causes.length
        ? html`<ul id="causes">
            ${causes.map(cause)}
          </ul>`
        : ""
    }
    <p class="quiet">${lastDelivery(figures)}${text("updated")}${clock(at, "medium")}</p>
  </section>`;
}

function healthOf({ passing, causes }, but) {
  if (passing === "none") {
    return "DOWN";
  }
  return passing !== "all" || causes.length || but ? "DEGRADED" : "UP";
}

/** Returns what follows "Messages pass", such as ", except to SAMU 50", or "". */
function reservations({ passing, cut_off, over_quota, overdue }) {
  if (passing !== "all") {
    return "";
  }
  const senders = over_quota.map((call) => short(call.client));
  const exceptions =
    clause("exceptTo", cut_off.map(short), "rooms") +
    clause(cut_off.length ? "andFrom" : "exceptFrom", senders, "senders") +
    clause("towards", [...new Set(over_quota.map(recipientOf))], "rooms");
  if (exceptions) {
    return exceptions;
  }
  return overdue ? text("butLate") + counted(overdue, "areOverdue") : "";
}

/** Returns the text `opening` with the one name, or with the number of several. */
function clause(opening, names, plural) {
  if (!names.length) {
    return "";
  }
  return text(opening) + (names.length > 1 ? counted(names.length, plural) : names[0]);
}

function lastDelivery({ at, last_forwarded_at, minutes }) {
  if (last_forwarded_at) {
    return `${text("lastDelivery").replace("{}", span(at - last_forwarded_at))} · `;
  }
  return minutes ? `${text("noDelivery")} · ` : "";
}

function cause({ kind, health, names, details }) {
  const reasons = [...new Set(details.map(reason))].filter(Boolean);
  const places = names.filter((name) => name !== "all");
  const where = atMost(NAMES_SHOWN, places).join(", ");
  const why = atMost(DETAILS_SHOWN, reasons).join(" · ");
  return html`<li>
    <b class=${health}>${sentence(kind)}</b>
    <p>${withCode([where, why].filter(Boolean).join(" — "))}</p>
    <p class="quiet">${withCode(advice(kind))}</p>
  </li>`;
}

const withCode = (words) =>
  words.split("`").map((piece, at) => (at % 2 ? html`<code>${piece}</code>` : piece));
