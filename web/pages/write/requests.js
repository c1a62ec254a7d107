// Beginning, changing, checking and sending the message.

import { get, getText, post, postText } from "../api.js";
import { redraw, update } from "../drawing.js";
import { isXml } from "../editor.js";
import { idOf, newMemory } from "../form.js";
import { fresh, isObject } from "../form/values.js";
import { contentOf, guided, manifest, rootOf } from "../model.js";
import { learnNames } from "../names.js";
import { place } from "../places.js";
import { main, of } from "../shell.js";
import { language, text } from "../texts.js";
import { marks } from "../verdict.js";
import { withModel } from "./preview.js";
import { content, draftKey, editor, hasText, isStillToFill, shownFaults, state } from "./state.js";

const PAUSE_MS = 250;

let checkTimer = 0;
let lastCheck = 0;

const api = (path) => `/api${of(state.client.name, path)}`;

/** Loads the recipients, stories and models to choose from. `to` is a recipient, or null. */
export async function loadChoices(to) {
  const [peers, storyGroups, { use_cases }] = await Promise.all([
    get(api("peers")),
    get("/api/stories"),
    manifest(state.client.pack),
  ]);
  await learnNames([...peers, to]);
  Object.assign(state, { peers, storyGroups, useCases: use_cases, to: to ?? peers[0] ?? "" });
}

// ---- beginning ----

function getDraft(query) {
  const whole = new URLSearchParams({ to: state.to, status: state.answered.status, ...query });
  return getText(api(`draft?${whole}`));
}

/** Replaces the text by another, or by the promise of one. */
async function begin(coming) {
  try {
    const written = await coming;
    editor.value = isXml(written) ? written : JSON.stringify(JSON.parse(written), null, 2);
    await readText();
  } catch (error) {
    update(state, { problem: error.message });
  }
}

export const beginAgain = (id) => begin(getDraft({ again: id, to: "" }));
export const convert = () => begin(postText(`/convert?pack=${state.client.pack}`, editor.value));

/**
 * Begins a story in the case that is answered, else in its group's. A group's first story opens the
 * case, and the others go on with it, whichever client's page they are on.
 */
export async function beginStory(group, story) {
  const key = `case ${group.name}`;
  const groupCaseId = story === group.stories[0] ? "" : localStorage.getItem(key);
  state.isLenient = true;
  await begin(getDraft({ story: story.name, case: state.answered.caseId || groupCaseId || "" }));
  const caseId = content()?.[state.root]?.caseId;
  if (caseId) {
    localStorage.setItem(key, caseId);
  }
  focusForm();
}

export async function beginBlank(root) {
  state.isLenient = true;
  await begin(getDraft({ root }));
  const { model, answered } = state;
  if (!model || state.root !== root) {
    return;
  }
  const body = fresh(model, model.schema, root, state.client.id);
  if (answered.caseId && model.schema.properties?.caseId) {
    body.caseId = answered.caseId;
  }
  content()[root] = body;
  await begin(JSON.stringify(state.message));
  focusForm();
}

/** The card that had the focus is gone. */
const focusForm = () => main.querySelector(".form :is(input, select)")?.focus();

export async function openFile(file) {
  editor.value = await file.text();
  textEdited();
}

export function clear() {
  editor.value = "";
  Object.assign(state, { message: null, root: "", verdict: null, outcome: null });
  readText();
}

// ---- keeping the text and the form in step ----

export function textEdited() {
  state.isLenient = false;
  readText();
}

export function messageChanged() {
  editor.value = JSON.stringify(state.message, null, 2);
  readText();
}

export async function readText() {
  const written = editor.value;
  keepForReload(written);
  clearTimeout(checkTimer);
  checkTimer = setTimeout(check, PAUSE_MS);
  if (isXml(written)) {
    return update(state, { message: null, problem: "" });
  }
  try {
    state.message = JSON.parse(written);
    state.problem = "";
  } catch (error) {
    return update(state, { problem: syntaxProblem(error) }); // the last good form stays
  }

  const [only, ...others] = isObject(state.message) ? Object.keys(state.message) : [];
  const isBare = !others.length && state.useCases.some((each) => each.root === only);
  if (isBare) {
    return putInEnvelope(only, written);
  }
  state.to = String(state.message?.descriptor?.explicitAddress?.explicitAddressValue ?? state.to);
  await loadModel();
  redraw();
}

function keepForReload(written) {
  sessionStorage.setItem(draftKey(), written);
  if (location.search && hasText()) {
    history.replaceState(null, "", location.pathname);
  }
}

function syntaxProblem(error) {
  if (!hasText()) {
    return "";
  }
  const position = /position (\d+)/.exec(error.message)?.[1] ?? editor.value.length;
  return `${text("brokenText")} ${editor.lineOf(Number(position))}`;
}

async function putInEnvelope(root, written) {
  const envelope = JSON.parse(await getDraft({ root }));
  if (editor.value !== written) {
    return;
  } // typed on meanwhile
  contentOf(envelope)[root] = JSON.parse(written)[root];
  await begin(JSON.stringify(envelope));
}

async function loadModel() {
  const root = rootOf(state.message);
  if (root === state.root && state.model) {
    return;
  }
  const model = root ? await guided(state.client.pack, root) : null;
  if (root === rootOf(state.message)) {
    Object.assign(state, { root, model, memory: newMemory() });
  }
}

export function setRecipient(id) {
  state.to = id;
  if (!state.message) {
    return redraw();
  }
  const address = state.message.descriptor?.explicitAddress;
  if (address) {
    address.explicitAddressValue = id;
  }
  if (Array.isArray(content()?.recipient)) {
    content().recipient = [{ name: id.split(".").at(-1), URI: `hubex:${id}` }];
  }
  messageChanged();
}

export function setStatus(status) {
  state.message.distributionStatus = status;
  if (content()?.status) {
    content().status = status;
  }
  messageChanged();
}

// ---- checking and sending ----

function isBareXml(written) {
  if (!isXml(written)) {
    return false;
  }
  const parsed = new DOMParser().parseFromString(written.trimStart(), "text/xml");
  return parsed.documentElement.localName !== "edxlDistribution";
}

async function check() {
  const written = editor.value;
  const number = ++lastCheck;
  let found = { verdict: null, outcome: null }; // an earlier verdict is not about this text
  if (hasText()) {
    try {
      const address = `/check?pack=${state.client.pack}&lang=${language()}&only=models`;
      const verdict = await post(address, written);
      if (verdict.valid && isBareXml(written) && editor.value === written) {
        return convert();
      }
      const outcome = verdict.valid ? await withModel(await post(api("preview"), written)) : null;
      found = { verdict, outcome };
    } catch (error) {
      found.problem = error.message;
    }
  }
  if (number !== lastCheck) {
    return;
  }
  Object.assign(state, found);
  markFaults();
}

export function markFaults() {
  editor.marks = marks(editor.value, shownFaults());
  redraw();
}

/** Goes to the field of a fault: in the form where it has one, else in the text. */
export function goToFault(fault) {
  const input = main.querySelector(`.form #${idOf(fault.path)}`);
  if (!input) {
    return editor.show(place(editor.value, fault.path).from);
  }
  input.closest("details")?.setAttribute("open", "");
  input.focus();
}

/** Sends the text. If a field is still to fill, the first call only shows it. */
export async function send() {
  if (state.isSending || !hasText()) {
    return;
  }
  if (state.isLenient) {
    await check(); // of the last change
    const missing = state.verdict?.errors.find(isStillToFill);
    state.isLenient = false;
    if (missing) {
      markFaults();
      return goToFault(missing);
    }
  }
  if (!state.isSending) {
    await publish();
  }
}

async function publish() {
  update(state, { isSending: true, problem: "" });
  try {
    const { id } = await post(api("messages"), editor.value);
    sessionStorage.removeItem(draftKey());
    location.href = of(state.client.name, `m/${encodeURIComponent(id)}`);
  } catch (error) {
    state.problem = error.message; // what was typed stays
  }
  update(state, { isSending: false });
}
