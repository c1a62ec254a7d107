// What changes from one pack to another, and whom it breaks: #/comparer/v2/v3, or for one model
// #/comparer/v2/v3/RS-EDA

import { html, render } from "./vendor/lit-html.js";
import { inPack, load, modelNamed, packNames, pathsDownTo, to } from "./data.js";
import { changeWords } from "./lists.js";
import { missing } from "./missing.js";
import { options } from "./pages/parts.js";
import { label, say } from "./words.js";

const SIDES = ["both", "senders", "recipients", "nobody"];
const side = (change) =>
  SIDES[(change.breaks_senders ? 0 : 2) + (change.breaks_recipients ? 0 : 1)];

export async function show(main, here) {
  const names = packNames(here);
  const [old = names.at(-2) ?? names[0], now = names.at(-1), model = ""] = here.rest;
  main.className = "page stack";
  if (!names.includes(old)) {
    return render(
      missing(old, names, (name) => to(here, "comparer", name, now)),
      main,
    );
  }
  if (!names.includes(now)) {
    return render(
      missing(now, names, (name) => to(here, "comparer", old, name)),
      main,
    );
  }
  const changes = old === now ? [] : await load(`data/${old}-${now}.json`);
  const fields = {
    [old]: await load(`data/${old}/models.json`),
    [now]: await load(`data/${now}/models.json`),
  };
  render(page({ here, old, now, model, fields }, changes), main);
}

// ---- views ----

function page(comparison, all) {
  const { here, old, now, model } = comparison;
  const changes = all.filter((change) => !model || change.model === model);
  const groupOf = (name) => ({ name, changes: changes.filter((change) => side(change) === name) });
  const groups = SIDES.map(groupOf).filter((group) => group.changes.length);
  return html`
    <h1>${say("choosePacks")}</h1>
    <div class="row">
      ${packChoice(here, "from", old, (name) => [name, now, model])}
      ${packChoice(here, "to", now, (name) => [old, name, model])} ${modelChoice(comparison, all)}
    </div>
    ${changes.length ? counts(groups) : html`<p>${say("equal")}</p>`}
    ${groups.map((group) => section(comparison, group))}
  `;
}

function goTo(here, parts) {
  location.hash = to(here, "comparer", ...parts.filter(Boolean));
}

function modelChoice({ here, old, now, model }, changes) {
  const names = new Set([model, ...changes.map((change) => change.model)].filter(Boolean));
  const option = (name, words = name) =>
    html`<option value=${name} .selected=${name === model}>${words}</option>`;
  return html`<label>
    ${say("model")}
    <select @change=${(event) => goTo(here, [old, now, event.target.value])}>
      ${option("", say("allModels"))} ${[...names].sort().map((name) => option(name))}
    </select>
  </label>`;
}

function packChoice(here, title, chosen, partsWith) {
  const choose = (event) => goTo(here, partsWith(event.target.value));
  return html`<label>
    ${say(title)}
    <select @change=${choose}>
      ${options(packNames(here), chosen)}
    </select>
  </label>`;
}

const counts = (groups) => html`
  <ul class="row counts">
    ${groups.map(countButton)}
  </ul>
  <ul class="quiet">
    <li>${say("senders")} : ${say("sendersWhat")}</li>
    <li>${say("recipients")} : ${say("recipientsWhat")}</li>
  </ul>
`;

const countButton = ({ name, changes }) =>
  html`<li>
    <button class="plain ${name}" @click=${() => document.getElementById(name).scrollIntoView()}>
      ${say(name)} : <b>${changes.length}</b>
    </button>
  </li>`;

function section(comparison, { name, changes }) {
  const line = (change) =>
    html`<li>${changedField(comparison, change)} ${changeWords(change)}</li>`;
  return html`<section>
    <h2 id=${name} class=${name}>${say(name)} (${changes.length})</h2>
    <ul class="changes">
      ${changes.map(line)}
    </ul>
  </section>`;
}

/** Draws a field's name, as a link into the pack that has it. */
function changedField({ here, old, now, fields }, { what, model, field }) {
  const pack = what.endsWith("removed") && what !== "codes_removed" ? old : now;
  const there = inPack(here, pack);
  const nameThere = modelNamed(there, model)?.name;
  const known = fields[pack][nameThere] ?? [];
  const way = pathsDownTo(field).map((path) => known.find((each) => (each.path ?? "") === path));
  const labels = way.filter(Boolean).map(label).join(" › ");
  const name = html`<b>${model}</b> ${labels} <code>${field}</code>`;
  if (!nameThere) {
    return name;
  }
  const parts = field ? [nameThere, field] : [nameThere];
  return html`<a href=${to(there, ...parts)}>${name}</a>`;
}
