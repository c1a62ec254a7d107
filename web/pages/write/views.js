// The tools above the message, the stories or the form beside its text, and the verdict below.

import { html } from "/vendor/lit-html.js";
import { causeList } from "../cause.js";
import { redraw } from "../drawing.js";
import { isXml } from "../editor.js";
import { form } from "../form.js";
import { CONTENT_PATH, labelsOf } from "../model.js";
import { short, titled } from "../names.js";
import { fileButton } from "../open_file.js";
import { plainButton } from "../parts.js";
import { text, told } from "../texts.js";
import { summary } from "../verdict.js";
import { preview } from "./preview.js";
import * as requests from "./requests.js";
import { content, editor, hasText, isStillToFill, shownFaults, state } from "./state.js";

const STATUSES = ["Exercise", "Actual"];
const KINDS = ["Report", "Update", "Cancel"];
/** The header that other models have, acknowledgements, and error reports. */
const MADE_ELSEWHERE = ["RC-DE", "RC-REF", "RS-ERROR"];

export const tools = () =>
  html`<div class="row">
    ${recipientChoice(state)}
    ${state.peers.length ? "" : html`<span class="warn">${text("noOne")}</span>`}
    ${fieldChoice("kind", "messageKind", KINDS)} ${fieldChoice("status", "exercise", STATUSES)}
    ${fileButton(requests.openFile, hasText() ? "wide-only" : "")}
    ${hasText() ? html`<button @click=${requests.clear}>${text("emptyOne")}</button>` : ""}
  </div>`;

/** Shows the recipient that the text names, and nobody if none can be read in it. */
function recipientChoice({ peers, to, envelope }) {
  const shown = hasText() ? envelope.to : to;
  const option = (id) => html`<option value=${id} title=${id}>${id ? short(id) : "—"}</option>`;
  return html`<label>
    ${text("to")}
    <select
      data-value=${shown ?? ""}
      ?disabled=${shown === undefined}
      @change=${(event) => requests.setRecipient(event.target.value)}
    >
      ${[...new Set([...peers, shown ?? ""])].map(option)}
    </select>
  </label>`;
}

/** Draws a field of the envelope, if the text has it, with its own value among the choices. */
function fieldChoice(name, label, choices) {
  const chosen = state.envelope[name];
  if (chosen === undefined) {
    return "";
  }
  const option = (value) => html`<option value=${value}>${value}</option>`;
  return html`<select
    aria-label=${text(label)}
    data-value=${chosen}
    @change=${(event) => requests.setFields({ [name]: event.target.value })}
  >
    ${[...new Set([...choices, chosen])].map(option)}
  </select>`;
}

export function beginnings() {
  const { caseId } = state.answered;
  const areBothHealth = [state.client.id, state.to].every((id) => id.startsWith("fr.health."));
  const blanks = state.useCases.filter(({ model }) => !MADE_ELSEWHERE.includes(model));
  return html`
    <h1>${text("story")}</h1>
    ${caseId ? html`<p>${text("case")} <span class="code">${caseId}</span></p>` : ""}
    ${state.storyGroups.map((group) => storyGroup(group, areBothHealth))}
    ${areBothHealth ? "" : html`<p class="quiet">${text("healthOnly")}</p>`}
    <h2>${text("emptyOne")}</h2>
    <div class="row">${blanks.map(blankButton)}</div>
  `;
}

function storyGroup(group, areBothHealth) {
  const stories = group.stories
    .filter((story) => story.packs.includes(state.client.pack))
    .filter((story) => areBothHealth || !story.health_only);
  if (!stories.length) {
    return "";
  }
  return html`
    <h2>${told(group.title)}</h2>
    <div class="cards">${stories.map((story) => storyCard(group, story))}</div>
  `;
}

const storyCard = (group, story) =>
  html`<button @click=${() => requests.beginStory(group, story)}>
    <b>${told(story.title)}</b> <span class="quiet">${story.model}</span>
    <span>${told(story.what)}</span>
  </button>`;

const blankButton = ({ root, model }) =>
  html`<button @click=${() => requests.beginBlank(root)}>${model}</button>`;

export function fields() {
  const { verdict, model, root, memory, client } = state;
  if (isXml(editor.value)) {
    return verdict?.valid
      ? html`<button @click=${requests.convert}>${text("otherForm")}</button>`
      : "";
  }
  const useCase = content()?.[root];
  if (!model || !(useCase instanceof Object)) {
    return "";
  }
  const settings = {
    path: `${CONTENT_PATH}.${root}`,
    faults: shownFaults(),
    changed: (isInMessage) => (isInMessage ? requests.formEdited() : redraw()),
    memory,
    author: client.id,
    isUpdate: isUpdate(),
  };
  return html`
    <h1>${titled(model.name, told(model.guide.get("")))}</h1>
    ${isUpdate() ? html`<p class="hint">${text("updateRemovesNothing")}</p>` : ""}
    ${form(useCase, model, settings)}
  `;
}

const isUpdate = () =>
  state.model.name === "RS-EDA-MAJ" ||
  (state.envelope.kind === "Update" && ["RC-EDA", "RS-EDA"].includes(state.model.name));

export function verdictBar() {
  const { outcome, model, to, verdict, problem, isSending } = state;
  const { errors } = shownFaults();
  return html`
    ${preview(outcome, model, to, redraw)} ${verdict ? verdictLine(state) : ""}
    ${outcome?.id_used_for.length ? usedId(outcome.id_used_for) : ""}
    ${errors.length ? html`<div class="faults">${errors.map(faultButton)}</div>` : ""}
    ${problem ? html`<span class="bad" role="alert">${problem}</span>` : ""}
    <button
      class="main push"
      ?disabled=${isSending || !hasText()}
      title="Ctrl+Enter"
      @click=${sendOnce}
    >
      ${text(isSending ? "sending" : "send")}
    </button>
  `;
}

const usedId = (recipients) =>
  html`<span class="warn used-id">
    ${text("idUsedFor")} ${recipients.map(short).join(", ")}.
    ${plainButton(text("newId"), requests.renewId)}
  </span>`;

/** The second click of a double click would send a message whose gaps the first has just shown. */
const sendOnce = ({ detail }) => detail > 1 || requests.send();

function verdictLine({ verdict, outcome, model }) {
  if (outcome?.refused) {
    return html`<div class="bad faults" role="status" tabindex="0">
      <b>${text("wouldBeRefused")}</b>${causeList(outcome.refused, model)}
    </div>`;
  }
  const missing = verdict.errors.filter(isStillToFill);
  const faults = shownFaults();
  if (missing.length && !faults.errors.length) {
    return stillToFill(missing);
  }
  return html`<b class=${verdict.valid ? "good" : "bad"} role="status">${summary(faults)}</b>`;
}

const fieldName = ({ path }) => labelsOf(state.model, path) || path.split(/[./]/).at(-1);

const stillToFill = ([first, ...others]) =>
  html`<span role="status">
    ${text("stillToFill")}
    <button class="plain" @click=${() => requests.goToFault(first)}>${fieldName(first)}</button>
    ${others.length ? plainButton(`(+${others.length})`, requests.showAllFaults) : ""}
  </span>`;

const faultButton = (fault) =>
  html`<button class="plain fault" @click=${() => requests.goToFault(fault)}>
    ${fieldName(fault)} : ${fault.message}
  </button>`;
