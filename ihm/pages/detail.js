// One message: the way it took, what it says, its answers, and what can be done with it.

import { html, render } from "/vendor/lit-html.js";
import { post } from "./api.js";
import { causeList, sentencesOf } from "./cause.js";
import { causeOf, said } from "./hub.js";
import { guided } from "./model.js";
import { exact, duration, short, sign, stateOf } from "./names.js";
import { copyButton } from "./parts.js";
import { reading } from "./reading.js";
import { language, text } from "./texts.js";

let tab = "reading"; // stays from one message to the next
let drawLatest = () => {}; // a model that comes late must not bring back what an earlier answer said

export async function detail(place, found, page) {
  const { message, stages, answers, content, cause, notice } = found, { client, address, of, titleOf, close, showCase, isChosen } = page;
  const received = message.recipient === client.id;
  let status = "", known = null;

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
        <div class="row"><button class="narrow-only" @click=${close}>${text("back")}</button>
          <h1>${titleOf(message)}</h1>
          <span class="badge ${message.state}">${sign(message.state)} ${stateOf(message)}</span>
          <div class="row push"><span role="status">${status}</span>${content && !content.robot_pack ? actions() : ""}</div></div>
        ${why()}
        ${notice ? html`<div class="note warn"><h2>${text("overdue")}</h2><p>${causeOf(notice)}</p></div>` : ""}
        <div class="box stack">${way(message, stages)}<div>
          ${answers.map((answer) => html`<p class=${answer.kind === "Error" ? "bad" : ""}>↳ ${short(answer.sender || "hub")}
            <a href=${of(client.name, `m/${encodeURIComponent(answer.id)}`)}>${answer.use_case || answer.kind} ${answer.title}</a>
            <span class="hint" title=${exact(1000 * answer.at)}>+ ${duration(1000 * (answer.at - message.at))}</span></p>`)}
          ${message.case_id ? html`<p class="hint">${text("case")} <button class="plain code" @click=${() => showCase(message.case_id)}>${message.case_id}</button></p>` : ""}
          <div class="row hint"><p class="code">${message.id}</p>
            ${copyButton(location.origin + of(client.name, `m/${encodeURIComponent(message.id)}`), text("link"))}</div></div></div>
        <div class="box stack"><div class="tabs" role="tablist">
          ${tabs.map((name) => html`<button role="tab" aria-selected=${tab === name} @click=${() => { tab = name; draw(); }}>${name.length > 4 ? text(name) : name.toUpperCase()}</button>`)}
        </div><div role="tabpanel" class="reading">${panel()}</div>
          ${content?.robot_pack ? html`<p class="hint">${text("robotsCopy")} ${content.format.toUpperCase()}, ${content.robot_pack}.</p>` : ""}</div>
      </div>`, place);
  }
  function actions() {
    if (received && ["Ack", "Error"].includes(message.kind)) return "";
    if (!received) return html`<a class="button" href=${draft({ again: message.id })}>${text("again")}</a>`;
    const steps = ["RECU", "INTEGRE", "CONSULTE", "ERREUR"].map((step) => html`<option>${step}</option>`);
    return html`<form class="row" @submit=${acknowledge}><button>${text("acknowledge")}</button>
        <select name="step" aria-label=${text("step")}>${steps}</select></form>
      <a class="button" href=${draft({ to: message.sender, case: message.case_id })}>${text("reply")}</a>`;
  }
  function why() {
    const isOwn = message.publisher === client.id, isRead = answers.some((each) => each.title);
    if (!cause && !(isOwn && message.state === "failed")) return "";
    const hint = cause ? "wholeCause" : "recipientsCause";
    return html`<div class="note bad why"><h2>${text("why")}</h2>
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

/** Returns the way from sender to recipient. Its second half has the message's state, and its time in the hub. */
function way(message, stages) {
  const done = stages.findLast((stage) => stage.duration_ms && stage.queue), hasLeft = done && !["refused", "lost"].includes(message.state);
  return html`<div class="way"><b>${short(message.sender)}</b><i class="quiet">▸</i><b>hub</b>
      <i class=${message.state}>${sign(message.state)} ${hasLeft ? duration(done.duration_ms) : ""}</i><b>${short(message.recipient) || "?"}</b></div>`;
}

const journal = (stages) => html`<div class="scroll"><table>
    <tr><th>${text("time")}</th><th>${text("state")}</th></tr>
    ${stages.map((stage) => html`<tr><td>${exact(stage.at)}</td><td>${said(stage.what)} ${said(stage.detail)}
      <span class="quiet code">${stage.queue} ${stage.duration_ms ? duration(stage.duration_ms) : ""}</span></td></tr>`)}
  </table></div>`;
