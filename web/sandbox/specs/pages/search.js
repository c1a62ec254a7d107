// Searching fields and codes of all models, from anywhere with "/": without case and accents, in both languages.

import { html, render } from "./vendor/lit-html.js";
import { load, to } from "./data.js";
import { counted } from "./pages/names.js";
import { ranked } from "./pages/ranking.js";
import { label, lineage, say } from "./words.js";

const MOST = 200;
const indexes = new Map();

/** Returns the address and the words of every field and code of a pack, by the row that is searched. */
async function index(here) {
  if (!indexes.has(here.pack.name)) {
    const data = `data/${here.pack.name}`;
    const [models, lists] = await Promise.all([load(`${data}/models.json`), load(`${data}/codes.json`)]);
    const found = new Map();
    for (const [model, fields] of Object.entries(models)) {
      for (const field of fields) found.set([field.path ?? model, `${field.fr}, ${field.en}`, model], { parts: field.path ? [model, field.path] : [model], field });
    }
    for (const [list, { codes }] of Object.entries(lists)) {
      for (const each of codes) found.set([...each, list], { parts: ["codes", list, each[0]], code: each[0], text: lineage(each) });
    }
    indexes.set(here.pack.name, found);
  }
  return indexes.get(here.pack.name);
}

export function search(place, here) {
  let found = [], asked = place.querySelector("input")?.value ?? "";

  async function look(words) {
    asked = words;
    const all = await index(here);
    if (asked !== words) return; // typed on meanwhile
    found = ranked([...all.keys()], words).map(({ row, isSure }) => ({ ...all.get(row), isSure }));
    draw();
  }
  const close = () => { found = []; asked = ""; place.querySelector("input").value = ""; draw(); };
  const shown = (entry) => (entry.field
    ? html`${label(entry.field)} <code>${entry.parts.join(" ")}</code>`
    : html`${entry.text || entry.code} <code>${entry.code}</code> <span class="quiet">${entry.parts[1]}</span>`);

  function keys(event) {
    const all = [place.querySelector("input"), ...place.querySelectorAll("a")], at = all.indexOf(document.activeElement);
    if (event.key === "Escape") close();
    else if (event.key === "ArrowDown") all[at + 1]?.focus();
    else if (event.key === "ArrowUp") all[at - 1]?.focus();
    else if (event.key === "Enter" && at === 0 && found[0]?.isSure) all[1]?.click();
    else return;
    event.preventDefault();
  }
  function draw() {
    render(html`
      <input type="search" placeholder=${say("search")} aria-label=${say("search")} autocomplete="off" @keydown=${keys} @input=${(event) => look(event.target.value)}>
      ${asked.trim() ? html`<div class="found" @keydown=${keys} @click=${close}>
        <p class="quiet" role="status">${found.length ? counted(found.length, "results") : say("nothing")}</p>
        <ul>${found.slice(0, MOST).map((entry) => html`<li><a href=${to(here, ...entry.parts)}>${shown(entry)}</a></li>`)}</ul>
        ${found.length > MOST ? html`<p class="quiet">${found.length - MOST} ${say("more")}</p>` : ""}</div>` : ""}`, place);
  }
  draw();
}

addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.closest?.("input, textarea, select")) return;
  event.preventDefault();
  document.querySelector("search input")?.focus();
});
