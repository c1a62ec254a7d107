// The open case, and one of its messages: its trouble, its way, its answers and its buttons.

import { html, render } from "/vendor/lit-html.js";
import { causeList, causeOf } from "../cause.js";
import {
  ago,
  badge,
  duplicateMark,
  duration,
  exact,
  exerciseMark,
  hour,
  short,
  shownState,
  sign,
  troubleOf,
} from "../names.js";
import { copyButton, empty, options } from "../parts.js";
import { main, of } from "../shell.js";
import { text } from "../texts.js";
import { caseState } from "./case.js";
import { contentBox } from "./content.js";
import { endingMark } from "./headings.js";
import { listCase } from "./list.js";
import { namesakesNote } from "./namesakes.js";
import { acknowledge, goTo } from "./requests.js";
import {
  addressOf,
  isAnswer,
  isOwn,
  isReceived,
  modelOf,
  nameOf,
  state,
  summarise,
} from "./state.js";
import { timeline } from "./timeline.js";

const NARROW_PIXELS = 900; // as in exchanges.css
const UTC_TIME = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d) UTC/g;

export function drawDetail() {
  const place = main.querySelector(".detail");
  const { chosenId, opened } = state;
  if (!chosenId) {
    return render(state.messages.size ? "" : noMessageYet(), place);
  }
  if (opened?.id !== chosenId) {
    return;
  } // the last case stays until the chosen one has come
  if (opened.refusal) {
    return render(empty(opened.refusal, text("kept"), backButton()), place);
  }

  render(openCase(opened), place);
  // A wide window shows the content beside the state. A narrow one has it below the timeline.
  if (state.scrollsToId === chosenId && innerWidth <= NARROW_PIXELS) {
    place.querySelector(".why, .opened").scrollIntoView();
  }
  state.scrollsToId = "";
}

function noMessageYet() {
  const start = of(state.client.name, "demarrer");
  const connect = html`<a class="button" href=${start}>${text("connect")}</a>`;
  return empty(text("none"), text("noneAdvice"), connect);
}

const backButton = (look = "") =>
  html`<button class=${look} @click=${() => goTo(null)}>${text("back")}</button>`;

function openCase(opened) {
  const { message, whole } = opened;
  const alike = whole?.messages.filter((each) => each.is_exercise === message.is_exercise);
  const messages = alike?.length ? alike : [message];
  return html`<div class="stack">
    ${heading(whole, messages)} ${refusalNote(opened)} ${overdueNote(opened)}
    ${namesakesNote(opened)} ${whole?.follow_ups.length ? followUps(opened) : ""}
    <div class="story">
      ${whole ? caseState(whole, state.client.id) : ""}
      <div class="stack">
        ${timeline({ ...whole, messages }, message)} ${messageHeading(opened)} ${contentBox(opened)}
        ${deliveryBox(opened)}
      </div>
    </div>
  </div>`;
}

function heading(whole, messages) {
  const { title, worst } = summarise(messages);
  return html`<div class="row">
    ${backButton("narrow-only")}
    <h1>${whole?.title || title || modelOf(messages[0])}</h1>
    ${endingMark(whole?.ending)}${exerciseMark(worst)}${badge(worst)}
    <span class="hint push">${text("lastMessage")} ${ago(messages.at(-1).at)}</span>
  </div>`;
}

function refusalNote({ message, cause, answers, models }) {
  const hasFailed = isOwn(message) && message.state === "failed";
  if (!cause && !hasFailed) {
    return "";
  }
  const isReportRead = answers.some((each) => each.title);
  const hint = cause ? "wholeCause" : "recipientsCause";
  return html`<div class="note bad why" tabindex="0">
    <h2>${text("why")}</h2>
    ${cause ? causeList(cause, models.cause) : html`<p>${text("recipientRefused")}</p>`}
    ${isReportRead ? "" : html`<p class="hint">${text(hint)}</p>`}
  </div>`;
}

function overdueNote({ message, notice }) {
  if (troubleOf(message) !== "overdue") {
    return "";
  }
  const advice = text(isReceived(message) ? "overdueHere" : "overdueAdvice");
  return html`<div class="note bad why" tabindex="0">
    <h2>${text("overdueTitle")}</h2>
    <p>${notice ? readableNotice(notice, message.recipient) : advice}</p>
  </div>`;
}

/** Returns an overdue notice with the recipient's name for its id, and local times for UTC. */
const readableNotice = (notice, recipient) =>
  causeOf(notice)
    .replace(recipient, () => short(recipient))
    .replace(UTC_TIME, (_, day, time) => hour(Date.parse(`${day}T${time}Z`) / 1000));

function messageHeading(opened) {
  const { message, content, ackOutcome } = opened;
  const hasOwnCopy = content && !content.robot_pack;
  return html`<div class="row opened">
    <h2>${modelOf(message)}</h2>
    ${exerciseMark(message)}${duplicateMark(message)}
    <div class="row push">
      <span role="status">${ackOutcome}</span> ${hasOwnCopy ? actions(opened) : ""}
    </div>
  </div>`;
}

function actions(opened) {
  const { message } = opened;
  if (!isReceived(message)) {
    return draftLink(text("again"), message.vhost, { again: nameOf(message) });
  }
  if (isAnswer(message)) {
    return "";
  }
  const query = { to: message.sender, reply: nameOf(message), ...caseOf(message) };
  const reply = draftLink(text("reply"), message.vhost, query);
  return html`${acknowledgeForm(opened)} ${reply}`;
}

const caseOf = (message) => ({
  case: message.case_id,
  status: message.is_exercise ? "Exercise" : "Actual",
});

/** Draws a link to each message that can come next in the case (web/sandbox/follow_ups.py). */
function followUps({ message, whole }) {
  const to = isReceived(message) ? message.sender : message.recipient;
  const hasSeveralRequests = whole.follow_ups.filter((each) => each.request).length > 1;
  function link({ action, request, vhost }) {
    const number = whole.state.requests.findIndex((each) => each.id === request) + 1;
    const label = `${text(`next ${action}`)} ${hasSeveralRequests && number ? number : ""}`;
    const query = { action, to, ...caseOf(message), ...(request && { request }) };
    return draftLink(label, vhost, query);
  }
  return html`<div class="row follow-ups">${whole.follow_ups.map(link)}</div>`;
}

/** Draws a link to a draft on a vhost, which may be another than this page's. */
function draftLink(label, vhost, query) {
  const address = of(`${state.client.id}@${vhost}`, `ecrire?${new URLSearchParams(query)}`);
  return html`<a class="button" href=${address}>${label}</a>`;
}

function acknowledgeForm(opened) {
  function submit(event) {
    event.preventDefault();
    acknowledge(opened, new FormData(event.target).get("step") ?? "RECU");
  }
  const skipSecondClick = (event) => event.detail > 1 && event.preventDefault();
  const choice = html`<select name="step" aria-label=${text("step")}>
    ${options(opened.ack_steps)}
  </select>`;
  return html`<form class="row" @submit=${submit}>
    <button @click=${skipSecondClick}>${text("acknowledge")}</button>
    ${opened.ack_steps.length > 1 ? choice : ""}
  </form>`;
}

const deliveryBox = ({ message, stages, answers }) => html`
  <div class="box stack">
    ${way(message, stages)}
    <div>
      ${answers.map((answer) => answerLine(answer, message))}
      ${message.case_id ? caseLine(message.case_id) : ""}
      <div class="row hint">
        <p class="code">${message.id}</p>
        ${copyButton(location.origin + addressOf(nameOf(message)), text("link"))}
      </div>
    </div>
  </div>
`;

/** Draws the way from sender to recipient, with the message's state and its time in the hub. */
function way(message, stages) {
  const done = stages.findLast((stage) => stage.duration_ms && stage.queue);
  const hasLeft = done && !["refused", "lost"].includes(message.state);
  const shown = shownState(message);
  return html`<div class="way">
    <b>${short(message.sender)}</b><i class="quiet">▸</i><b>hub</b>
    <i class=${shown}>${sign(shown)} ${hasLeft ? duration(done.duration_ms) : ""}</i>
    <b>${short(message.recipient) || "?"}</b>
  </div>`;
}

function answerLine(answer, message) {
  const delay = duration(1000 * (answer.at - message.at));
  const hasArrived = ["delivered", "acknowledged"].includes(shownState(answer));
  return html`<p class=${answer.kind === "Error" ? "bad" : ""}>
    ↳ ${short(answer.sender || "hub")}
    <a href=${addressOf(answer.id)}>${answer.use_case || answer.kind} ${answer.title}</a>
    ${duplicateMark(answer)} ${hasArrived ? "" : badge(answer)}
    <span class="hint" title=${exact(1000 * answer.at)}>+ ${delay}</span>
  </p>`;
}

const caseLine = (caseId) =>
  html`<p class="hint">
    ${text("case")} <button class="plain code" @click=${() => listCase(caseId)}>${caseId}</button>
  </p>`;
