// Whether messages pass, and if not, why. It is about real rescues, and ignores test clients.

import { html } from "/vendor/lit-html.js";
import { advice, sentence } from "../health.js";
import { clock, counted, short, span } from "../names.js";
import { fewThenAll, withCode } from "../parts.js";
import { text, told } from "../texts.js";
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
function reservations({ passing, rooms, cut_off, over_quota, overdue }) {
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
  if (["unwatched", "unasked"].includes(rooms) && !overdue) {
    return text("butUnknown");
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
  const reasons = [...new Set(details.map(told))].filter(Boolean).map(withCode);
  const places = names.filter((name) => name !== "all");
  return html`<li>
    <b class=${health}>${sentence(kind)}</b>
    <div>
      ${fewThenAll(NAMES_SHOWN, places, ", ")} ${places.length && reasons.length ? "—" : ""}
      ${fewThenAll(DETAILS_SHOWN, reasons, " · ")}
    </div>
    <p class="quiet">${withCode(advice(kind))}</p>
  </li>`;
}
