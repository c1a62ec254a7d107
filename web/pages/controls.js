// The control of one value in a form: a choice, a code that is searched by its words, a date with a picker, or a text.

import { html, nothing } from "/vendor/lit-html.js";
import { ranked } from "./ranking.js";
import { text } from "./texts.js";

const FEW_CODES = 12, MOST_FOUND = 40, LONG_TEXT = 60;
const DATE_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d[+-]\d\d:\d\d$/, DATE = /^\d{4}-\d\d-\d\d$/;
const TYPED_DATE = /^(\d\d?)\/(\d\d?)\/(\d{4})(?: +(\d\d?)[:h](\d\d)(?::(\d\d))?)?$/;

/** `set` takes the new value, `undefined` for none. Each control has what the message says as its property `shown`. */
export function control(about) {
  const { node, guide, given } = about, shown = given === undefined ? "" : typeof given === "object" ? JSON.stringify(given) : String(given);
  if (node.type === "boolean") return choice(about, shown, [["true", text("yes")], ["false", text("no")]]);
  if (node.enum && node.enum.length <= FEW_CODES) return choice(about, shown, guide.codes ?? node.enum.map((code) => [String(code)]));
  if (guide.codes?.length) return code(about, shown);
  if (["date-time", "date"].includes(node.format) || DATE.test(guide.fits ?? "")) return date(about, shown);
  if (about.at.endsWith(".age") && node.pattern) return age(about, shown);
  const { id, bad } = about, change = onChange(about, (written) => read(written, node));
  if (shown.length > LONG_TEXT || shown.includes("\n") || /freetext(\[\d+\])?$/.test(about.at)) {
    return html`<textarea id=${id} rows="3" aria-invalid=${bad} .shown=${shown} @change=${change}></textarea>`;
  }
  return html`<input id=${id} inputmode=${node.type === "integer" ? "numeric" : nothing} placeholder=${guide.fits ? `${text("such")} ${guide.fits}` : nothing} aria-invalid=${bad} .shown=${shown} @change=${change}>`;
}

/** Gives each control what the message says. lit-html compares with what it drew last, not with what was typed since. */
export function synchronise(place) {
  for (const each of place.querySelectorAll("input, select, textarea")) {
    const isTyping = each === document.activeElement && each.localName !== "select" && each.value !== each.agreed;
    if (each.shown === undefined || isTyping) continue;
    if (each.value !== each.shown) each.value = each.shown;
    each.agreed = each.value;
  }
}

const onChange = ({ set }, parse) => ({ target }) => {
  if (target.value === target.agreed) return;
  target.agreed = target.value;
  set(target.value === "" ? undefined : parse(target.value));
};

function read(written, node) {
  if (node.type === "boolean") return written === "true" ? true : written === "false" ? false : written;
  const number = Number(written.replace(",", "."));
  return ["number", "integer"].includes(node.type) && written.trim() && Number.isFinite(number) ? number : written;
}

/** A code's label behind those of its parents. */
const lineage = ([code, own, ...parents]) => [...parents, own || code].join(" › ");

function choice(about, shown, codes) {
  return html`<select id=${about.id} aria-invalid=${about.bad} .shown=${shown} @change=${onChange(about, (written) => read(written, about.node))}>
      <option value=""></option>
      ${!shown || codes.some(([each]) => each === shown) ? "" : html`<option value=${shown}>${shown}</option>`}
      ${codes.map((each) => html`<option value=${each[0]}>${lineage(each)}</option>`)}</select>`;
}

/** A combobox as WAI-ARIA describes it. */
function code(about, shown) {
  const { id, bad, guide: { codes }, memory, draw } = about, search = memory.search?.id === id ? memory.search : null;
  const found = search?.found ?? [], listed = found.slice(0, MOST_FOUND).map(({ row }) => row);
  const chosen = codes.find(([each]) => each === shown), marked = listed[search?.index];
  function look(typed) {
    const results = ranked(codes, typed);
    memory.search = { id, found: results, index: results[0]?.isSure ? 0 : -1 };
    draw();
  }
  const close = () => { memory.search = null; draw(); };
  function take([value]) {
    const input = document.getElementById(id);
    input.value = input.agreed = value;
    memory.search = null;
    about.set(value);
  }
  function keys(event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (marked && ["Enter", "Tab"].includes(event.key)) return take(marked);
    if (step && !search) look("");
    else if (step) {
      search.index = Math.max(0, Math.min(listed.length - 1, search.index + step));
      draw();
      document.getElementById(`${id}_${search.index}`)?.scrollIntoView({ block: "nearest" });
    } else if (event.key === "Escape" && search) close();
    else if (event.key !== "Enter" || !listed.length) return;
    event.preventDefault();
  }
  const exact = (typed) => codes.find(([each, own]) => each === typed || own === typed)?.[0] ?? typed;
  return html`<span class="combo">
      <input id=${id} role="combobox" autocomplete="off" aria-expanded=${listed.length > 0} aria-controls=${listed.length ? `${id}_codes` : nothing}
        aria-activedescendant=${marked ? `${id}_${search.index}` : nothing} aria-invalid=${bad} placeholder=${text("possible")} .shown=${shown}
        @input=${(event) => look(event.target.value)} @click=${() => search || look("")} @keydown=${keys} @change=${onChange(about, exact)} @blur=${() => setTimeout(() => memory.search?.id === id && close())}>
      ${listed.length ? html`<ul id="${id}_codes" role="listbox" tabindex="-1" aria-label=${about.words} @mousedown=${(event) => event.preventDefault()}>
          ${listed.map((each, index) => html`<li id="${id}_${index}" role="option" aria-selected=${index === search.index} @click=${() => take(each)}>${lineage(each)} <span class="code">${each[0]}</span></li>`)}
          ${found.length > listed.length ? html`<li role="option" aria-disabled="true">… ${found.length - listed.length} ${text("moreCodes")}</li>` : ""}</ul>` : ""}
      <span class="hint">${search && !found.length ? text("noMatch") : chosen ? lineage(chosen) : ""}</span></span>`;
}

/** An age is shown and typed as "67 ans" or "6 mois". A bare number is years; the message has P67Y. */
function age(about, given) {
  const units = text("ageUnits").split(" "), letters = "YMWD";
  const shown = given.replace(/^P(\d+)([YMWD])$/, (_, count, letter) => `${count} ${units[letters.indexOf(letter)]}`);
  function parse(typed) {
    const [, count, unit] = /^(\d+) *([a-z]*)$/.exec(typed.trim().toLowerCase()) ?? [];
    const letter = count && letters[units.findIndex((each) => each.startsWith(unit))];
    return letter ? `P${count}${letter}` : typed;
  }
  return html`<input id=${about.id} aria-invalid=${about.bad} placeholder="${text("such")} 67 ${units[0]}, 6 ${units[1]}"
    .shown=${shown} @change=${onChange(about, parse)}>`;
}

/** A date is shown and typed as 25/12/2026 14:30, in the browser's time zone. What is no date is shown as it stands. */
function date(about, given) {
  const { id, bad, set } = about, hasTime = about.node.format === "date-time";
  const isGood = (hasTime ? DATE_TIME : DATE).test(given) && exists(given.slice(0, 10)) && !Number.isNaN(Date.parse(given));
  const local = !isGood ? "" : hasTime ? now(new Date(given)).slice(0, 19) : given;
  const shown = isGood ? local.replace(/^(\d+)-(\d+)-(\d+)/, "$3/$2/$1").replace("T", " ") : given;
  function parse(typed) {
    const [, day, month, year, hour, minute, second = "0"] = TYPED_DATE.exec(typed.trim()) ?? [], two = (part) => part.padStart(2, "0");
    const iso = year && `${year}-${two(month)}-${two(day)}`;
    if (!iso || !exists(iso) || hasTime !== (hour !== undefined)) return typed;
    if (!hasTime) return iso;
    const moment = new Date(`${iso}T${two(hour)}:${minute}:${two(second)}`);
    return Number.isNaN(moment.getTime()) ? typed : now(moment);
  }
  const picked = ({ target: { value } }) => set(!value ? undefined : hasTime ? now(new Date(value)) : value);
  return html`<span class="date">
      <input id=${id} aria-invalid=${bad} placeholder=${hasTime ? "25/12/2026 14:30" : "25/12/2026"} .shown=${shown} @change=${onChange(about, parse)}>
      <button aria-label="${text("calendar")} : ${about.words}" @click=${(event) => event.currentTarget.nextElementSibling.showPicker()}>${CALENDAR}</button>
      <input type=${hasTime ? "datetime-local" : "date"} tabindex="-1" aria-hidden="true" .shown=${local.slice(0, 16)} @input=${picked}></span>`;
}

const CALENDAR = html`<svg width="16" height="16" viewBox="0 0 16 16" fill="none" stroke="currentColor" aria-hidden="true"><path d="M1.5 2.5h13v12h-13zM1.5 6.5h13M4.5 1v3M11.5 1v3"></path></svg>`;
/** JavaScript reads 31 February as a day of March. */
const exists = (day) => new Date(day).toJSON()?.startsWith(day) ?? false;

/** 2026-01-12T08:42:10+01:00 */
export function now(moment = new Date()) {
  const offset = -moment.getTimezoneOffset(), two = (number) => String(Math.trunc(Math.abs(number))).padStart(2, "0");
  const local = new Date(moment.getTime() + 60_000 * offset).toISOString().slice(0, 19);
  return `${local}${offset < 0 ? "-" : "+"}${two(offset / 60)}:${two(offset % 60)}`;
}
