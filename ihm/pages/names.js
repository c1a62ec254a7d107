// How parties, times and states are shown.

import { locale, text } from "./texts.js";

const SIGNS = {
  sent: "→", delivered: "●", acknowledged: "✓", failed: "✕", retried: "↻", parked: "‖", refused: "✕", expired: "⌛",
  discarded: "–", lost: "!", unknown: "?",
};
const FORCES = new Map([["health", "SAMU"], ["fire", "SDIS"]]);
export const isWrong = (state) => ["failed", "refused", "expired", "parked", "lost"].includes(state);
export const sign = (state) => SIGNS[state] ?? "?";

/** "refusé 300" */
export const stateOf = (message) => text(message.state) + (message.code && !(message.code === 500 && message.state === "acknowledged") ? ` ${message.code}` : "");

/** fr.fire.nexsis.sdis-50 → SDIS 50; fr.health.robot-v2 → Robot SAMU v2 */
export function short(id) {
  const last = id.split(".").at(-1), force = id.split(".")[1], robot = /^robot[-_]?(.*)$/i.exec(last);
  if (robot) return ["Robot", FORCES.get(force) ?? force, robot[1]].filter(Boolean).join("\u00a0");
  const found = /^(sdis|samu|codis)[-_]?0*(\d\w*)$/i.exec(last);
  return found ? `${found[1].toUpperCase()}\u00a0${found[2]}` : last;
}

const sameDay = (one, other) => one.toDateString() === other.toDateString();

/** Epoch seconds as the hour, with the day when it is another one. */
export function hour(seconds) {
  const at = new Date(1000 * seconds);
  const form = sameDay(at, new Date()) ? { timeStyle: "short" } : { dateStyle: "short", timeStyle: "short" };
  return new Intl.DateTimeFormat(locale(), form).format(at);
}

export const exact = (moment) =>
  new Intl.DateTimeFormat(locale(), { dateStyle: "short", timeStyle: "medium" }).format(new Date(moment));

/** "45 s", "12 min", "3 h 05" */
export function span(seconds) {
  const minutes = Math.floor(seconds / 60);
  if (minutes < 1) return `${Math.max(0, Math.floor(seconds))}\u00a0s`;
  return minutes < 60 ? `${minutes}\u00a0min` : `${Math.floor(minutes / 60)}\u00a0h\u00a0${String(minutes % 60).padStart(2, "0")}`;
}

export const duration = (ms) =>
  ms < 1000 ? `${Math.max(1, Math.round(ms))} ms` : `${new Intl.NumberFormat(locale(), { maximumFractionDigits: 1 }).format(ms / 1000)} s`;
