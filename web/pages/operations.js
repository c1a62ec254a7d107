// The search of "Exploitation": whose message, and where is it. Rows of all clients, never a body.

import { html, render } from "/vendor/lit-html.js";
import { get } from "./api.js";
import { causeOf, said } from "./hub.js";
import { counted, exact, exerciseMark, learnNames, short, sign } from "./names.js";
import { command, empty, loading } from "./parts.js";
import { text } from "./texts.js";

const ROWS = 20;
const STATES = ["overdue", "refused", "parked", "unreported", "lost", "failed", "retried", "expired", "discarded", "delivered", "acknowledged"];
const PERIODS = [["600", "minutes"], ["3600", "hour"], ["21600", "sixHours"], ["86400", "day"]];

export const messagesAt = (wanted) => `/exploitation/messages?${new URLSearchParams(wanted)}`;

export function show(main) {
  let asked = Object.fromEntries(new URLSearchParams(location.search));
  let found = null, problem = "", open = null, rows = ROWS;

  async function search(wanted) {
    asked = wanted;
    const given = Object.fromEntries(Object.entries(wanted).filter(([, value]) => value));
    history.replaceState(null, "", messagesAt(given));
    for (const each of main.querySelectorAll("[name]")) each.value = wanted[each.name] ?? (each.name === "since" ? PERIODS[0][0] : "");
    const until = given.until ? { until: new Date(given.until) / 1000 + 60 } : {}; // to the end of that minute
    const answer = await get(`/api/operations?${new URLSearchParams({ ...given, ...until })}`).catch((error) => error);
    await learnNames(answer.messages?.flatMap((each) => [each.sender, each.client, each.recipient]) ?? []);
    if (asked !== wanted) return;
    [found, problem, rows] = answer instanceof Error ? [null, answer.message, ROWS] : [answer, "", ROWS];
    open = wanted.to && found?.messages.length === 1 ? found.messages[0] : null; // the one case that waits for a client
    draw();
  }
  function submit(event) {
    event.preventDefault();
    search(Object.fromEntries([...new FormData(event.target)].map(([name, value]) => [name, value.trim()])));
  }
  const field = (name, label, type = "text") => html`<label>${text(label)}<br><input name=${name} type=${type}></label>`;
  const choice = (name, label, options) => html`<label>${text(label)}<br><select name=${name}>${options.map(([value, word]) => html`<option value=${value}>${text(word)}</option>`)}</select></label>`;
  const row = (message) => html`<tr>
      <td>${exact(message.stages[0]?.at)}</td>
      <td><button class="plain" aria-expanded=${open === message} @click=${() => { open = open === message ? null : message; draw(); }}>${short(message.sender ?? message.client ?? "?")} → ${short(message.recipient ?? "?")}</button></td>
      <td>${message.use_case} ${exerciseMark(message)}</td><td class=${message.outcome}>${sign(message.outcome)} ${text(message.outcome)}${message.unreported ? html`<br><b class="bad">${text("unreported")}</b>` : ""}</td></tr>
    ${open === message ? html`<tr><td colspan="4"><p class="code">${message.distribution_id}</p><p class="quiet">${said(message.state)}</p>
        ${message.case_id ? html`<p>${text("case")} <a class="code" href=${messagesAt({ id: message.case_id })}>${message.case_id}</a></p>` : ""}
        ${message.cause ? html`<p class="bad cause">${causeOf(message.cause)}</p>` : ""}
        ${message.unreported ? html`<p class="bad">${said(message.unreported)}</p>` : ""}
        ${message.stages.map((stage) => html`<p>${exact(stage.at)} ${said(stage.what)} ${said(stage.detail)} <span class="quiet code">${stage.queue ?? ""} ${stage.replica ?? ""}</span></p>`)}
        ${message.command ? command(message.command) : ""}
      </td></tr>` : ""}`;

  function draw() {
    render(html`<div id="search" class="stack"><h1>${text("operations")}</h1>
      <form class="box stack" role="search" @submit=${submit}>
        <div class="criteria">${field("id", "clientOrId", "search")}${choice("state", "state", [["", "all"], ...STATES.map((state) => [state, state])])}
          ${choice("since", "period", PERIODS)}<button class="main">${text("find")}</button></div>
        <details ?open=${asked.from || asked.to || asked.model || asked.until}><summary>${text("moreFilters")}</summary>
          <div class="criteria">${field("from", "sender")}${field("to", "recipient")}${field("model", "model")}${field("until", "until", "datetime-local")}</div></details>
      </form>
      ${problem ? html`<p class="note warn" role="alert">${problem}</p>` : ""}
      ${found?.notes.map((note) => html`<p class="note warn">${said(note)}</p>`) ?? ""}
      ${found || problem ? "" : loading()}${found?.messages.length === 0 ? empty(text("noMatch"), text("widen")) : ""}
      ${found?.messages.length ? html`<div class="box"><h2>${counted(found.messages.length, "caseMessages")}</h2><table><tr><th>${text("time")}</th><th>${text("sender")} → ${text("recipient")}</th><th>${text("model")}</th><th>${text("state")}</th></tr>
        ${found.messages.slice(0, rows).map(row)}</table></div>` : ""}
      ${found?.messages.length > rows ? html`<button @click=${() => { rows += ROWS; draw(); }}>${text("more")} (${found.messages.length - rows})</button>` : ""}</div>`, main);
  }
  draw();
  search(asked);
  addEventListener("keydown", (event) => {
    if (event.key === "/" && !event.target.closest("input, select")) {
      event.preventDefault();
      main.querySelector("input").focus();
    }
  });
}
