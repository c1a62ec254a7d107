// A line for each message of a case, with its contradictions.

import { html, nothing } from "/vendor/lit-html.js";
import { update } from "../drawing.js";
import { badge, duplicateMark, exact, hour, short } from "../names.js";
import { inThisTab } from "../parts.js";
import { main } from "../shell.js";
import { text, told } from "../texts.js";
import { goTo, loadOlderOfCase } from "./requests.js";
import { addressOf, isOwn, keyOf, modelOf, nameOf, state } from "./state.js";

const LINES_SHOWN = 60;

let scrolledForId = "";

/**
 * Calls `draw`, and scrolls the timeline's box. A case opens on its first message, and then shows its
 * newest lines; any other chosen line is brought into sight. A box at its end follows new lines.
 */
export function keepingLineInSight(draw) {
  const before = main.querySelector(".timeline");
  const wasAtEnd = before && before.scrollHeight - before.scrollTop - before.clientHeight < 2;
  const heightBefore = before?.scrollHeight;
  const wasClicked = state.scrollsToId === state.chosenId;
  draw();
  const box = main.querySelector(".timeline");
  const chosen = box?.querySelector("[aria-current]");
  if (!chosen || !box.clientHeight || state.opened.id !== state.chosenId) {
    return;
  }
  const isNewChoice = scrolledForId !== state.chosenId || box !== before;
  scrolledForId = state.chosenId;
  if (!isNewChoice) {
    if (wasAtEnd && box.scrollHeight > heightBefore) {
      box.scrollTop = box.scrollHeight;
    }
  } else if (!wasClicked && !chosen.previousElementSibling) {
    box.scrollTop = box.scrollHeight;
  } else {
    // scrollIntoView would move the page around the box too.
    const [outer, inner] = [box, chosen].map((each) => each.getBoundingClientRect());
    box.scrollTop += Math.min(inner.top - outer.top, Math.max(0, inner.bottom - outer.bottom + 8));
  }
}

export function timeline({ messages, sentences = {}, contradictions = [], is_cut }, chosen) {
  const isUnfolded = state.unfoldedCaseId === chosen.case_id;
  const folded = isUnfolded ? 0 : Math.max(0, messages.length - LINES_SHOWN);
  const older = !folded && state.older.key === keyOf(chosen) ? state.older : { messages: [] };
  const hasMore = folded || (is_cut && older.before !== 0);
  const unfold = () =>
    folded
      ? update(state, { unfoldedCaseId: chosen.case_id }, "detail")
      : loadOlderOfCase(messages[0]);
  const entries = [...older.messages, ...messages].map((message) => ({
    message,
    sentence: told(sentences[nameOf(message)]) || modelOf(message),
    isChosen: nameOf(message) === nameOf(chosen),
    faults: contradictions.filter((each) => each.message_id === nameOf(message)),
  }));
  const isShown = ({ isChosen, faults }, index) => index >= folded || isChosen || faults.length;
  return html`<section class="box timeline" aria-label=${text("timeline")}>
    ${hasMore ? html`<button class="plain" @click=${unfold}>${text("more")}</button>` : ""}
    ${is_cut && !folded ? html`<p class="hint">${text("olderLeftOut")}</p>` : ""}
    <ol>
      ${entries.filter(isShown).map(line)}
    </ol>
  </section>`;
}

function line({ message, sentence, isChosen, faults }) {
  const partner = isOwn(message)
    ? `→ ${short(message.recipient) || "?"}`
    : `← ${short(message.sender)}`;
  const name = nameOf(message);
  function openMessage() {
    state.scrollsToId = name;
    goTo(name);
  }
  return html`<li aria-current=${isChosen ? "true" : nothing}>
    <span class="hint" title=${exact(1000 * message.at)}>${hour(message.at, "medium")}</span>
    <span class="hint">${partner}</span>
    <a href=${addressOf(name)} title=${modelOf(message)} @click=${inThisTab(openMessage)}>
      ${withKind(message, sentence)} ${duplicateMark(message)}
    </a>
    ${badge(message)} ${faults.map(contradiction)}
  </li>`;
}

/** Tells a cancellation, or a case that is sent again, from the message that it repeats. */
function withKind({ kind, use_case }, sentence) {
  if (kind === "Cancel") {
    return html`<b class="bad">${text("cancellation")}</b> <s>${sentence}</s>`;
  }
  const isCaseAgain = kind === "Update" && ["RC-EDA", "RS-EDA"].includes(use_case);
  return isCaseAgain ? `${text("caseUpdate")} ${sentence}` : sentence;
}

const contradiction = (fault) =>
  html`<p class="warn contradiction">
    <b>${text("contradiction")}</b> ${told(fault)}
    <span class="code">${fault.path.replace(/^.*?\.message\./, "")}</span>
  </p>`;
