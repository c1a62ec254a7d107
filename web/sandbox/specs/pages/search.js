// Searching the fields and codes of all models, and the error codes, from anywhere with "/": without
// case and accents, in both languages.

import { html, render } from "./vendor/lit-html.js";
import { load, to } from "./data.js";
import { counted } from "./pages/names.js";
import { plainButton } from "./pages/parts.js";
import { ranked } from "./pages/ranking.js";
import { label, lineage, say } from "./words.js";

const MOST = 200;
const indexes = new Map();
const state = { place: null, here: null, words: "", found: [], most: MOST };

/**
 * Returns the address and the words of every field and code of a pack, by the row that is searched.
 */
async function index(here) {
  if (!indexes.has(here.pack.name)) {
    const data = `data/${here.pack.name}`;
    const [models, lists, api] = await Promise.all([
      load(`${data}/models.json`),
      load(`${data}/codes.json`),
      load(`${data}/asyncapi.json`),
    ]);
    const found = new Map();
    for (const [model, fields] of Object.entries(models)) {
      for (const field of fields) {
        found.set([field.path ?? model, `${field.fr}, ${field.en}`, model], {
          parts: field.path ? [model, field.path] : [model],
          field,
        });
      }
    }
    for (const [list, { codes }] of Object.entries(lists)) {
      for (const each of codes) {
        found.set([...each, list], {
          parts: ["codes", list, each[0]],
          code: each[0],
          text: lineage(each),
          list,
        });
      }
    }
    for (const { code, name } of api["x-error-codes"]) {
      found.set([String(code), name, say("errorCodes")], {
        parts: ["protocole", code],
        code,
        text: name,
        list: say("errorCodes"),
      });
    }
    indexes.set(here.pack.name, found);
  }
  return indexes.get(here.pack.name);
}

/** Draws the search into `place`, for the pack of `here`. */
export function search(place, here) {
  Object.assign(state, { place, here });
  draw();
  if (state.words) {
    look(state.words);
  }
}

async function look(words) {
  Object.assign(state, { words, most: MOST });
  const all = await index(state.here);
  if (state.words !== words) {
    return;
  } // typed on meanwhile
  const rows = ranked([...all.keys()], words);
  state.found = rows.map(({ row, isSure }) => ({ ...all.get(row), isSure }));
  draw();
}

function close() {
  Object.assign(state, { words: "", found: [] });
  state.place.querySelector("input").value = "";
  draw();
}

function showAll(event) {
  event.stopPropagation(); // any other click closes the results
  state.most = Infinity;
  draw();
  state.place.querySelectorAll("a")[MOST].focus();
}

function onKey(event) {
  const stops = [...state.place.querySelectorAll("input, a, button")];
  const at = stops.indexOf(document.activeElement);
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (event.key === "Escape") {
    close();
  } else if (step) {
    stops[at + step]?.focus();
  } else if (event.key === "Enter" && at === 0 && state.found[0]?.isSure) {
    stops[1]?.click();
  } else {
    return;
  }
  event.preventDefault();
}

// ---- views ----

const draw = () => render(searchBox(state), state.place);

const searchBox = ({ words, found }) => html`
  <input
    type="search"
    placeholder=${say("search")}
    aria-label=${say("search")}
    autocomplete="off"
    @keydown=${onKey}
    @input=${(event) => look(event.target.value)}
  />
  ${words.trim() ? results(found) : ""}
`;

const results = (found) =>
  html`<div class="found" @keydown=${onKey} @click=${close}>
    <p class="quiet" role="status">
      ${found.length ? counted(found.length, "results") : say("nothing")}
    </p>
    <ul>
      ${found.slice(0, state.most).map(result)}
    </ul>
    ${found.length > state.most ? plainButton(`${found.length - MOST} ${say("more")}`, showAll) : ""}
  </div>`;

function result({ field, parts, text, code, list }) {
  const words = field
    ? html`${label(field)} <code>${parts.join(" ")}</code>`
    : html`${text || code} <code>${code}</code> <span class="quiet">${list}</span>`;
  return html`<li><a href=${to(state.here, ...parts)}>${words}</a></li>`;
}

addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.closest?.("input, textarea, select")) {
    return;
  }
  event.preventDefault();
  document.querySelector("search input")?.focus();
});
