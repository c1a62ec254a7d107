// One message: the way it took, what it says, its answers, and what can be done with it.

import { html, render } from "/vendor/lit-html.js";
import { post } from "./api.js";
import { causeList, sentencesOf } from "./cause.js";
import { causeOf, said } from "./hub.js";
import { guided } from "./model.js";
import { exact, duration, short, sign, stateOf } from "./names.js";
import { reading } from "./reading.js";
import { language, text } from "./texts.js";

let tab = "reading"; // stays from one message to the next
let drawLatest = () => {}; // a model that comes late must not bring back what an earlier answer said

export async function detail(place, found, page) {
  const { message, stages, answers, content, cause, notice } = found, { client, address, of, close, showCase, isChosen } = page;
  const received = message.recipient === client.id, isPages = content && !content.robot_pack;
  let status = "", known = null;

  const copy = async () => {
    await navigator.clipboard.writeText(location.href);
    status = text("copied");
    draw();
  };
  const acknowledge = async (event) => {
    event.preventDefault();
    const step = new FormData(event.target).get("step");
    try {
      await post(`${address}/messages/${encodeURIComponent(message.id)}/ack?step=${step}`);
      status = text("sentNow");
    } catch (error) {
      status = error.message;
    }
    draw();
  };
  const draft = (query) => of(client.name, `ecrire?${new URLSearchParams(query)}`);

  function draw() {
    const tabs = ["reading", "json", "xml", "journal"];
    render(html`<div class="stack">
        <div class="row"><button class="back" @click=${close}>${text("back")}</button>
          <h1>${message.use_case || message.kind} ${message.title}</h1>
          <span class="push ${message.state}">${sign(message.state)} ${stateOf(message)}</span></div>
        ${why()}
        ${notice ? html`<div class="box"><h2 class="warn">${text("overdue")}</h2><p>${causeOf(notice)}</p></div>` : ""}
        ${way(message, stages, notice ? [] : answers)}
        <p class="quiet code">${message.id}</p>
        ${message.case_id ? html`<p>${text("case")} <button class="plain code" @click=${() => showCase(message.case_id)}>${message.case_id}</button></p>` : ""}
        ${answers.map((answer) => html`<p class=${answer.kind === "Error" ? "bad" : ""}>↳ ${short(answer.sender || "hub")} ${answer.use_case} ${answer.title} <span class="quiet">${exact(1000 * answer.at)}</span></p>`)}
        <div class="row">
          ${client.playable && received && isPages ? html`<form @submit=${acknowledge}><button>${text("acknowledge")}</button>
              <select name="step" aria-label=${text("step")}>${["RECU", "INTEGRE", "CONSULTE", "ERREUR"].map((step) => html`<option>${step}</option>`)}</select></form>
            <a href=${draft({ to: message.sender, case: message.case_id })}>${text("reply")}</a>` : ""}
          ${client.playable && !received && isPages ? html`<a href=${draft({ again: message.id })}>${text("again")}</a>` : ""}
          <button class="plain" @click=${copy}>${text("link")}</button>
          <span role="status">${status}</span>
        </div>
        <div class="tabs" role="tablist">
          ${tabs.map((name) => html`<button role="tab" aria-selected=${tab === name} @click=${() => { tab = name; draw(); }}>${name.length > 4 ? text(name) : name.toUpperCase()}</button>`)}
        </div>
        <div role="tabpanel" class="reading">${panel()}</div>
        ${content?.robot_pack ? html`<p class="hint">${text("robotsCopy")} ${content.format.toUpperCase()}, ${content.robot_pack}.</p>` : ""}
      </div>`, place);
  }
  function why() {
    const isOwn = message.publisher === client.id, isRead = answers.some((each) => each.title);
    if (!cause && !(isOwn && message.state === "failed")) return "";
    const hint = cause ? "wholeCause" : "recipientsCause";
    return html`<div class="box why"><h2 class="bad">${text("why")}</h2>
        ${cause ? causeList(cause, known) : html`<p>${text("recipientRefused")}</p>`}
        ${isRead ? "" : html`<p class="hint">${text(hint)}</p>`}</div>`;
  }
  function panel() {
    if (tab === "journal") return journal(stages);
    if (!content) return html`<p class="quiet">${text(client.playable ? "bodyWithSoftware" : "statesOnly")}</p>`;
    if (tab === "reading") return reading(content.robot_pack ?? client.pack, content, content.verdict[language()], () => drawLatest());
    const written = content.texts[tab];
    return written ? html`<pre>${tab === "json" ? pretty(written) : written}</pre>` : html`<p class="quiet">${text("bodyUnknown")}</p>`;
  }
  if (!isChosen()) return;
  drawLatest = () => isChosen() && draw();
  drawLatest();
  const root = sentencesOf(cause).map(({ path }) => /^(\w+)(?:\[\d+\])?\./.exec(path)?.[1]).find(Boolean);
  if (!root) return;
  known = await guided(client.pack, root); // for the labels of the cause's fields
  drawLatest();
}

function pretty(written) {
  try {
    return JSON.stringify(JSON.parse(written), null, 2);
  } catch {
    return written;
  }
}

/** SDIS 50 ─▶ hub ──3 ms─▶ SAMU 50, and the answer's way back. */
function way(message, stages, answers) {
  const done = stages.findLast((stage) => stage.duration_ms && stage.queue), answer = answers.find((each) => each.kind === "Ack") ?? answers[0];
  const arrived = !["refused", "lost"].includes(message.state);
  return html`<div class="way" aria-label=${text("way")}>
      <b>${short(message.sender)}</b><i>──▶</i> hub
      <i>${arrived ? `──${done ? ` ${duration(done.duration_ms)} ` : ""}──▶` : `──${sign(message.state)}`}</i> <b>${short(message.recipient) || "?"}</b>
      ${answer ? html`<i class=${message.state}>◀── ${answer.title || answer.use_case} ${duration(1000 * (answer.at - message.at))}</i>` : ""}
    </div>`;
}

const journal = (stages) => html`<div class="scroll"><table>
    <tr><th>${text("time")}</th><th>${text("state")}</th></tr>
    ${stages.map((stage) => html`<tr><td>${exact(stage.at)}</td><td>${said(stage.what)} ${said(stage.detail)}
      <span class="quiet code">${stage.queue} ${stage.duration_ms ? duration(stage.duration_ms) : ""}</span></td></tr>`)}
  </table></div>`;
