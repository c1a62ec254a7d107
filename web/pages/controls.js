// The control of one value in a form: a choice, a code that is searched by its words, a date with a
// picker, or a text.

import { html, nothing } from "/vendor/lit-html.js";
import { combobox, lineage } from "./form/combobox.js";
import { DATE, dateTime, localDate, parseDate } from "./form/dates.js";
import { text } from "./texts.js";

const FEW_CODES = 12;
const LONG_TEXT = 60;

/**
 * `set` takes the new value, `undefined` for none. Each control has what the message says as its
 * property `shown`.
 */
export function control(about) {
  const { node, guide, given = "" } = about;
  const shown = typeof given === "object" ? JSON.stringify(given) : String(given);
  if (node.type === "boolean") {
    return choice(about, shown, [
      ["true", text("yes")],
      ["false", text("no")],
    ]);
  }
  if (node.enum && node.enum.length <= FEW_CODES) {
    return choice(about, shown, guide.codes ?? node.enum.map((code) => [String(code)]));
  }
  if (guide.codes?.length) {
    return code(about, shown);
  }
  if (["date-time", "date"].includes(node.format) || DATE.test(guide.fits ?? "")) {
    return date(about, shown);
  }
  if (about.at.endsWith(".age") && node.pattern) {
    return age(about, shown);
  }
  return textInput(about, shown);
}

function textInput(about, shown) {
  const { id, bad, node, guide } = about;
  const change = onChange(about, (written) => read(written, node));
  if (shown.length > LONG_TEXT || shown.includes("\n") || /freetext(\[\d+\])?$/.test(about.at)) {
    return html`<textarea
      id=${id}
      rows="3"
      aria-invalid=${bad}
      .shown=${shown}
      @change=${change}
    ></textarea>`;
  }
  return html`<input
    id=${id}
    inputmode=${node.type === "integer" ? "numeric" : nothing}
    placeholder=${guide.fits ? `${text("such")} ${guide.fits}` : nothing}
    aria-invalid=${bad}
    .shown=${shown}
    @change=${change}
  />`;
}

/**
 * Gives each control what the message says. lit-html compares with what it drew last, not with what
 * was typed since.
 */
export function synchronise(place) {
  for (const each of place.querySelectorAll("input, select, textarea")) {
    const isTyping =
      each === document.activeElement && each.localName !== "select" && each.value !== each.agreed;
    if (each.shown === undefined || isTyping) {
      continue;
    }
    if (each.value !== each.shown) {
      each.value = each.shown;
    }
    each.agreed = each.value;
  }
}

const onChange =
  ({ set }, parse) =>
  ({ target }) => {
    if (target.value === target.agreed) {
      return;
    }
    target.agreed = target.value;
    set(target.value === "" ? undefined : parse(target.value));
  };

function read(written, node) {
  if (node.type === "boolean" && ["true", "false"].includes(written)) {
    return written === "true";
  }
  const number = Number(written.replace(",", "."));
  return ["number", "integer"].includes(node.type) && written.trim() && Number.isFinite(number)
    ? number
    : written;
}

function choice(about, shown, codes) {
  const isStrange = shown && !codes.some(([each]) => each === shown);
  return html`<select
    id=${about.id}
    aria-invalid=${about.bad}
    .shown=${shown}
    @change=${onChange(about, (written) => read(written, about.node))}
  >
    <option value=""></option>
    ${isStrange ? html`<option value=${shown}>${shown}</option>` : ""}
    ${codes.map((each) => html`<option value=${each[0]}>${lineage(each)}</option>`)}
  </select>`;
}

function code(about, shown) {
  const rowOf = (typed) => about.guide.codes.find((row) => row.slice(0, 2).includes(typed));
  const change = onChange(about, (typed) => rowOf(typed)?.[0] ?? typed);
  return combobox(about, shown, change);
}

/**
 * An age is shown and typed as "67 ans" or "6 mois". A bare number is years; the message has P67Y.
 */
function age(about, given) {
  const units = text("ageUnits").split(" ");
  const letters = "YMWD";
  const shown = given.replace(
    /^P(\d+)([YMWD])$/,
    (_, count, letter) => `${count} ${units[letters.indexOf(letter)]}`,
  );
  function parse(typed) {
    const [, count, unit] = /^(\d+) *([a-z]*)$/.exec(typed.trim().toLowerCase()) ?? [];
    const letter = count && letters[units.findIndex((each) => each.startsWith(unit))];
    return letter ? `P${count}${letter}` : typed;
  }
  return html`<input
    id=${about.id}
    aria-invalid=${about.bad}
    placeholder="${text("such")} 67 ${units[0]}, 6 ${units[1]}"
    .shown=${shown}
    @change=${onChange(about, parse)}
  />`;
}

/**
 * A date is shown and typed as 25/12/2026 14:30, in the browser's time zone. What is no date is
 * shown as it stands.
 */
function date(about, given) {
  const { id, bad, set } = about;
  const hasTime = about.node.format === "date-time";
  const local = localDate(given, hasTime);
  const shown = local.replace(/^(\d+)-(\d+)-(\d+)/, "$3/$2/$1").replace("T", " ") || given;
  const parse = (typed) => parseDate(typed, hasTime);
  function picked({ target: { value } }) {
    if (!value) {
      return set(undefined);
    }
    set(hasTime ? dateTime(new Date(value)) : value);
  }
  return html`<span class="date">
    <input
      id=${id}
      aria-invalid=${bad}
      placeholder=${hasTime ? "25/12/2026 14:30" : "25/12/2026"}
      .shown=${shown}
      @change=${onChange(about, parse)}
    />
    <button
      aria-label="${text("calendar")} : ${about.words}"
      @click=${(event) => event.currentTarget.nextElementSibling.showPicker()}
    >
      ${CALENDAR}
    </button>
    <input
      type=${hasTime ? "datetime-local" : "date"}
      tabindex="-1"
      aria-hidden="true"
      .shown=${local.slice(0, 16)}
      @input=${picked}
    />
  </span>`;
}

const CALENDAR = html`<svg
  width="16"
  height="16"
  viewBox="0 0 16 16"
  fill="none"
  stroke="currentColor"
  aria-hidden="true"
>
  <path d="M1.5 2.5h13v12h-13zM1.5 6.5h13M4.5 1v3M11.5 1v3"></path>
</svg>`;
