// Lists of codes: labels, the fields that draw on each, and what the other packs have.

import { html, render } from "./vendor/lit-html.js";
import { load, to } from "./data.js";
import { missing } from "./missing.js";
import { ranked } from "./pages/ranking.js";
import { broken, lineage, say } from "./words.js";

const LONG = 12, MOST = 150, MOST_DIFFERENT = 30;
const asked = new Map();

/** A list with a search where it is long; `key` is what the search is remembered by. */
export function codeList(codes, key) {
  const holder = document.createElement("div");
  const draw = () => {
    const found = codes.length > LONG ? ranked(codes, asked.get(key) ?? "").map(({ row }) => row) : codes;
    render(html`
      ${codes.length > LONG ? html`<input type="search" placeholder="${say("findCode")} (${codes.length})" aria-label=${say("findCode")} .value=${asked.get(key) ?? ""} @input=${(event) => { asked.set(key, event.target.value); draw(); }}>` : ""}
      <ul class="code-list">${found.slice(0, MOST).map((each) => html`<li><code>${each[0]}</code> ${each[1] === each[0] ? "" : lineage(each)}</li>`)}</ul>
      ${found.length ? "" : html`<p>${say("nothing")}</p>`}
      ${found.length > MOST ? html`<p class="quiet">${found.length - MOST} ${say("more")}</p>` : ""}`, holder);
  };
  draw();
  return holder;
}

export async function show(main, here) {
  const lists = await load(`data/${here.pack.name}/codes.json`), [name, code] = here.rest, chosen = lists[name];
  if (code) asked.set(`${here.pack.name} ${name}`, code);
  main.className = chosen ? "specs" : "page stack";
  const names = Object.keys(lists).sort((one, other) => one.localeCompare(other));
  const others = chosen ? await Promise.all(here.all.filter((each) => each !== here.pack).map((each) => elsewhere(each, name, chosen))) : [];
  render(!chosen ? html`
      <h1>${say("codes")} ${here.pack.name}</h1>
      ${name ? missing(name, names, (each) => to(here, "codes", each)) : ""}
      <ul class="names codes-names">${names.map((each) => html`<li><a href=${to(here, "codes", each)}><b>${broken(each)}</b> <span>${lists[each].codes.length}</span></a></li>`)}</ul>`
    : html`
      <section class="scrolled stack">
        <p><a href=${to(here, "codes")}>← ${say("codes")}</a></p>
        <h1>${name}</h1><p class="quiet">${say(chosen.is_closed ? "closed" : "opened")}</p>
        ${codeList(chosen.codes, `${here.pack.name} ${name}`)}
      </section>
      <aside class="scrolled stack">
        <div><h2>${say("usedBy")}</h2><ul>${chosen.fields.map(([model, path]) => html`<li><a href=${to(here, model, path)}>${model} <code>${broken(path)}</code></a></li>`)}</ul></div>
        <div><h2>${say("elsewhere")}</h2><ul>${others}</ul></div>
      </aside>`, main);
}

/** What another pack has for the same fields. */
async function elsewhere(pack, name, { codes, fields }) {
  const lists = await load(`data/${pack.name}/codes.json`);
  const uses = (list) => list.fields.some(([model, path]) => fields.some((each) => each[0] === model && each[1] === path));
  const found = Object.entries(lists).find(([, list]) => uses(list)) ?? (lists[name] && [name, lists[name]]);
  if (!found) return html`<li>${pack.name} ${say("notThere")}</li>`;
  const own = new Set(codes.map(([code]) => code)), theirs = new Set(found[1].codes.map(([code]) => code));
  const lacks = [...own].filter((code) => !theirs.has(code)), has = [...theirs].filter((code) => !own.has(code));
  const some = (sign, all) => (all.length ? html`<br>${sign} <code>${all.slice(0, MOST_DIFFERENT).join(", ")}${all.length > MOST_DIFFERENT ? ` … (${all.length})` : ""}</code>` : "");
  return html`<li>${pack.name} <code>${found[0]}</code>${lacks.length + has.length ? [some("−", lacks), some("+", has)] : html` : ${say("same")}`}</li>`;
}
