// What became of the other messages that the client sent under the id of the open one.

import { html } from "/vendor/lit-html.js";
import { causeList } from "../cause.js";
import { badge, short, troubleOf } from "../names.js";
import { inThisTab } from "../parts.js";
import { say } from "../texts.js";
import { goTo } from "./requests.js";
import { addressOf, nameOf } from "./state.js";

const WORDS = {
  title: say("Cet identifiant a servi plusieurs fois", "This id was used more than once"),
  alsoTo: say("Aussi envoyé à", "Also sent to"),
  below: say("Ci-dessous, le message envoyé à", "Below is the message sent to"),
};

export function namesakesNote({ message, namesakes }) {
  if (!namesakes.length) {
    return "";
  }
  return html`<div class="note why ${namesakes.some(troubleOf) ? "bad" : "warn"}" tabindex="0">
    <h2>${WORDS.title}</h2>
    ${namesakes.map(namesake)}
    <p class="hint">${WORDS.below} ${short(message.recipient)}.</p>
  </div>`;
}

function namesake(other) {
  const name = nameOf(other);
  return html`<p>
      ${WORDS.alsoTo}
      <a href=${addressOf(name)} @click=${inThisTab(() => goTo(name))}>${short(other.recipient)}</a>
      ${badge(other)}
    </p>
    ${other.cause ? causeList(other.cause) : ""}`;
}
