// How the reports show figures, times and parties. A figure or a time also carries its plain value,
// which is what a spreadsheet gets when a table is copied.

import { html } from "/vendor/lit-html.js";
import { number, short, span } from "../names.js";
import { locale } from "../texts.js";

export const timeZone = "Europe/Paris";
const DAY = new Intl.DateTimeFormat(locale(), { dateStyle: "short", timeZone });
const MOMENT = new Intl.DateTimeFormat(locale(), {
  dateStyle: "short",
  timeStyle: "short",
  timeZone,
});
const WHOLE = new Intl.NumberFormat(locale());
const PERCENT = new Intl.NumberFormat(locale(), { style: "percent", maximumFractionDigits: 2 });

/** These take the server's ISO texts, and show the time of Paris wherever the reader is. */
const time = (form) => (at) =>
  at ? html`<time datetime=${at}>${form.format(new Date(at))}</time>` : "";
export const day = time(DAY);
export const moment = time(MOMENT);

export const party = (id) => html`<span title=${id}>${short(id)}</span>`;

const figure = (value, words) => html`<data value=${value}>${words}</data>`;

export const count = (value) => (value === null ? "" : figure(value, WHOLE.format(value)));

/** The plain value is in per cent. */
export const percent = (share) =>
  share === null ? "" : figure((100 * share).toFixed(2), PERCENT.format(share));

/** Rounds seconds as `hubex report` does: to three digits, and from two minutes on to a minute. */
function roundedSeconds(seconds) {
  if (seconds >= 120) {
    return span(60 * Math.round(seconds / 60));
  }
  return seconds > 0 && seconds < 1
    ? `${Math.max(1, Math.round(1000 * seconds))}\u00a0ms`
    : `${number(threeDigits(seconds), 2)}\u00a0s`;
}

const threeDigits = (value) => Number(value.toPrecision(3));

export const lasted = (seconds) => figure(seconds, roundedSeconds(seconds));

/** Draws a percentile of times. */
export const waited = (seconds) =>
  seconds === null ? "" : figure(threeDigits(seconds), roundedSeconds(seconds));
