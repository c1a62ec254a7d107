// One model: its fields as a tree, and all of the chosen one beside it, or beneath its row where
// the page is narrow.

import { html, nothing, render } from "./vendor/lit-html.js";
import { inPack, load, modelNamed, packNames, pathsDownTo, to } from "./data.js";
import { details } from "./field.js";
import { missing } from "./missing.js";
import { options, plainButton } from "./pages/parts.js";
import { printed } from "./print.js";
import { label, say } from "./words.js";

const SMALL = 60; // a model with fewer fields is shown open
const narrow = matchMedia("(max-width: 900px)");

/** The reader's choices, which stay from one field of a model to the next. */
const state = {
  key: "", // the pack and the model that they are about
  open: new Set(),
  isRequiredOnly: false,
  earlier: null, // the name of the pack whose differences are marked
  page: null, // what was drawn last
};

narrow.addEventListener("change", () => {
  if (document.querySelector("main .tree")) {
    draw();
  }
});

const above = (path) => pathsDownTo(path).slice(0, -1);
const isRequired = (field) => !field.times.startsWith("0");

export async function show(main, here) {
  const model = modelNamed(here, here.page);
  main.className = model ? "specs" : "page";
  if (!model) {
    const names = here.pack.models.map((each) => each.name);
    const others = packNames(here).filter((name) => modelNamed(inPack(here, name), here.page));
    const link = (name) => html` <a href=${to(inPack(here, name), here.page)}>${name}</a>`;
    return render(
      others.length
        ? html`<p role="alert">${here.page} ${say("onlyIn")}${others.map(link)}</p>`
        : missing(here.page, names, (name) => to(here, name)),
      main,
    );
  }
  const page = { main, here, model, ...(await loadFields(here, model)) };
  adaptChoices(page);
  Object.assign(page, await loadChanges(page));
  page.pane = page.chosen && (await details(page, state.earlier));
  state.page = page;

  printed(() => ({ model, fields: page.fields, pack: here.pack }));
  const isNewlyShown = page.chosen && !linkTo(page.chosen.path);
  draw();
  if (isNewlyShown) {
    linkTo(page.chosen.path)?.scrollIntoView({ block: "center" });
  }
}

// ---- requests ----

async function loadFields(here, model) {
  const models = await load(`data/${here.pack.name}/models.json`);
  const fields = models[model.name].filter((field) => field.path);
  const byPath = new Map(fields.map((field) => [field.path, field]));
  const groups = new Set(fields.flatMap((field) => above(field.path)));
  return { fields, byPath, groups, chosen: byPath.get(here.rest[0]) };
}

async function loadChanges({ here, model }) {
  const all = state.earlier ? await load(`data/${state.earlier}-${here.pack.name}.json`) : [];
  const changes = all.filter((each) => each.model === model.name);
  const differing = new Set(changes.map((each) => each.field));
  return { changes, differing, differingGroups: new Set([...differing].flatMap(above)) };
}

// ---- the reader's choices ----

const earlierPacks = ({ here, model }) =>
  here.all
    .slice(0, here.all.indexOf(here.pack))
    .filter((pack) => pack.models.some((other) => other.root === model.root))
    .map((pack) => pack.name);

/** Begins afresh for another model, and opens the way to the chosen field. */
function adaptChoices(page) {
  const key = `${page.here.pack.name} ${page.model.name}`;
  if (state.key !== key) {
    state.key = key;
    state.open = new Set(page.fields.length < SMALL ? page.groups : []);
    state.earlier = earlierPacks(page).at(-1) ?? null;
  }
  if (page.chosen) {
    above(page.chosen.path).forEach((path) => state.open.add(path));
  }
}

function isSeen({ path }) {
  if (state.isRequiredOnly) {
    return pathsDownTo(path).every((each) => isRequired(state.page.byPath.get(each)));
  }
  return above(path).every((each) => state.open.has(each));
}

const areAllOpen = () => state.open.size >= state.page.groups.size;

function toggle(path) {
  if (!state.open.delete(path)) {
    state.open.add(path);
  }
  draw();
}

function toggleAll() {
  state.open = new Set(areAllOpen() ? [] : state.page.groups);
  draw();
}

function chooseRequiredOnly(event) {
  state.isRequiredOnly = event.target.checked;
  draw();
}

function chooseEarlier(event) {
  state.earlier = event.target.value || null;
  show(state.page.main, state.page.here);
}

const linkTo = (path = "") => document.querySelector(`main a[data-path="${CSS.escape(path)}"]`);

function onKey(event) {
  const link = event.target.closest("a[data-path]");
  if (!link) {
    return;
  }
  const { path } = link.dataset;
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const toggleKey = state.open.has(path) ? "ArrowLeft" : "ArrowRight";
  if (step) {
    const links = [...event.currentTarget.querySelectorAll("a[data-path]")];
    links[links.indexOf(link) + step]?.focus();
  } else if (event.key === toggleKey && state.page.groups.has(path)) {
    toggle(path);
  } else if (event.key === "ArrowLeft") {
    linkTo(above(path).at(-1))?.focus();
  } else {
    return;
  }
  event.preventDefault();
}

// ---- views ----

const draw = () => render(modelPage(state.page), state.page.main);

function modelPage({ here, model, fields, byPath, chosen, pane }) {
  const [wanted] = here.rest;
  const since = html`<span class="quiet">${say("since")} ${model.since}</span>`;
  return html`
    <section class="scrolled" aria-label=${model.name}>
      <p><a href=${to(here, "")}>${say("back")}</a></p>
      <h1>${model.name} ${label(model)} ${model.since === here.all[0].name ? "" : since}</h1>
      ${wanted && !chosen ? missing(wanted, [...byPath.keys()], addressOf) : ""} ${choices()}
      <ul class="tree" @keydown=${onKey}>
        ${removedRows("")} ${fields.filter(isSeen).map(row)}
      </ul>
      ${model.is_case ? downloads(`data/${here.pack.name}`, model.name) : ""}
    </section>
    ${narrow.matches ? "" : sidePane(pane)}
  `;
}

const addressOf = (path) => to(state.page.here, state.page.model.name, path);

const sidePane = (pane) =>
  html`<aside class="scrolled field-pane">
    ${pane ?? html`<p class="quiet">${say("chooseField")}</p>`}
  </aside>`;

function choices() {
  const packs = earlierPacks(state.page);
  return html`<div class="row choices">
    <label>
      <input type="checkbox" .checked=${state.isRequiredOnly} @change=${chooseRequiredOnly} />
      ${say("required")}
    </label>
    ${plainButton(say(areAllOpen() ? "closeAll" : "openAll"), toggleAll)}
    ${packs.length ? earlierChoice(packs) : ""}
  </div>`;
}

const earlierChoice = (packs) =>
  html`<label>
    <i></i> ${say("marked")}
    <select @change=${chooseEarlier}>
      <option value="">${say("none")}</option>
      ${options(packs, state.earlier)}
    </select>
  </label>`;

function row(field) {
  const { groups, differing, differingGroups, chosen, pane } = state.page;
  const { path } = field;
  const steps = path.split(".");
  const isOpen = state.isRequiredOnly || state.open.has(path);
  const hidesDifference = groups.has(path) && !isOpen && differingGroups.has(path);
  const isMarked = differing.has(path) || hidesDifference;
  return html`
    <li class="row-${Math.min(7, steps.length)}">
      ${groups.has(path) ? foldButton(field, isOpen) : ""}
      <a
        href=${addressOf(path)}
        data-path=${path}
        aria-current=${field === chosen ? "true" : nothing}
      >
        ${label(field)} <code>${steps.at(-1)}</code>
      </a>
      <span>${field.times}</span><span>${typeOf(field)}</span>
      ${isMarked ? html`<i title="${say("differs")} ${state.earlier}"></i>` : ""}
    </li>
    ${narrow.matches && field === chosen ? html`<li class="under">${pane}</li>` : ""}
    ${isOpen || !groups.has(path) ? removedRows(path) : ""}
  `;
}

/** Draws the fields that a group had in the earlier pack, as links into that pack. */
function removedRows(group) {
  const { here, model, changes } = state.page;
  const wasRequired = (change) => change.was_required;
  return changes
    .filter(({ what, field }) => what === "removed" && (above(field).at(-1) ?? "") === group)
    .filter((change) => !state.isRequiredOnly || wasRequired(change))
    .map((change) => removedRow(inPack(here, state.earlier), model, change));
}

function removedRow(earlier, model, change) {
  const steps = change.field.split(".");
  return html`<li class="removed row-${Math.min(7, steps.length)}">
    <a href=${to(earlier, modelNamed(earlier, model.root).name, change.field)}>
      <del><code>${steps.at(-1)}</code></del> ${label(change)}
    </a>
    <span></span><span></span>
    <i title="${say("differs")} ${state.earlier}"></i>
  </li>`;
}

function typeOf({ count, kind }) {
  if (count) {
    return `${say("listOf")} ${count}`;
  }
  return kind === "group" ? "" : say(kind);
}

const foldButton = (field, isOpen) =>
  html`<button
    class="plain"
    tabindex="-1"
    aria-label="${say(isOpen ? "close" : "open")} ${label(field)}"
    aria-expanded=${isOpen}
    @click=${() => toggle(field.path)}
  >
    ${isOpen ? "▾" : "▸"}
  </button>`;

const downloads = (folder, name) =>
  html`<p class="row files">
    ${say("download")} <a download href="${folder}/${name}.schema.json">${say("schema")}</a>
    <a download href="${folder}/${name}.xsd">${say("xsd")}</a>
    <a download href="${folder}/${name}.csv">${say("table")}</a>
    <a download href="${folder}/codes.csv">${say("codesTable")}</a>
    <a download href="${folder}/${name}.example.json">${say("sampleJson")}</a>
    <a download href="${folder}/${name}.example.xml">${say("sampleXml")}</a>
  </p>`;
