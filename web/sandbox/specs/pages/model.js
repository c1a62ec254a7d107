// One model: its fields as a tree, and all of the chosen one beside it, or beneath its row where the page is narrow.

import { html, nothing, render } from "./vendor/lit-html.js";
import { load, to } from "./data.js";
import { details } from "./field.js";
import { missing } from "./missing.js";
import { printed } from "./print.js";
import { label, say } from "./words.js";

const SMALL = 60; // a model with fewer fields is shown open
const narrow = matchMedia("(max-width: 900px)");

let shown = { key: "", open: new Set(), required: false, earlier: null };
let redraw = () => {};
narrow.addEventListener("change", () => { if (document.querySelector("main .tree")) redraw(); }); // not over another page

const above = (path) => path.split(".").slice(0, -1).map((_, at, steps) => steps.slice(0, at + 1).join("."));
const isRequired = (field) => !field.times.startsWith("0");

export async function show(main, here) {
  const model = here.pack.models.find((each) => each.name === here.page || each.root === here.page);
  main.className = model ? "specs" : "page";
  if (!model) return render(missing(here.page, here.pack.models.map((each) => each.name), (name) => to(here, name)), main);
  const data = `data/${here.pack.name}`, all = (await load(`${data}/models.json`))[model.name];
  const fields = all.filter((field) => field.path), by = new Map(fields.map((field) => [field.path, field]));
  const parents = new Set(fields.flatMap((field) => above(field.path)));
  const chosen = by.get(here.rest[0]);
  const key = `${here.pack.name} ${model.name}`;
  if (shown.key !== key) {
    const before = here.all.slice(0, here.all.indexOf(here.pack)).filter((each) => each.models.some((other) => other.root === model.root));
    shown = { ...shown, key, open: new Set(fields.length < SMALL ? parents : []), earlier: before.at(-1)?.name ?? null, before };
  }
  if (chosen) above(chosen.path).forEach((path) => shown.open.add(path));

  const changes = shown.earlier ? (await load(`data/${shown.earlier}-${here.pack.name}.json`)).filter((each) => each.model === model.name) : [];
  const differing = new Set(changes.map((each) => each.field));
  const inside = new Set([...differing].flatMap(above)); // a folded group shows that something in it differs
  const pane = chosen ? await details(here, model, chosen, by, changes.filter((each) => each.field === chosen.path), shown.earlier) : null;

  const isSeen = (field) => above(field.path).every((path) => (shown.required ? isRequired(by.get(path)) : shown.open.has(path))) && (!shown.required || isRequired(field));
  const toggle = (path) => { if (!shown.open.delete(path)) shown.open.add(path); draw(); };
  const type = (field) => (field.count ? `${say("listOf")} ${field.count}` : field.kind === "group" ? "" : say(field.kind));

  const row = (field) => {
    const isGroup = parents.has(field.path), isOpen = shown.required || shown.open.has(field.path);
    const marked = differing.has(field.path) || (isGroup && !isOpen && inside.has(field.path));
    return html`<li class="row-${Math.min(7, field.path.split(".").length)}">
      ${isGroup ? html`<button class="plain" tabindex="-1" aria-label="${say(isOpen ? "close" : "open")} ${label(field)}" aria-expanded=${isOpen} @click=${() => toggle(field.path)}>${isOpen ? "▾" : "▸"}</button>` : ""}
      <a href=${to(here, model.name, field.path)} data-path=${field.path} aria-current=${field === chosen ? "true" : nothing}>${label(field)} <code>${field.path.split(".").at(-1)}</code></a>
      <span>${field.times}</span><span>${type(field)}</span>${marked ? html`<i title="${say("differs")} ${shown.earlier}"></i>` : ""}
    </li>${narrow.matches && field === chosen ? html`<li class="under">${pane}</li>` : ""}`;
  };

  function keys(event) {
    const link = event.target.closest("a[data-path]");
    if (!link) return;
    const links = [...event.currentTarget.querySelectorAll("a[data-path]")], at = links.indexOf(link), path = link.dataset.path;
    if (event.key === "ArrowDown") links[at + 1]?.focus();
    else if (event.key === "ArrowUp") links[at - 1]?.focus();
    else if (event.key === "ArrowRight" && parents.has(path) && !shown.open.has(path)) toggle(path);
    else if (event.key === "ArrowLeft") {
      if (parents.has(path) && shown.open.has(path)) toggle(path);
      else links.find((each) => each.dataset.path === above(path).at(-1))?.focus();
    } else return;
    event.preventDefault();
  }

  function draw() {
    const file = `${data}/${model.name}`;
    render(html`
      <section class="scrolled" aria-label=${model.name}>
        <p><a href=${to(here, "")}>${say("back")}</a></p>
        <h1>${model.name} ${label(model)} ${model.since === here.all[0].name ? "" : html`<span class="quiet">${say("since")} ${model.since}</span>`}</h1>
        ${here.rest[0] && !chosen ? missing(here.rest[0], [...by.keys()], (path) => to(here, model.name, path)) : ""}
        <div class="row choices">
          <label><input type="checkbox" .checked=${shown.required} @change=${(event) => { shown.required = event.target.checked; draw(); }}> ${say("required")}</label>
          <button class="plain" @click=${() => { shown.open = new Set(shown.open.size < parents.size ? parents : []); draw(); }}>${say(shown.open.size < parents.size ? "openAll" : "closeAll")}</button>
          ${shown.before.length ? html`<label><i></i> ${say("marked")} <select @change=${(event) => { shown.earlier = event.target.value || null; show(main, here); }}>
            <option value="">${say("none")}</option>${shown.before.map((each) => html`<option ?selected=${each.name === shown.earlier}>${each.name}</option>`)}</select></label>` : ""}
        </div>
        <ul class="tree" @keydown=${keys}>${fields.filter(isSeen).map(row)}</ul>
        ${model.is_case ? html`<p class="row files">${say("download")}
          <a download href="${file}.schema.json">${say("schema")}</a> <a download href="${file}.xsd">${say("xsd")}</a>
          <a download href="${file}.csv">${say("table")}</a> <a download href="${data}/codes.csv">${say("codesTable")}</a>
          <a download href="${file}.example.json">${say("sampleJson")}</a> <a download href="${file}.example.xml">${say("sampleXml")}</a>
          <button @click=${() => print()}>${say("print")}</button></p>` : ""}
      </section>
      ${narrow.matches ? "" : html`<aside class="scrolled field-pane">${pane ?? html`<p class="quiet">${say("chooseField")}</p>`}</aside>`}`, main);
  }
  redraw = draw;
  printed(() => ({ model, fields, pack: here.pack }));
  const isNew = !main.querySelector(`a[data-path="${CSS.escape(chosen?.path ?? "")}"]`);
  draw();
  if (chosen && isNew) main.querySelector('.tree a[aria-current="true"]')?.scrollIntoView({ block: "center" });
}
