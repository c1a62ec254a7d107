// Lists of codes: labels, the fields that draw on each, and what the other packs have.

import { html, render } from "./vendor/lit-html.js";
import { load, to } from "./data.js";
import { withRest } from "./lists.js";
import { missing } from "./missing.js";
import { ranked } from "./pages/ranking.js";
import { broken, lineage, say } from "./words.js";

const LONG = 12;
const MOST = 150;
const MOST_DIFFERENT = 30;
const asked = new Map(); // the words of each list's search

export async function show(main, here) {
  const lists = await load(`data/${here.pack.name}/codes.json`);
  const [name, code] = here.rest;
  const chosen = Object.hasOwn(lists, name) ? lists[name] : null;
  if (code) {
    asked.set(`${here.pack.name} ${name}`, code);
  }
  main.className = chosen ? "specs" : "page stack";
  if (!chosen) {
    return render(allLists(here, lists, name), main);
  }
  const otherPacks = here.all.filter((each) => each !== here.pack);
  const twins = await Promise.all(otherPacks.map((pack) => loadTwin(pack, name, chosen)));
  render(oneList(here, name, chosen, twins), main);
}

/** Returns the list that another pack has for the same fields, or else under the same name. */
async function loadTwin(pack, ownName, { fields }) {
  const lists = await load(`data/${pack.name}/codes.json`);
  const ownFields = new Set(fields.map(String));
  const sharesField = (name) => lists[name].fields.some((field) => ownFields.has(String(field)));
  const name = Object.keys(lists).find(sharesField) ?? ownName;
  return { pack, name, codes: lists[name]?.codes };
}

// ---- views ----

function allLists(here, lists, wanted) {
  const names = Object.keys(lists).sort((one, other) => one.localeCompare(other));
  const address = (name) => to(here, "codes", name);
  const item = (name) =>
    html`<li>
      <a href=${address(name)}><b>${broken(name)}</b> <span>${lists[name].codes.length}</span></a>
    </li>`;
  return html`
    <h1>${say("codes")} ${here.pack.name}</h1>
    ${wanted ? missing(wanted, names, address) : ""}
    <ul class="names codes-names">
      ${names.map(item)}
    </ul>
  `;
}

const oneList = (here, name, { codes, fields, is_closed }, twins) => html`
  <section class="scrolled stack">
    <p><a href=${to(here, "codes")}>← ${say("codes")}</a></p>
    <h1>${name}</h1>
    <p class="quiet">${say(is_closed ? "closed" : "opened")}</p>
    ${codeList(codes, `${here.pack.name} ${name}`)}
  </section>
  <aside class="scrolled stack">
    <div>
      <h2>${say("usedBy")}</h2>
      <ul>
        ${fields.map((field) => fieldLink(here, field))}
      </ul>
    </div>
    <div>
      <h2>${say("elsewhere")}</h2>
      <ul>
        ${twins.map((twin) => twinLine(twin, codes))}
      </ul>
    </div>
  </aside>
`;

const fieldLink = (here, [model, path]) =>
  html`<li>
    <a href=${to(here, model, path)}>${model} <code>${broken(path)}</code></a>
  </li>`;

function twinLine({ pack, name, codes }, ownCodes) {
  if (!codes) {
    return html`<li>${pack.name} ${say("notThere")}</li>`;
  }
  const lines = [difference("−", ownCodes, codes), difference("+", codes, ownCodes)];
  const words = lines.some(Boolean) ? lines : ` : ${say("same")}`;
  return html`<li>${pack.name} <code>${name}</code>${words}</li>`;
}

/** Draws the codes of `rows` that `otherRows` lack. */
function difference(sign, rows, otherRows) {
  const codes = new Set(rows.map(([code]) => code));
  for (const [code] of otherRows) {
    codes.delete(code);
  }
  if (!codes.size) {
    return "";
  }
  const line = (some) => html`<p>${sign} <code>${some.join(", ")}</code></p>`;
  return withRest([...codes], MOST_DIFFERENT, line);
}

/** Returns a list with a search where it is long. The search is remembered by `key`. */
export function codeList(codes, key) {
  const holder = document.createElement("div");
  function look(words) {
    asked.set(key, words);
    render(codes.length > LONG ? searchedCodes(codes, words, look) : codeRows(codes), holder);
  }
  look(asked.get(key) ?? "");
  return holder;
}

const searchedCodes = (codes, words, look) => html`
  <input
    type="search"
    placeholder="${say("findCode")} (${codes.length})"
    aria-label=${say("findCode")}
    .value=${words}
    @input=${(event) => look(event.target.value)}
  />
  ${codeRows(ranked(codes, words).map(({ row }) => row))}
`;

function codeRows(rows) {
  const list = (some) =>
    html`<ul class="code-list">
      ${some.map(codeRow)}
    </ul>`;
  return rows.length ? withRest(rows, MOST, list) : html`<p>${say("nothing")}</p>`;
}

function codeRow(row) {
  const [code, words] = row;
  return html`<li><code>${code}</code> ${words === code ? "" : lineage(row)}</li>`;
}
