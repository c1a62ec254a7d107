// What changes from one pack to another, and whom it breaks: #/comparer/v2/v3

import { html, render } from "./vendor/lit-html.js";
import { load, to } from "./data.js";
import { missing } from "./missing.js";
import { label, say } from "./words.js";

const SIDES = ["both", "senders", "recipients", "nobody"], MOST = 300;
const side = (change) => SIDES[(change.breaks_senders ? 0 : 2) + (change.breaks_recipients ? 0 : 1)];

export async function show(main, here) {
  const names = here.all.map((each) => each.name);
  const [old = names.at(-2) ?? names[0], now = names.at(-1)] = here.rest;
  main.className = "page stack";
  if (!names.includes(old)) return render(missing(old, names, (name) => to(here, "comparer", name, now)), main);
  if (!names.includes(now)) return render(missing(now, names, (name) => to(here, "comparer", old, name)), main);
  const changes = old === now ? [] : await load(`data/${old}-${now}.json`);
  const choose = (name, other, go) => html`<label>${say(name)} <select @change=${(event) => { location.hash = go(event.target.value); }}>${names.map((each) => html`<option ?selected=${each === other}>${each}</option>`)}</select></label>`;
  // A field is shown in the pack that has it.
  const there = here.all.find((each) => each.name === now), before = here.all.find((each) => each.name === old);
  const packOf = (change) => (change.what.endsWith("removed") && change.what !== "codes_removed" ? before : there);
  const fields = { [old]: await load(`data/${old}/models.json`), [now]: await load(`data/${now}/models.json`) };
  const labels = (change) => {
    const all = fields[packOf(change).name][change.model] ?? fields[old][change.model] ?? [], steps = change.field.split(".");
    const above = steps.map((_, at) => all.find((field) => (field.path ?? "") === steps.slice(0, at + 1).join(".")));
    return above.filter(Boolean).map(label).join(" › ");
  };
  const link = (change) => to({ ...here, pack: packOf(change) }, change.model, ...(change.field ? [change.field] : []));
  const named = (change) => {
    const name = html`<b>${change.model}</b> ${labels(change)} <code>${change.field}</code>`;
    return change.what === "namespace" ? name : html`<a href=${link(change)}>${name}</a>`;
  };
  const found = SIDES.map((name) => [name, changes.filter((change) => side(change) === name)]).filter(([, all]) => all.length);

  render(html`
    <h1>${say("choosePacks")}</h1>
    <div class="row">${choose("from", old, (name) => to(here, "comparer", name, now))}${choose("to", now, (name) => to(here, "comparer", old, name))}</div>
    ${changes.length ? html`<ul class="row counts">${found.map(([name, all]) => html`<li><button class="plain ${name}" @click=${() => main.querySelector(`#${name}`).scrollIntoView()}>${say(name)} : <b>${all.length}</b></button></li>`)}</ul>
      <ul class="quiet"><li>${say("senders")} : ${say("sendersWhat")}</li><li>${say("recipients")} : ${say("recipientsWhat")}</li></ul>` : html`<p>${say("equal")}</p>`}
    ${found.map(([name, all]) => html`<section><h2 id=${name} class=${name}>${say(name)} (${all.length})</h2>
      <ul class="changes">${all.slice(0, MOST).map((change) => html`<li>${named(change)} <span>${label(change)}</span></li>`)}</ul>
      ${all.length > MOST ? html`<p class="quiet">… ${all.length - MOST}</p>` : ""}</section>`)}`, main);
}
