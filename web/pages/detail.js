// The open case, and one of its messages: what it says, the way it took, its answers, what can be done with it.

import { html, render } from "/vendor/lit-html.js";
import { post } from "./api.js";
import { caseState, summarise, timeline } from "./case.js";
import { causeList, fieldList, sentencesOf } from "./cause.js";
import { causeOf, said } from "./hub.js";
import { guided, rootOf } from "./model.js";
import { ago, badge, counted, duration, exact, exerciseMark, hour, short, shownState, sign, troubleOf } from "./names.js";
import { copyButton } from "./parts.js";
import { reading } from "./reading.js";
import { language, text } from "./texts.js";

const NARROW_PIXELS = 900; // as in style.css
let tab = "reading"; // stays from one message to the next
let drawLatest = () => {}; // a model that comes late must not bring back what an earlier answer said
let scrollsTo = ""; // the id of the message that was chosen in the timeline, until it is drawn

/** Returns an overdue notice with the recipient's name for its id, and with the reader's own time for UTC. */
const readableNotice = (notice, recipient) => causeOf(notice)
  .replace(recipient, () => short(recipient))
  .replace(/(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/g, (_, day, time) => hour(Date.parse(`${day}T${time}Z`) / 1000));

/** Draws the open case again, with the ages of now. */
export const redraw = () => drawLatest();

/** `found` is the server's answer about the message, and `whole` that about its case, or null if it is in none. */
export async function detail(place, found, whole, page) {
  const { message, stages, answers, content, conversion, cause, notice } = found;
  const { client, address, of, modelOf, open, showCase, isChosen } = page;
  const received = message.recipient === client.id;
  const alike = whole?.messages.filter((each) => each.is_exercise === message.is_exercise);
  const messages = alike?.length ? alike : [message], { title, worst } = summarise(messages);
  let status = "", known = null, source = null, target = null; // the models of the cause, of what was sent, of what arrived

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

  function link(other, words) {
    const follow = (event) => {
      if (event.ctrlKey || event.metaKey) return; // a tab of its own
      event.preventDefault();
      scrollsTo = other.id;
      open(other.id);
    };
    return html`<a href=${of(client.name, `m/${encodeURIComponent(other.id)}`)} title=${modelOf(other)} @click=${follow}>${words}</a>`;
  }

  function draw() {
    const tabs = ["reading", "json", "xml", "journal"];
    render(html`<div class="stack">
        <div class="row"><button class="narrow-only" @click=${() => open(null)}>${text("back")}</button>
          <h1>${whole?.title || title || modelOf(messages[0])}</h1>${exerciseMark(message)}${badge(worst)}<span class="hint push">${text("lastMessage")} ${ago(messages.at(-1).at)}</span></div>
        ${why()}
        ${troubleOf(message) === "overdue" ? html`<div class="note bad why" tabindex="0"><h2>${text("overdueTitle")}</h2><p>${notice ? readableNotice(notice, message.recipient) : text(received ? "overdueHere" : "overdueAdvice")}</p></div>` : ""}
        <div class="story">${whole ? caseState(whole, client.id) : ""}<div class="stack">
        ${timeline({ ...whole, messages }, message, { own: client.id, modelOf, link, redraw })}
        <div class="row opened"><h2>${modelOf(message)}</h2>${exerciseMark(message)}
          <div class="row push"><span role="status">${status}</span>${content && !content.robot_pack ? actions() : ""}</div></div>
        <div class="box stack"><div class="tabs" role="tablist">
          ${tabs.map((name) => html`<button role="tab" aria-selected=${tab === name} @click=${() => { tab = name; draw(); }}>${name.length > 4 ? text(name) : name.toUpperCase()}</button>`)}
        </div><div role="tabpanel" class="reading">${tab === "journal" ? journal(stages) : conversion ? bothSides() : panel(content)}</div>
          ${content?.robot_pack && !conversion ? html`<p class="hint">${text("robotsCopy")} ${content.format.toUpperCase()}, ${content.robot_pack}.</p>` : ""}</div>
        <div class="box stack">${way(message, stages)}<div>
          ${answers.map((answer) => html`<p class=${answer.kind === "Error" ? "bad" : ""}>↳ ${short(answer.sender || "hub")}
            <a href=${of(client.name, `m/${encodeURIComponent(answer.id)}`)}>${answer.use_case || answer.kind} ${answer.title}</a>
            <span class="hint" title=${exact(1000 * answer.at)}>+ ${duration(1000 * (answer.at - message.at))}</span></p>`)}
          ${message.case_id ? html`<p class="hint">${text("case")} <button class="plain code" @click=${() => showCase(message.case_id)}>${message.case_id}</button></p>` : ""}
          <div class="row hint"><p class="code">${message.id}</p>
            ${copyButton(location.origin + of(client.name, `m/${encodeURIComponent(message.id)}`), text("link"))}</div></div></div>
      </div></div></div>`, place);
    // A wide window shows the content beside the state. A narrow one has it below the whole timeline.
    if (scrollsTo === message.id && innerWidth <= NARROW_PIXELS) place.querySelector(".why, .opened").scrollIntoView();
    scrollsTo = "";
  }
  function actions() {
    if (received && ["Ack", "Error"].includes(message.kind)) return "";
    if (!received) return html`<a class="button" href=${draft({ again: message.id })}>${text("again")}</a>`;
    const steps = ["RECU", "INTEGRE", "CONSULTE", "ERREUR"].map((step) => html`<option>${step}</option>`);
    return html`<form class="row" @submit=${acknowledge}><button>${text("acknowledge")}</button>
        <select name="step" aria-label=${text("step")}>${steps}</select></form>
      <a class="button" href=${draft({ to: message.sender, case: message.case_id, status: message.is_exercise ? "Exercise" : "Actual" })}>${text("reply")}</a>`;
  }
  function why() {
    const isOwn = message.publisher === client.id, isRead = answers.some((each) => each.title);
    if (!cause && !(isOwn && message.state === "failed")) return "";
    const hint = cause ? "wholeCause" : "recipientsCause";
    return html`<div class="note bad why" tabindex="0"><h2>${text("why")}</h2>
        ${cause ? causeList(cause, known) : html`<p>${text("recipientRefused")}</p>`}
        ${isRead ? "" : html`<p class="hint">${text(hint)}</p>`}</div>`;
  }
  function bothSides() {
    const { sent, arrived, lost, filled } = conversion;
    const one = (each) => html`<p><b>${each.model}</b> <span class="quiet">${each.pack}, ${each.format.toUpperCase()}</span></p>${panel(each)}`;
    const side = (heading, party, contents) => html`<div class="reading stack"><h3>${text(heading)} ${short(party)}</h3>
      ${contents.length ? contents.map(one) : panel(null)}</div>`;
    const line = html`${text("converted")} ${lost.length ? html`<b class="warn">${counted(lost.length, "lostCount")}</b>` : text("noLoss")}${filled.length ? `, ${counted(filled.length, "filledCount")}` : ""}`;
    return html`<div class="stack conversion">
        ${lost.length || filled.length ? html`<details><summary>${line}</summary><div class="pair changes">${fieldList("lostFields", lost, source)}${fieldList("filled", filled, target)}</div></details>` : html`<p>${line}</p>`}
        <div class="pair">${side("sentBy", message.sender, sent)}${side("arrivedAt", message.recipient, arrived)}</div></div>`;
  }
  function panel(shown) {
    if (!shown) return html`<p class="quiet">${text(!client.playable ? "statesOnly" : message.publisher === client.id ? "noCopy" : "bodyWithSoftware")}</p>`;
    const written = shown.texts[tab], asWritten = html`<pre>${shown.texts[shown.format]}</pre>`;
    if (tab !== "reading") return written ? html`<pre>${tab === "json" ? pretty(written) : written}</pre>` : asWritten;
    // A body that has no fields to show, such as broken JSON, is shown as it was sent.
    return html`${reading(shown.pack, shown, shown.verdict[language()], () => drawLatest())}${rootIn(shown) ? "" : asWritten}`;
  }
  if (!isChosen()) return;
  drawLatest = () => isChosen() && draw();
  drawLatest();
  // The labels of the fields come later, since the models are large.
  const root = sentencesOf(cause).map(({ path }) => /^(\w+)(?:\[\d+\])?\./.exec(path)?.[1]).find(Boolean);
  const modelFor = (paths, [first]) => (paths.length && first ? guided(first.pack, rootIn(first)) : null);
  if (!root && !conversion) return;
  if (root) known = await guided(client.pack, root);
  if (conversion) [source, target] = await Promise.all([modelFor(conversion.lost, conversion.sent), modelFor(conversion.filled, conversion.arrived)]);
  drawLatest();
}

/** Returns the root of a content's use case, or "" if it has none that can be read. */
function rootIn(content) {
  try {
    return rootOf(JSON.parse(content.texts.json));
  } catch {
    return "";
  }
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
      <i class=${shownState(message)}>${sign(shownState(message))} ${hasLeft ? duration(done.duration_ms) : ""}</i><b>${short(message.recipient) || "?"}</b></div>`;
}

const journal = (stages) => html`<div class="scroll"><table>
    <tr><th>${text("time")}</th><th>${text("state")}</th></tr>
    ${stages.map((stage) => html`<tr><td>${exact(stage.at)}</td><td>${said(stage.what)} ${said(stage.detail)}
      <span class="quiet code">${stage.queue} ${stage.duration_ms ? duration(stage.duration_ms) : ""}</span></td></tr>`)}
  </table></div>`;
