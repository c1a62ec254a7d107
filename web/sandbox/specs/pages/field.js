// All of one field: where it stands in JSON and in XML, its form, its codes, and itself in an example.

import { html } from "./vendor/lit-html.js";
import { place as textPlace } from "./pages/places.js";
import { load, to } from "./data.js";
import { codeList } from "./codes.js";
import { broken, label, say, TIMES } from "./words.js";

const MOST_LINES = 14;

export async function details(here, model, field, by, changes, earlier) {
  const data = `data/${here.pack.name}`, path = field.path.split(".");
  const codes = field.codes ? await load(`${data}/codes/${field.codes.replace(/[^\w.-]/g, "_")}.json`) : null;
  const example = model.is_case ? await inExample(`${data}/${model.name}.example`, model, path, by) : null;
  const type = [field.is_list ? say("list") : "", say(field.kind), field.limits ? label(field.limits) : "", field.is_open ? say("free") : "", field.count ? `${say("listOf")} ${field.count} codes` : ""].filter(Boolean).join(", ");
  const labels = path.map((_, at) => label(by.get(path.slice(0, at + 1).join("."))));
  return html`<article class="stack" aria-label=${label(field)}>
    <h2>${labels.join(" › ")}</h2>
    ${field.note ? html`<p>${label(field.note)}</p>` : ""}
    <dl class="facts">
      <dt>JSON</dt><dd><code>${broken(`${model.root}.${field.path}`)}</code></dd>
      <dt>XML</dt><dd><code>${broken(`/${model.root}/${path.join("/")}`)}</code><br><span class="quiet">${say("namespace")}</span> <code>${broken(model.namespace)}</code></dd>
      <dt>${say("times")}</dt><dd>${field.times} ${TIMES(field.times)}</dd>
      <dt>${say("type")}</dt><dd>${type}</dd>
      ${field.pattern ? html`<dt>${say("form")}</dt><dd>${label(field.asks)} ${say("such")} <code>${field.fits}</code><br><code class="quiet">${field.pattern}</code></dd>` : ""}
    </dl>
    ${changes.length ? html`<div><h3>${say("changes")} ${earlier}</h3><ul>${changes.map((each) => html`<li>${label(each)}</li>`)}</ul></div>` : ""}
    ${example ? html`<div><h3>${say("example")}</h3>${example.map((text) => html`<pre>${text}</pre>`)}</div>` : ""}
    ${codes ? html`<div><h3><a href=${to(here, "codes", field.codes)}>${field.codes}</a></h3>
      <p class="quiet">${say(field.is_closed ? "closed" : "opened")}</p>${codeList(codes, `${here.pack.name} ${field.codes}`)}</div>` : ""}
  </article>`;
}

/** The lines of the field in the model's example, in both formats. */
async function inExample(file, model, path, by) {
  const value = await load(`${file}.json`), xml = await load(`${file}.xml`, "text");
  const json = JSON.stringify(value, null, 2);
  const way = path.map((name, at) => name + (by.get(path.slice(0, at + 1).join(".")).is_list && at < path.length - 1 ? "[0]" : ""));
  const found = textPlace(json, `$.${model.root}.${way.join(".")}`);
  const tag = textPlace(xml, `/${model.root}/${path.join("/")}`), name = path.at(-1);
  const end = xml.indexOf(`</${name}>`, tag.from);
  return [lines(json, found.from, found.to), lines(xml, tag.from, end < 0 ? tag.to : end + name.length + 3)];
}

/** Whole lines without their common indent; a long one ends in `…`. */
function lines(text, from, to) {
  const all = text.slice(text.lastIndexOf("\n", from) + 1, to).split("\n"), indent = /^ */.exec(all[0])[0].length;
  const kept = all.slice(0, MOST_LINES).map((line) => line.slice(indent));
  return [...kept, ...(all.length > MOST_LINES ? ["…"] : [])].join("\n");
}
