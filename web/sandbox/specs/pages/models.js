// The first page: the models of a pack in their groups, and the files for all of them.

import { html, render } from "./vendor/lit-html.js";
import { to } from "./data.js";
import { label, say } from "./words.js";

const GROUPS = ["shared", "health", "around"];

function group(here, name) {
  const models = here.pack.models.filter((model) => model.group === name);
  return html`<div class="box">
    <h2>${say(name)}</h2>
    <ul class="names">
      ${models.map((model) => modelLink(here, model))}
    </ul>
  </div>`;
}

const modelLink = (here, model) =>
  html`<li>
    <a href=${to(here, model.name)} title=${label(model)}>
      <b>${model.name}</b> <span>${label(model)}</span>
    </a>
  </li>`;

export function show(main, here) {
  const data = `data/${here.pack.name}`;
  main.className = "page stack";
  render(
    html` <h1>
        ${say("models")} ${here.pack.name} <span class="quiet">${here.pack.version}</span>
      </h1>
      <p class="quiet">${say("intro")}</p>
      <div class="all-models">${GROUPS.map((name) => group(here, name))}</div>
      <p class="row">
        <a class="button" download href="${data}/messages.schema.json">${say("allSchema")}</a>
        <a class="button" download href="${data}/messages-xsd.zip">${say("allXsd")}</a>
        <a class="button" download href="${data}/codes.csv">${say("codesTable")}</a>
        <a class="button" download href="${data}/asyncapi.json">AsyncAPI</a>
      </p>`,
    main,
  );
}
