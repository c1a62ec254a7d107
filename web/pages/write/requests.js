// Beginning, changing, checking and sending the message.

import { get, getFile, getText, post, postText } from "../api.js";
import { redraw, update } from "../drawing.js";
import { isXml } from "../editor.js";
import { idOf, newMemory } from "../form.js";
import { fresh, isObject, write } from "../form/values.js";
import { contentOf, guided, manifest, rootOf } from "../model.js";
import { learnNames } from "../names.js";
import { place } from "../places.js";
import { main, of } from "../shell.js";
import { language, text } from "../texts.js";
import { marks } from "../verdict.js";
import { envelopeOf, isBareXml, rootInXml, withDates, withFields } from "./envelope.js";
import { caseOfGroup, forgetDraft, keepCaseOfGroup, keepDraft } from "./kept.js";
import { withModel } from "./preview.js";
import {
  content,
  editor,
  hasText,
  isDraftLink,
  isStillToFill,
  newDraft,
  shownFaults,
  state,
} from "./state.js";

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

function draftAddress(query) {
  const { name, caseId, status } = state.answered;
  const asked = { to: state.to, reply: name, case: caseId, status, ...query };
  return api(`draft?${new URLSearchParams(asked)}`);
}

/** Returns a message with a new id, and with dates by the hub's clock. */
const freshEnvelope = () => get(draftAddress({ root: "reference", reply: "", case: "" }), {});

/**
 * Replaces the text by the promised text or bytes, unless it has changed meanwhile.
 * `draftOf(written)` gives the changes to `state.draft`. Returns whether the text was replaced.
 */
async function replaceText(coming, draftOf = () => ({})) {
  const before = editor.value;
  try {
    const written = await coming;
    if (editor.value !== before) {
      return false;
    }
    if (written instanceof Uint8Array) {
      editor.bytes = written;
    } else {
      editor.value = JSON.stringify(JSON.parse(written), null, 2);
    }
    Object.assign(state.draft, draftOf(editor.value));
    await readText();
    return true;
  } catch (error) {
    update(state, { problem: error.message });
    return false;
  }
}

function datesOf(written) {
  const { sent, expires } = envelopeOf(written);
  return { dates: sent && expires ? { sent, expires } : null };
}

/** Begins with the server's draft (web/sandbox/api/drafts.py). Returns whether it is shown. */
export function begin(query, group = "") {
  state.isLenient = true;
  const draftOf = (written) => ({ ...newDraft(), ...datesOf(written), group });
  return replaceText(getText(draftAddress(query)), draftOf);
}

/** Begins with a copy of a message. One that the server could not renew comes as its own bytes. */
export function beginAgain(id) {
  const bytes = getFile(draftAddress({ again: id, to: "" }))
    .then((file) => file.arrayBuffer())
    .then((buffer) => new Uint8Array(buffer));
  return replaceText(bytes, (written) => (envelopeOf(written).id === id ? {} : datesOf(written)));
}

export function resume({ stored, ...draft }) {
  editor.stored = stored;
  state.draft = draft;
  return readText();
}

export const convert = () =>
  replaceText(postText(`/api/convert?pack=${state.client.pack}`, editor.bytes));

/**
 * Begins a story in the case that is answered. Otherwise a group's first story opens a case, and
 * the others continue the one that was last sent.
 */
export async function beginStory(group, story) {
  const groupCaseId = story === group.stories[0] ? "" : caseOfGroup(group.name);
  await begin({ story: story.name, case: state.answered.caseId || groupCaseId }, group.name);
  focusForm();
}

/** Begins with what the answered case already says, and opens the model's other required parts. */
export async function beginBlank(root) {
  const isShown = await begin({ root });
  const { model } = state;
  if (!isShown || !model || state.root !== root) {
    return;
  }
  const body = fresh(model, model.schema, root, state.client.id);
  for (const [name, value] of Object.entries(content()[root])) {
    write(body, model.schema, name, value);
  }
  content()[root] = body;
  await replaceText(JSON.stringify(state.message));
  focusForm();
}

/** The card that had the focus is gone. */
const focusForm = () => main.querySelector(".form :is(input, select)")?.focus();

export function openFile(bytes) {
  const isEmpty = !new TextDecoder().decode(bytes).trim();
  return isEmpty ? update(state, { problem: text("emptyFile") }) : showBytes(bytes);
}

/** Shows bytes in place of the text. Asks first if that would lose what was typed. */
function showBytes(bytes) {
  if (state.isSending || (state.draft.isTyped && hasText() && !confirm(text("replaceDraft")))) {
    return;
  }
  editor.bytes = bytes;
  Object.assign(state, { draft: newDraft(), isLenient: false, verdict: null, outcome: null });
  Object.assign(state, { message: null, root: "" });
  readText();
}

export const clear = () => showBytes(new Uint8Array());

// ---- keeping the text and the form in step ----

export function textEdited() {
  state.isLenient = false;
  state.draft.isTyped = true;
  readText();
}

export function formEdited() {
  editor.value = JSON.stringify(state.message, null, 2);
  state.draft.isTyped = true;
  readText();
}

/** Sets fields of envelope.js, in either format. */
export function setFields(values) {
  state.draft.isTyped = true;
  editor.value = withFields(editor.value, values);
  return readText();
}

export async function renewId() {
  try {
    await setFields({ id: (await freshEnvelope()).distributionID });
  } catch (error) {
    update(state, { problem: error.message });
  }
}

export function setRecipient(to) {
  return hasText() ? setFields({ to }) : update(state, { to });
}

async function readText() {
  const written = editor.value;
  keepDraft();
  clearTimeout(checkTimer);
  checkTimer = setTimeout(check, PAUSE_MS);
  lastCheck++; // an answer on its way is about another text
  readEnvelope(written);
  Object.assign(state, { isBroken: false, problem: "" });
  if (isXml(written)) {
    update(state, { message: null });
    await loadModel();
    return redraw();
  }
  try {
    state.message = JSON.parse(written);
  } catch (error) {
    return update(state, { isBroken: hasText(), problem: syntaxProblem(error) });
  }

  const [only, ...others] = isObject(state.message) ? Object.keys(state.message) : [];
  const isBare = !others.length && state.useCases.some((each) => each.root === only);
  if (isBare) {
    return replaceText(inEnvelope(only, state.message[only]), datesOf);
  }
  await loadModel();
  redraw();
}

function readEnvelope(written) {
  state.envelope = envelopeOf(written);
  const { to } = state.envelope;
  if (to && to !== state.to) {
    state.to = to;
    learnNames([to]).then(() => redraw());
  }
}

function syntaxProblem(error) {
  if (!hasText()) {
    return "";
  }
  const position = /position (\d+)/.exec(error.message)?.[1] ?? editor.value.length;
  return `${text("brokenText")} ${editor.lineOf(Number(position))}`;
}

async function inEnvelope(root, body) {
  const envelope = await get(draftAddress({ root }));
  contentOf(envelope)[root] = body;
  return JSON.stringify(envelope);
}

const presentRoot = () => (isXml(editor.value) ? rootInXml(editor.value) : rootOf(state.message));

async function loadModel() {
  const root = presentRoot();
  if (root === state.root && state.model) {
    return;
  }
  const model = root ? await guided(state.client.pack, root) : null;
  if (root === presentRoot()) {
    Object.assign(state, { root, model, memory: newMemory() });
  }
}

// ---- checking and sending ----

async function check() {
  const { value: written, bytes } = editor;
  const number = ++lastCheck;
  clearTimeout(checkTimer);
  let found = { verdict: null, outcome: null }; // an earlier verdict is not about this text
  if (hasText()) {
    try {
      const address = `/api/check?pack=${state.client.pack}&lang=${language()}&only=models`;
      const verdict = await post(address, bytes);
      if (verdict.valid && isBareXml(written) && editor.value === written) {
        return convert();
      }
      const outcome = verdict.valid ? await withModel(await post(api("preview"), bytes)) : null;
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

/** Shows as errors the fields that are still to fill. */
export function showAllFaults() {
  state.isLenient = false;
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
  update(state, { isSending: true, problem: "" });
  if (state.isLenient) {
    await check(); // of the last change
    const missing = state.verdict?.errors.find(isStillToFill);
    state.isLenient = false;
    if (missing) {
      state.isSending = false;
      markFaults();
      return goToFault(missing);
    }
  }
  try {
    await renewDates();
    await publish();
  } catch (error) {
    update(state, { isSending: false, problem: error.message }); // what was typed stays
  }
}

/**
 * Dates a draft from now, by the hub's clock. Dates that a person or a file gave stay. So do those
 * of a text that may have left: its recipient must not get two bodies under one id.
 */
async function renewDates() {
  const { dates } = state.draft;
  const isAsGiven = () =>
    dates && state.envelope.sent === dates.sent && state.envelope.expires === dates.expires;
  if (!isAsGiven() || editor.value === state.draft.unconfirmed) {
    return;
  }
  const now = await freshEnvelope();
  if (isAsGiven()) {
    Object.assign(state.draft, datesOf(JSON.stringify(now)));
    editor.value = withDates(editor.value, dates, state.draft.dates);
    await readText();
  }
}

/** Publishes the text and opens its page. The button stays disabled until that page has come. */
async function publish() {
  const useCase = content()?.[state.root];
  const caseId = useCase?.caseId ?? useCase?.EVENT?.MAIN_EVENT_ID;
  const isRefused = state.verdict?.valid === false || Boolean(state.outcome?.refused);
  state.draft.unconfirmed = editor.value;
  keepDraft();
  const { id } = await post(api("messages"), editor.bytes);
  forgetDraft();
  if (state.draft.group && caseId && !isRefused) {
    keepCaseOfGroup(state.draft.group, caseId);
  }
  const address = of(state.client.name, `m/${encodeURIComponent(id)}`);
  // Back must not lead to a link that makes the same draft again.
  return isDraftLink() ? location.replace(address) : location.assign(address);
}
