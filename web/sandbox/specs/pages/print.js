// A model on paper: a table whose head stands on each page. It is there only while the browser
// prints.

import { html, nothing, render } from "./vendor/lit-html.js";
import { label, say } from "./words.js";

let what = null;
const paper = document.createElement("div");
paper.className = "paper";

/** `of` gives {model, fields, pack} when the page is printed. */
export const printed = (of) => {
  what = of;
};

function type(field) {
  const kind = say(field.kind);
  const form = field.pattern ? label(field.asks) : "";
  return [form.startsWith(kind) ? "" : kind, field.codes, form, field.limits && label(field.limits)]
    .filter(Boolean)
    .join(", ");
}

const table = ({ model, fields, pack }) =>
  html`<table>
    <thead>
      <tr>
        <th colspan="4">${model.name} ${label(model)} · ${pack.name} (${pack.version})</th>
      </tr>
      <tr>
        <th>${say("field")}</th>
        <th></th>
        <th>${say("times")}</th>
        <th>${say("type")}</th>
      </tr>
    </thead>
    <tbody>
      ${fields.map(row)}
    </tbody>
  </table>`;

function row(field) {
  const steps = field.path.split(".");
  return html`<tr class="row-${Math.min(7, steps.length)}">
    <td>${label(field)}</td>
    <td><code>${steps.at(-1)}</code></td>
    <td>${field.times}</td>
    <td>${type(field)}</td>
  </tr>`;
}

addEventListener("beforeprint", () => {
  if (!document.querySelector(".tree") || !what) {
    return;
  }
  render(table(what()), paper);
  document.body.append(paper);
});
addEventListener("afterprint", () => {
  render(nothing, paper);
  paper.remove();
});
