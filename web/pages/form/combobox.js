// A code that is searched by its words: a combobox as WAI-ARIA describes it.
// The form's memory has the one search that is open, as {id, found, index, most}.

import { html, nothing } from "/vendor/lit-html.js";
import { ranked } from "../ranking.js";
import { language, text } from "../texts.js";

const FIRST_LISTED = 40;

/** Returns a code's label behind those of its parents. */
export const lineage = ([code, own, ...parents]) => [...parents, own || code].join(" › ");

const searchOf = ({ id, memory }) => (memory.search?.id === id ? memory.search : null);
const listedOf = (search) => search?.found.slice(0, search.most).map(({ row }) => row) ?? [];

function look(about, typed) {
  const found = ranked(about.guide.codes, typed, language());
  const index = found[0]?.isSure ? 0 : -1;
  about.memory.search = { id: about.id, found, index, most: FIRST_LISTED };
  about.draw();
}

function unfold(about) {
  searchOf(about).most = Infinity;
  about.draw();
}

function close(about) {
  if (searchOf(about)) {
    about.memory.search = null;
    about.draw();
  }
}

function take(about, [code]) {
  const input = document.getElementById(about.id);
  input.value = code;
  input.agreed = code;
  about.memory.search = null;
  about.set(code);
}

function move(about, step) {
  const search = searchOf(about);
  if (!search) {
    return look(about, "");
  }
  search.index = Math.max(0, Math.min(search.found.length - 1, search.index + step));
  search.most = search.index < search.most ? search.most : Infinity;
  about.draw();
  document.getElementById(`${about.id}_${search.index}`)?.scrollIntoView({ block: "nearest" });
}

function onKey(about, event) {
  const search = searchOf(about);
  const listed = listedOf(search);
  const marked = listed[search?.index];
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (marked && ["Enter", "Tab"].includes(event.key)) {
    return take(about, marked);
  }
  if (step) {
    move(about, step);
  } else if (event.key === "Escape" && search) {
    close(about);
  } else if (event.key !== "Enter" || !listed.length) {
    return;
  }
  event.preventDefault();
}

/** `change` takes a text that is left in the field without a choice from the list. */
export function combobox(about, shown, change) {
  const { id, bad } = about;
  const search = searchOf(about);
  const isOpen = Boolean(search?.found.length);
  return html`<span class="combo">
    <input
      id=${id}
      role="combobox"
      autocomplete="off"
      aria-expanded=${isOpen}
      aria-controls=${isOpen ? `${id}_codes` : nothing}
      aria-activedescendant=${isOpen && search.index >= 0 ? `${id}_${search.index}` : nothing}
      aria-invalid=${bad}
      placeholder=${text("possible")}
      .shown=${shown}
      @input=${(event) => look(about, event.target.value)}
      @click=${() => search || look(about, "")}
      @keydown=${(event) => onKey(about, event)}
      @change=${change}
      @blur=${() => setTimeout(() => close(about))}
    />
    ${isOpen ? listbox(about, search) : ""}
    <span class="hint">${search && !isOpen ? text("noCode") : labelOf(about, shown)}</span>
  </span>`;
}

function labelOf({ guide }, code) {
  const row = guide.codes.find(([each]) => each === code);
  return row ? lineage(row) : "";
}

function listbox(about, search) {
  const further = search.found.length - search.most;
  return html`<ul
    id="${about.id}_codes"
    role="listbox"
    tabindex="-1"
    aria-label=${about.words}
    @mousedown=${(event) => event.preventDefault()}
  >
    ${listedOf(search).map((row, index) => option(about, row, index))}
    ${further > 0 ? furtherCodes(about, further) : ""}
  </ul>`;
}

const option = (about, row, index) =>
  html`<li
    id="${about.id}_${index}"
    role="option"
    aria-selected=${index === searchOf(about).index}
    @click=${() => take(about, row)}
  >
    ${lineage(row)} <span class="code">${row[0]}</span>
  </li>`;

const furtherCodes = (about, count) =>
  html`<li role="option" aria-selected="false" @click=${() => unfold(about)}>
    … ${count} ${text("moreCodes")}
  </li>`;
