// All of one field: where it stands in JSON and in XML, its form, its codes, and itself in an
// example.

import { html } from "./vendor/lit-html.js";
import { place as textPlace } from "./pages/places.js";
import { load, pathsDownTo, to } from "./data.js";
import { changeWords } from "./lists.js";
import { codeList } from "./codes.js";
import { broken, label, occurrence, say } from "./words.js";

const MOST_LINES = 14;

/** Draws the `chosen` field of a model's page, with its changes since the pack `earlier`. */
export async function details({ here, model, chosen: field, byPath, changes }, earlier) {
  const data = `data/${here.pack.name}`;
  const codeFile = field.codes?.replace(/[^\w.-]/g, "_");
  const codes = codeFile && (await load(`${data}/codes/${codeFile}.json`));
  const example =
    model.is_case &&
    (await inExample(`${data}/${model.name}.example`, model, field.path.split("."), byPath));
  const labels = pathsDownTo(field.path).map((path) => label(byPath.get(path)));
  const ownChanges = changes.filter((each) => each.field === field.path);
  return html`<article class="stack" aria-label=${label(field)}>
    <h2>${labels.join(" › ")}</h2>
    ${field.note ? html`<p>${label(field.note)}</p>` : ""} ${facts(model, field)}
    ${ownChanges.length ? changeList(ownChanges, earlier) : ""}
    ${example ? exampleBox(example) : ""} ${codes ? codeBox(here, field, codes) : ""}
  </article>`;
}

const facts = (model, field) =>
  html`<dl class="facts">
    <dt>JSON</dt>
    <dd><code>${broken(`${model.root}.${field.path}`)}</code></dd>
    <dt>XML</dt>
    <dd>
      <code>${broken(`/${model.root}/${field.path.replaceAll(".", "/")}`)}</code><br />
      <span class="quiet">${say("namespace")}</span> <code>${broken(model.namespace)}</code>
    </dd>
    <dt>${say("times")}</dt>
    <dd>${field.times} ${occurrence(field.times)}</dd>
    <dt>${say("type")}</dt>
    <dd>${typeOf(field)}</dd>
    ${field.pattern ? patternFact(field) : ""}
  </dl>`;

function typeOf(field) {
  const parts = [
    field.is_list && say("list"),
    say(field.kind),
    field.limits && label(field.limits),
    field.is_open && say("free"),
    field.count && `${say("listOf")} ${field.count} codes`,
  ];
  return parts.filter(Boolean).join(", ");
}

const patternFact = ({ asks, fits, pattern }) => html`
  <dt>${say("form")}</dt>
  <dd>
    ${label(asks)} ${say("such")} <code>${fits}</code><br />
    <code class="quiet">${pattern}</code>
  </dd>
`;

const changeList = (changes, earlier) =>
  html`<div>
    <h3>${say("changes")} ${earlier}</h3>
    <ul>
      ${changes.map((each) => html`<li>${changeWords(each)}</li>`)}
    </ul>
  </div>`;

const exampleBox = (texts) =>
  html`<div>
    <h3>${say("example")}</h3>
    ${texts.map((text) => html`<pre>${text}</pre>`)}
  </div>`;

const codeBox = (here, field, codes) =>
  html`<div>
    <h3><a href=${to(here, "codes", field.codes)}>${field.codes}</a></h3>
    <p class="quiet">${say(field.is_closed ? "closed" : "opened")}</p>
    ${codeList(codes, `${here.pack.name} ${field.codes}`)}
  </div>`;

/** The lines of the field in the model's example, in both formats. */
async function inExample(file, model, path, by) {
  const value = await load(`${file}.json`);
  const xml = await load(`${file}.xml`, "text");
  const json = JSON.stringify(value, null, 2);
  const way = path.map(
    (name, at) =>
      name + (by.get(path.slice(0, at + 1).join(".")).is_list && at < path.length - 1 ? "[0]" : ""),
  );
  const found = textPlace(json, `$.${model.root}.${way.join(".")}`);
  const tag = textPlace(xml, `/${model.root}/${path.join("/")}`);
  const name = path.at(-1);
  const end = xml.indexOf(`</${name}>`, tag.from);
  return [
    lines(json, found.from, found.to),
    lines(xml, tag.from, end < 0 ? tag.to : end + name.length + 3),
  ];
}

/** Whole lines without their common indent; a long one ends in `…`. */
function lines(text, from, to) {
  const all = text.slice(text.lastIndexOf("\n", from) + 1, to).split("\n");
  const indent = /^ */.exec(all[0])[0].length;
  const kept = all.slice(0, MOST_LINES).map((line) => line.slice(indent));
  return [...kept, ...(all.length > MOST_LINES ? ["…"] : [])].join("\n");
}
