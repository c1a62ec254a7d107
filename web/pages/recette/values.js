// The values of a step: those to send, those to look for on the screen, and those that differ.

import { html, repeat } from "/vendor/lit-html.js";
import { say } from "../texts.js";
import { firstClick } from "./parts.js";
import { markValue, saveTyped, shownAttempt } from "./requests.js";
import { isLive, shownIndex, state } from "./state.js";
import { noteTyped, unsavedText } from "./typed.js";

const MARKS = {
  right: { sign: "✓", label: say("juste", "right") },
  close: { sign: "≈", label: say("approché", "close") },
  wrong: { sign: "✕", label: say("faux", "wrong") },
};
const WORDS = {
  look: say("Regardez votre logiciel :", "Look at your software:"),
  against: say("Contraire au déroulé du cas", "Against the story of the case"),
  advice: say(
    " : corrigez et recommencez, ou acceptez (≈).",
    ": correct and start over, or let it pass (≈).",
  ),
  allRight: say(
    "Tout ce que votre logiciel a envoyé est juste.",
    "All that your software sent is right.",
  ),
  cancel: say(
    "C'est une annulation : son distributionKind est Cancel.",
    "It is a cancellation: its distributionKind is Cancel.",
  ),
  exercise: say("C'est un exercice : envoyez-le comme tel.", "It is an exercise: send it as one."),
  whatIsShown: say(
    "Que montre votre logiciel ? (obligatoire)",
    "What does your software show? (required)",
  ),
  whyAcceptable: say(
    "Pourquoi est-ce acceptable ? (obligatoire)",
    "Why is this acceptable? (required)",
  ),
  resumeFirst: say(
    "Reprenez ce cas avant d'envoyer ce message.",
    "Resume this case before you send this message.",
  ),
  newId: say("un nouvel identifiant", "a new id"),
};

const valuesOf = (step, ...kinds) => step.values.filter((value) => kinds.includes(value.kind));
const heading = (words) => html`<h3>${words}</h3>`;
/** What to do about a mistake. A run that is closed or unattended has no buttons for it. */
const advice = () => (isLive() ? WORDS.advice : "");

/** Draws what contradicts the story of the case, and the messages that no step asks for. */
export function objections(step) {
  const found = valuesOf(step, "contradiction", "surplus");
  return found.length ? [heading(WORDS.against + advice()), list(found, objectionRow)] : "";
}

export function work(step) {
  if (step.type === "receive") {
    return [heading(WORDS.look), list(valuesOf(step, "shown"), shownRow)];
  }
  return step.awaited ? messageToSend(step) : comparison(step);
}

function messageToSend({ model, awaited }) {
  const order = say(
    `Envoyez depuis votre logiciel : un ${model} à ${state.run.partner}, nous attendons.`,
    `Send from your software: ${model} to ${state.run.partner}. We are waiting.`,
  );
  return html`
    <h3>${state.run.is_paused ? WORDS.resumeFirst : order}</h3>
    ${awaited.kind === "Cancel" ? html`<p>${WORDS.cancel}</p>` : ""}
    ${awaited.status === "Exercise" ? html`<p>${WORDS.exercise}</p>` : ""}
    ${list(awaited.values, plainRow)}
    <details>
      <summary>${say("Un exemple en JSON", "An example in JSON")}</summary>
      <pre>${JSON.stringify(awaited.example, null, 2)}</pre>
    </details>
  `;
}

const comparison = (step) => html`
  ${comparisonHeading(step)} ${list(valuesOf(step, "different"), differentRow)}
  ${folded(say("Valeurs justes", "Equal values"), valuesOf(step, "equal"))}
  ${folded(say("Champs en plus", "Extra fields"), valuesOf(step, "extra"))}
`;

function comparisonHeading(step) {
  const count = valuesOf(step, "different").length;
  if (count) {
    return heading(`${count} ${say("différence", "difference")}${count > 1 ? "s" : ""}${advice()}`);
  }
  return step.verdict === "conforme" ? heading(WORDS.allRight) : "";
}

function folded(title, values) {
  if (!values.length) {
    return "";
  }
  return html`<details>
    <summary>${title} (${values.length})</summary>
    ${list(values, plainRow)}
  </details>`;
}

/** Draws values under the names of their groups. */
function list(values, row) {
  const keyOf = (value) => `${shownIndex()} ${value.kind} ${value.path}`;
  function item(value, index) {
    const beginsGroup = value.group !== (values[index - 1]?.group ?? "");
    const group = value.group || say("Général", "General");
    return html`<li>${beginsGroup ? html`<h4>${group}</h4>` : ""}${row(value)}</li>`;
  }
  return html`<ul class="values">
    ${repeat(values, keyOf, item)}
  </ul>`;
}

const plainRow = (value) =>
  html`<span>${value.label}</span><b>${value.due_text || value.received_text}</b>`;

const shownRow = (value) => html`
  ${value.due_text ? plainRow(value) : html`<b class="wide">${value.label}</b>`}
  ${markButtons(value, Object.keys(MARKS))} ${comment(value)}
`;

function differentRow(value) {
  const due = value.why && !value.due_text ? WORDS.newId : quoted(value.due_text, value.due_pieces);
  return html`
    <span>${value.label}</span>
    <span class="pair">${side(say("attendu", "due"), due)} ${receivedSide(value, value.why)}</span>
    ${markButtons(value, ["close"])} ${pathOf(value)} ${comment(value)}
  `;
}

function objectionRow(value) {
  const soFar = side(say("jusqu'ici", "so far"), quoted(value.due_text, value.due_pieces));
  return html`
    <span>${value.label}</span>
    <span class="pair">${value.due_text ? soFar : ""} ${receivedSide(value)}</span>
    ${markButtons(value, ["close"])}
    ${value.why ? html`<span class="comment bad">${value.why}</span>${pathOf(value)}` : ""}
    ${comment(value)}
  `;
}

const pathOf = (value) => html`<code class="comment quiet">${value.path}</code>`;
const side = (title, content, colour = "") =>
  html`<span class=${colour}><small>${title}</small>${content}</span>`;

function receivedSide(value, remark = "") {
  const content = html`${quoted(value.received_text, value.received_pieces)} ${remark}`;
  return side(say("reçu", "received"), content, "bad");
}

/** Draws a value, and highlights the pieces in which it differs. */
function quoted(words, pieces) {
  if (!words) {
    return html`<i>${say("rien", "nothing")}</i>`;
  }
  const highlighted = ([piece, differs]) => (differs ? html`<mark>${piece}</mark>` : piece);
  return html`<b>${pieces.length ? pieces.map(highlighted) : words}</b>`;
}

const markButtons = (value, names) =>
  html`<span class="marks" role="group" aria-label=${value.label}>
    ${names.map((name) => markButton(value, name))}
  </span>`;

function markButton(value, name) {
  const { sign, label } = MARKS[name];
  const isPressed = value.mark === name;
  return html`<button
    class=${name}
    aria-pressed=${isPressed}
    ?disabled=${!isLive()}
    title=${label}
    aria-label=${label}
    @click=${firstClick(() => markValue(value, isPressed ? "" : name))}
  >
    ${sign}
  </button>`;
}

function comment(value) {
  const { path, mark } = value;
  if (!["close", "wrong"].includes(mark)) {
    return "";
  }
  if (!isLive()) {
    return html`<i class="comment">« ${value.comment} »</i>`;
  }
  const action = { action: "mark", ...shownAttempt(), path, mark };
  return html`<input
    class="comment"
    data-path=${path}
    maxlength="1000"
    aria-label="${say("Commentaire", "Comment")} ${value.label}"
    aria-invalid=${value.needs_comment}
    placeholder=${value.kind === "shown" ? WORDS.whatIsShown : WORDS.whyAcceptable}
    .value=${unsavedText(action) ?? value.comment}
    @input=${(event) => noteTyped({ ...action, text: event.target.value })}
    @change=${saveTyped}
  />`;
}
