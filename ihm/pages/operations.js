// For whoever is woken at 3 a.m.: whose message, and where is it. Rows of all clients, never a body.

import { html, nothing, render } from "/vendor/lit-html.js";
import { get } from "./api.js";
import { causeOf, said } from "./hub.js";
import { exact, short, sign } from "./names.js";
import { text } from "./texts.js";

/** Returns the title of the operators' pages and the links between them. */
export function operatorTabs(current) {
  const link = (name, address) => html`<a href=${address} aria-current=${name === current ? "page" : nothing}>${text(name)}</a>`;
  return html`<h1>${text("operations")}</h1>
    <nav aria-label=${text("operations")}>${link("overview", "/exploitation/apercu")}${link("allMessages", "/exploitation")}</nav>`;
}

export async function show(main) {
  main.className = "page stack";
  const asked = Object.fromEntries(new URLSearchParams(location.search));
  let found = null, problem = "", open = null;

  async function search(event) {
    event?.preventDefault();
    if (event) {
      for (const [name, value] of new FormData(event.target)) asked[name] = value.trim();
      history.replaceState(null, "", `?${new URLSearchParams(Object.entries(asked).filter(([, value]) => value))}`);
    }
    try {
      found = await get(`/api/operations?${new URLSearchParams(asked)}`);
      problem = "";
    } catch (error) {
      [found, problem] = [null, error.message];
    }
    draw();
  }
  const field = (name, label, type = "text") => html`<label>${text(label)}<br><input name=${name} type=${type} .value=${asked[name] ?? ""}></label>`;
  const row = (message) => html`<tr>
      <td>${exact(message.stages[0]?.at)}</td>
      <td><button class="plain" aria-expanded=${open === message.distribution_id} @click=${() => { open = open === message.distribution_id ? null : message.distribution_id; draw(); }}>${short(message.sender ?? "?")} → ${short(message.recipient ?? "?")}</button></td>
      <td>${message.use_case}</td><td class=${message.outcome}>${sign(message.outcome)} ${text(message.outcome)}</td></tr>
    ${open === message.distribution_id ? html`<tr><td></td><td colspan="3"><p class="code">${message.distribution_id}</p><p class="quiet">${said(message.state)}</p>
        ${message.cause ? html`<p class="bad cause">${causeOf(message.cause)}</p>` : ""}
        ${message.stages.map((stage) => html`<p>${exact(stage.at)} ${said(stage.what)} ${said(stage.detail)} <span class="quiet code">${stage.queue ?? ""} ${stage.replica ?? ""}</span></p>`)}
        ${message.command ? html`<p>${text("command")} <code>${message.command}</code> <button class="plain" @click=${() => navigator.clipboard.writeText(message.command)}>${text("copy")}</button></p>` : ""}
      </td></tr>` : ""}`;

  function draw() {
    render(html`${operatorTabs("allMessages")}
      <form class="row" role="search" @submit=${search}>
        ${field("id", "anyId", "search")}${field("from", "from")}${field("to", "to")}
        <label>${text("period")}<br><select name="since">${[[600, "minutes"], [3600, "hour"], [86400, "day"]].map(([seconds, name]) => html`<option value=${seconds} ?selected=${asked.since === String(seconds)}>${text(name)}</option>`)}</select></label>
        <button class="main">${text("find")}</button>
      </form>
      ${problem ? html`<p class="bad" role="alert">${problem}</p>` : ""}
      ${found?.notes.map((note) => html`<p class="warn">${said(note)}</p>`) ?? ""}
      ${found && !found.messages.length ? html`<p>${text("noMatch")}</p>` : ""}
      ${found?.messages.length ? html`<div class="scroll"><table><tr><th>${text("time")}</th><th>${text("from")} → ${text("to")}</th><th>${text("model")}</th><th>${text("state")}</th></tr>
        ${found.messages.map(row)}</table></div>` : ""}`, main);
  }
  draw();
  await search();
  addEventListener("keydown", (event) => {
    if (event.key === "/" && !event.target.closest("input, select")) {
      event.preventDefault();
      main.querySelector("input").focus();
    }
  });
}
