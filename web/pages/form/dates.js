// Dates as a message has them, and as a person types them in the browser's time zone. No DOM.

import { DATE_TIME } from "../model.js";

export const DATE = /^\d{4}-\d\d-\d\d$/;
const TYPED_DATE = /^(\d\d?)\/(\d\d?)\/(\d{4})(?: +(\d\d?)[:h](\d\d)(?::(\d\d))?)?$/;

const twoDigits = (number) => String(Math.trunc(Math.abs(number))).padStart(2, "0");
/** JavaScript reads 31 February as a day of March. */
const exists = (day) => new Date(day).toJSON()?.startsWith(day) ?? false;

/** Returns "2026-01-12T08:42:10+01:00". */
export function dateTime(moment) {
  const offset = -moment.getTimezoneOffset();
  const local = new Date(moment.getTime() + 60_000 * offset).toISOString().slice(0, 19);
  return `${local}${offset < 0 ? "-" : "+"}${twoDigits(offset / 60)}:${twoDigits(offset % 60)}`;
}

/** Returns a message's date in local time and without an offset, or "" if it is no date. */
export function localDate(given, hasTime) {
  const hasForm = (hasTime ? DATE_TIME : DATE).test(given);
  if (!hasForm || !exists(given.slice(0, 10)) || Number.isNaN(Date.parse(given))) {
    return "";
  }
  return hasTime ? dateTime(new Date(given)).slice(0, 19) : given;
}

/** Returns "25/12/2026 14:30" as a message has it. What is no date stays as it was typed. */
export function parseDate(typed, hasTime) {
  const [, day, month, year, hour, minute, second = "0"] = TYPED_DATE.exec(typed.trim()) ?? [];
  const date = year && `${year}-${twoDigits(month)}-${twoDigits(day)}`;
  if (!date || !exists(date) || hasTime !== (hour !== undefined)) {
    return typed;
  }
  if (!hasTime) {
    return date;
  }
  const moment = new Date(`${date}T${twoDigits(hour)}:${minute}:${twoDigits(second)}`);
  return Number.isNaN(moment.getTime()) ? typed : dateTime(moment);
}
