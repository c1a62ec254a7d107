// What the recipient will get, where the hub converts the message, and what is lost on the way
// (web/sandbox/api/preview.py).

import { html } from "/vendor/lit-html.js";
import { causeList, fieldList, halfOf } from "../cause.js";
import { guided, rootOf } from "../model.js";
import { learnNames, short } from "../names.js";
import { reading } from "../reading.js";
import { text } from "../texts.js";

const NO_FAULTS = { errors: [], warnings: [] };

/**
 * Adds the recipient's model to the server's answer, for the labels of the fields that the hub
 * fills.
 */
export async function withModel(answer) {
  const root = rootOf(answer.messages[0]);
  await learnNames(answer.id_used_for);
  return { ...answer, target: root ? await guided(answer.pack, root) : null };
}

/** `source` is the model of the message as it is written. */
export function preview(answer, source, to, redraw) {
  if (answer?.refused_if_first) {
    return unknownOutcome(answer, source, to);
  }
  if (!answer?.conversion) {
    return "";
  }
  const { lost, filled, messages } = answer;
  const hasLoss = lost.length || answer.left_out;
  const loss = hasLoss ? html`<b class="warn">${text("withLoss")}</b>` : text("noLoss");
  return html`<details class="preview">
    <summary>
      ${text("willGet")} ${short(to)} : ${loss} <span class="quiet code">${answer.conversion}</span>
    </summary>
    <div class="stack" tabindex="0">
      ${answer.needs_case ? html`<p class="hint">${text("withoutEarlierVehicles")}</p>` : ""}
      ${answer.left_out ? html`<p class="warn">${halfOf(answer.left_out)}</p>` : ""}
      ${fieldList("lostFields", lost, source)} ${fieldList("filled", filled, answer.target)}
      ${messages.map((message) => asReceived(message, answer.pack, redraw))}
    </div>
  </details>`;
}

const unknownOutcome = (answer, source, to) =>
  html`<details class="preview">
    <summary>${text("willGet")} ${short(to)} : <b class="warn">${text("cannotTell")}</b></summary>
    <div class="stack" tabindex="0">
      <p>${text("withoutEarlierVehicles")} ${text("ifFirst")}</p>
      ${causeList(answer.refused_if_first, source)}
    </div>
  </details>`;

const asReceived = (message, pack, redraw) =>
  html`<div class="reading">
    <h3>${text("asReceived")}</h3>
    ${reading(pack, { texts: { json: JSON.stringify(message) } }, NO_FAULTS, redraw)}
  </div>`;
