// How parties, times and states are shown.

import { html } from "../vendor/lit-html.js";
import { post } from "./api.js";
import { locale, text } from "./texts.js";

const UNIT_SECONDS = { day: 86400, hour: 3600, minute: 60 };
const SIGNS = {
  sent: "→",
  delivered: "●",
  acknowledged: "✓",
  failed: "✕",
  retried: "↻",
  parked: "‖",
  refused: "✕",
  expired: "⌛",
  discarded: "–",
  lost: "!",
  overdue: "!",
  partial: "!",
  resent: "✕",
  unknown: "?",
};
export const sign = (state) => SIGNS[state] ?? "?";

/**
 * Returns the state that a message is shown in. Beyond the hub's own states, it is "overdue",
 * "partial" if the hub left a part out, or "resent" if the hub refused another body with the id of
 * an acknowledged message. One that expired in its inbox is "expired", as for the operators.
 */
export function shownState({ state, reason, code, kind }) {
  if (state === "delivered" && reason === "overdue") {
    return "overdue";
  }
  if (state === "refused" && reason === "expired" && code === 500) {
    return "expired";
  }
  // An error report has the code that it reports. 500 is about a spare copy of a message that has
  // arrived.
  const hasFault =
    code && code !== 500 && kind !== "Error" && ["delivered", "acknowledged"].includes(state);
  if (!hasFault) {
    return state;
  }
  return code === 600 ? "partial" : "resent";
}

/** Returns "overdue" or "wrong" for a message that needs somebody's attention, else "". */
export function troubleOf(message) {
  const state = shownState(message);
  if (state === "overdue") {
    return "overdue";
  }
  return ["failed", "refused", "expired", "parked", "lost", "partial", "resent"].includes(state)
    ? "wrong"
    : "";
}

/** Draws a message's state, such as "✕ refusé 300". */
export function badge(message) {
  const state = shownState(message);
  const hasCode = message.code && !(message.code === 500 && state === "acknowledged");
  const code = hasCode ? ` ${message.code}` : "";
  return html`<span class="badge ${state}">${sign(state)} ${text(state)}${code}</span>`;
}

/** Draws the mark of an exercise, and nothing for a real message. */
export const exerciseMark = (message) =>
  message.is_exercise ? html`<span class="exercise">${text("exercise")}</span> ` : "";

/** Draws the mark of a message that was delivered more than once, and nothing for another. */
export const duplicateMark = ({ reason }) =>
  reason === "duplicate" ? html`<span class="warn duplicate">${text("duplicate")}</span> ` : "";

/** Returns a model's name and its label, which may begin with that name. */
export const titled = (name, label) => (label.startsWith(name) ? label : `${name} ${label}`);

/**
 * Returns the form of a text that agrees with a count. A "|" parts its singular from its plural.
 */
export function agreeing(count, name) {
  const [one, several = one] = text(name).split("|");
  return new Intl.PluralRules(locale()).select(count) === "one" ? one : several;
}

/** Returns "2 dossiers". */
export const counted = (count, name) =>
  `${count.toLocaleString(locale())}\u00a0${agreeing(count, name)}`;

// by id; the server alone knows the rule (docs/reference/national.md#names)
const names = new Map();

/**
 * Keeps names that the server has given, as {id: name}. No line breaks between "SAMU" and its
 * number.
 */
export function keepNames(given) {
  for (const [id, name] of Object.entries(given)) {
    names.set(id, name.replace(/ (?=v?\d)|(?<=^Robot) /g, "\u00a0"));
  }
}

/**
 * Asks the server for the names that are not known yet. If it does not answer, the next call asks
 * again.
 */
export async function learnNames(ids) {
  const missing = [...new Set(ids)].filter((id) => id && !names.has(id));
  if (missing.length) {
    keepNames(await post("/api/names", missing.join("\n")).catch(() => ({})));
  }
}

/** Returns a party's name, or the last part of its id until the name is known. */
export const short = (id) => names.get(id) ?? id.split(".").at(-1);

const sameDay = (one, other) => one.toDateString() === other.toDateString();

/**
 * Epoch seconds as the hour, with the day when it is another one. The `timeStyle` "medium" adds the
 * seconds.
 */
export function hour(seconds, timeStyle = "short") {
  const at = new Date(1000 * seconds);
  const form = sameDay(at, new Date()) ? { timeStyle } : { dateStyle: "short", timeStyle };
  return new Intl.DateTimeFormat(locale(), form).format(at);
}

export const exact = (moment) =>
  new Intl.DateTimeFormat(locale(), { dateStyle: "short", timeStyle: "medium" }).format(
    new Date(moment),
  );

/** "45 s", "12 min", "3 h 05" */
export function span(seconds) {
  const minutes = Math.floor(seconds / 60);
  if (minutes < 1) {
    return `${Math.max(0, Math.floor(seconds))}\u00a0s`;
  }
  return minutes < 60
    ? `${minutes}\u00a0min`
    : `${Math.floor(minutes / 60)}\u00a0h\u00a0${String(minutes % 60).padStart(2, "0")}`;
}

/**
 * Returns the time from now to a moment in epoch seconds: "à l'instant", "il y a 12 min", "dans 2
 * h".
 */
export function ago(seconds) {
  const ahead = seconds - Date.now() / 1000;
  const [unit, length] =
    Object.entries(UNIT_SECONDS).find(([, each]) => Math.abs(ahead) >= each) ?? [];
  return unit
    ? new Intl.RelativeTimeFormat(locale(), { style: "short" }).format(
        Math.trunc(ahead / length),
        unit,
      )
    : text("justNow");
}

/** Returns a person's age as "67 ans" for P67Y. Any other text stays as it is. */
export function age(written) {
  const [, count, letter] = /^P(\d+)([YMWD])$/.exec(written) ?? [];
  const unit = { Y: "year", M: "month", W: "week", D: "day" }[letter];
  return unit
    ? Number(count).toLocaleString(locale(), { style: "unit", unit, unitDisplay: "long" })
    : written;
}

export const duration = (ms) =>
  ms < 1000 ? `${Math.max(1, Math.round(ms))} ms` : `${number(ms / 1000, 1)} s`;

/** Epoch seconds as the time of day. */
export const clock = (seconds, timeStyle = "short") =>
  new Intl.DateTimeFormat(locale(), { timeStyle }).format(1000 * seconds);

export const number = (value, digits = 0) =>
  new Intl.NumberFormat(locale(), { maximumFractionDigits: digits }).format(value);
