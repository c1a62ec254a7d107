// What the page of exchanges asks of the server, and what it does with the answers.

import { follow, get, post, Refused } from "../api.js";
import { sentencesOf } from "../cause.js";
import { redraw, update } from "../drawing.js";
import { guided, rootIn } from "../model.js";
import { learnNames } from "../names.js";
import { of, showPlayer } from "../shell.js";
import { text } from "../texts.js";
import { Headings } from "./headings.js";
import {
  addMessages,
  addressOf,
  casesUnder,
  chosenKey,
  keyOf,
  nameOf,
  state,
  waiting,
} from "./state.js";

const WAITING_MS = 3000;

let isLoadingOlder = false;
let lastRequest = 0;
let drawnRequest = 0;

const api = (path) => `/api${of(state.client.name, path)}`;
const partiesOf = (messages) => messages.flatMap(({ sender, recipient }) => [sender, recipient]);
const inAddress = (message) => encodeURIComponent(nameOf(message));
const getCase = (message) =>
  get(api(`cases/${encodeURIComponent(message.case_id)}?message=${inAddress(message)}`));
/** Asks for one page of the list, newest first. */
const getPage = (words, before) =>
  get(api(`messages?${new URLSearchParams({ words, ...(before < Infinity && { before }) })}`));
const oldestOf = (messages) => messages.reduce((oldest, { at }) => Math.min(oldest, at), Infinity);

export const headings = new Headings(getCase, () => redraw("list"));

export async function loadModels() {
  const packs = await get("/specs/data/packs.json").catch(() => []);
  state.models = packs.flatMap((pack) => pack.models);
}

// ---- the list ----

function take(messages) {
  addMessages(messages);
  arrange();
  learnNames(partiesOf(messages)).then(() => redraw("list"));
}

/** Applies the filter and the search, and opens the newest case unless one is pinned. */
export function arrange() {
  state.shown = casesUnder(state.filter);
  const [newest] = state.shown;
  if (!state.isPinned && newest && nameOf(newest.lead) !== state.chosenId) {
    state.chosenId = nameOf(newest.lead);
    loadChosen();
  }
  redraw("list");
}

/** Loads the next page of the list, or of what the search finds. */
export async function loadOlder() {
  const before = state.matching ? state.oldestFound : state.oldestListed;
  if (!before || isLoadingOlder) {
    return;
  }
  isLoadingOlder = true;
  const { matching } = state;
  try {
    const { messages, last } = await getPage(matching ? state.words.trim() : "", before);
    const oldest = messages.length ? oldestOf(messages) : 0;
    if (!matching) {
      state.oldestListed = oldest;
      state.lastChange ||= last;
    } else if (matching === state.matching) {
      state.oldestFound = oldest;
      messages.forEach((message) => matching.add(message.id));
    }
    take(messages);
  } finally {
    isLoadingOlder = false;
  }
}

export async function search(typed) {
  state.words = typed;
  state.oldestFound = 0;
  const words = typed.trim();
  if (!words) {
    state.matching = null;
    return arrange();
  }
  const { messages } = await getPage(words, Infinity);
  if (words !== state.words.trim()) {
    return;
  } // typed on meanwhile
  state.matching = new Set(messages.map((message) => message.id));
  state.oldestFound = messages.length ? oldestOf(messages) : 0;
  take(messages);
}

export function followChanges() {
  const address = (seen) => api(`stream?after=${seen ?? state.lastChange}`);
  follow(address, { messages: takeChanged, state: takeReader }, (isStreamLost) => {
    if (isStreamLost !== state.isStreamLost) {
      update(state, { isStreamLost }, "list");
    }
  });
}

function takeChanged(messages) {
  const chosenBefore = state.chosenId;
  take(messages);
  const chosenId = state.chosenId?.split("@")[0];
  const isOfOpenCase = (each) => each.about === chosenId || keyOf(each) === chosenKey();
  if (state.chosenId === chosenBefore && messages.some(isOfOpenCase)) {
    loadChosen();
  }
}

function takeReader(reader) {
  showPlayer(reader.player);
  update(state, { reader }, "list");
}

/** Asks whether the hub has stopped, for as long as a message stays on its way. */
export async function watchWaiting(before = []) {
  const names = waiting().map(nameOf);
  const hasWaited = names.some((name) => before.includes(name));
  const found = hasWaited ? await get(api("stoppage")).catch(() => null) : null;
  if (found?.why || state.stoppage) {
    update(state, { stoppage: found?.why }, "list");
  }
  setTimeout(watchWaiting, WAITING_MS, names);
}

// ---- the open case ----

/** Opens a message, or for null goes back to the list, as a step of the browser's history. */
export function goTo(id) {
  history.pushState(null, "", id ? addressOf(id) : of(state.client.name));
  choose(id);
}

export function choose(id) {
  state.chosenId = id ?? (state.shown[0] && nameOf(state.shown[0].lead));
  state.isPinned = Boolean(id);
  state.hidesList = Boolean(id);
  redraw("list");
  loadChosen();
}

export async function loadChosen() {
  const id = state.chosenId;
  if (!id) {
    return redraw("detail");
  }
  const request = ++lastRequest;
  try {
    const opened = await getOpened(id);
    if (request < drawnRequest) {
      return;
    } // a later answer has overtaken this one
    drawnRequest = request;
    if (id !== state.chosenId) {
      return;
    }
    update(state, { opened }, "detail");
    await loadLabels(opened);
  } catch (error) {
    if (!(error instanceof Refused)) {
      throw error;
    }
    if (id === state.chosenId) {
      update(state, { opened: { id, refusal: error.message } }, "detail");
    }
  }
}

/** Returns the server's answer about a message, with that about its case as `whole`. */
async function getOpened(id) {
  const found = await get(api(`messages/${encodeURIComponent(id)}`));
  const whole = found.message.case_id ? await getCase(found.message) : null;
  await learnNames(
    partiesOf([found.message, ...found.namesakes, ...found.answers, ...(whole?.messages ?? [])]),
  );
  return { ...found, id, whole, ackOutcome: "", models: {} };
}

/** Loads the models that label the fields of a cause or a conversion. They are large. */
async function loadLabels({ cause, conversion, models }) {
  const roots = sentencesOf(cause).map(({ path }) => /^(\w+)(?:\[\d+\])?\./.exec(path)?.[1]);
  const root = roots.find(Boolean);
  if (!root && !conversion) {
    return;
  }
  if (root) {
    models.cause = await guided(state.client.pack, root);
  }
  if (conversion) {
    [models.sent, models.arrived] = await Promise.all([
      modelFor(conversion.lost, conversion.sent),
      modelFor(conversion.filled, conversion.arrived),
    ]);
  }
  redraw("detail");
}

const modelFor = (paths, [content]) =>
  paths.length && content ? guided(content.pack, rootIn(content)) : null;

/** Loads a page of the messages of a case that are older than `first`, for its timeline. */
export async function loadOlderOfCase(first) {
  const key = keyOf(first);
  const known = state.older.key === key ? state.older : { messages: [], before: first.at };
  const { messages } = await getPage(first.case_id, known.before);
  const older = messages.filter((each) => keyOf(each) === key).reverse();
  const before = messages.length ? oldestOf(messages) : 0;
  state.older = { key, messages: [...older, ...known.messages], before };
  redraw("detail");
}

export async function acknowledge(opened, step) {
  if (state.isAcknowledging) {
    return;
  }
  state.isAcknowledging = true;
  try {
    await post(api(`messages/${inAddress(opened.message)}/ack?step=${step}`));
    opened.ackOutcome = text("sentNow");
  } catch (error) {
    opened.ackOutcome = error.message;
  }
  update(state, { isAcknowledging: false }, "detail");
}
