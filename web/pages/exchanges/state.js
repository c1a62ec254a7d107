// What the page of exchanges knows, and how its messages make cases.

import { titled, troubleOf } from "../names.js";
import { of } from "../shell.js";
import { told } from "../texts.js";

export const state = {
  client: null,
  models: [], // of all packs
  messages: new Map(), // all that this page has heard of, by name
  oldestListed: Infinity, // the time before which the list may have more, or 0
  lastChange: 0, // where the stream begins
  cases: [], // newest first
  shown: [], // the cases that pass the filter and the search
  filter: "all",
  words: "", // as typed
  matching: null, // the ids that the search has found, or null without a search
  oldestFound: 0, // as `oldestListed`, for the search
  chosenId: null, // the chosen message's name
  isPinned: false, // until a message is chosen or touched, the newest case is open
  hidesList: false, // a narrow window shows the list or the open case
  opened: null, // the server's answers about the chosen message
  tab: "reading", // stays from one message to the next
  scrollsToId: "", // the message that was chosen in the timeline, until it is drawn
  unfoldedCaseId: "", // the case whose earlier lines were asked for
  older: {}, // {key, messages, before}: those of a case that are too old for its state
  isAcknowledging: false,
  reader: {}, // {player, reading, hub}: who reads the inboxes, and why the hub is not heard
  isStreamLost: false,
  stoppage: null, // why the hub passes no message, while one waits
};

export const isOwn = (message) => message.publisher === state.client.id;
export const isReceived = (message) => message.recipient === state.client.id;
export const isAnswer = (message) => ["Ack", "Error"].includes(message.kind);
/** Returns what tells a message from the client's others (web/sandbox/messages/rows.py). */
export const nameOf = ({ id, recipient, is_namesake }) => (is_namesake ? `${id}@${recipient}` : id);
export const addressOf = (id) => of(state.client.name, `m/${encodeURIComponent(id)}`);

/** Returns what the messages of one row share. A message in no case has its own row. */
export const keyOf = (message) =>
  message.case_id ? `case ${message.is_exercise} ${message.case_id}` : nameOf(message);

export function chosenKey() {
  // A link may name the recipient of a message that is listed by its id alone.
  const { messages, chosenId } = state;
  const chosen = messages.get(chosenId) ?? messages.get(chosenId?.split("@")[0]);
  return chosen && keyOf(chosen);
}

/** Returns the name and the label of a message's model. */
export function modelOf({ use_case }) {
  const model = state.models.findLast(({ name }) => name === use_case);
  return titled(use_case || "Message", told(model));
}

/** Returns the messages that are on their way. */
export const waiting = () => [...state.messages.values()].filter((each) => each.state === "sent");

const FILTERS = { all: () => true, received: isReceived, sentOnes: isOwn, wrong: troubleOf };

/** Returns the cases that pass a filter and the search. */
export function casesUnder(filter) {
  const isFound = ({ id }) => !state.matching || state.matching.has(id);
  return state.cases.filter(
    ({ messages }) => messages.some(FILTERS[filter]) && messages.some(isFound),
  );
}

/** Stores new or changed messages, and groups all into cases again. */
export function addMessages(messages) {
  for (const message of messages) {
    const before = state.messages.get(nameOf(message));
    if (before && before.publisher !== message.publisher && isOwn(message)) {
      // The client has published under the id of a message that it had received.
      const received = { ...before, is_namesake: true };
      state.messages.set(nameOf(received), received);
    }
    const asNamesake = nameOf({ ...message, is_namesake: true });
    if (state.messages.get(asNamesake)?.publisher === message.publisher) {
      state.messages.delete(asNamesake); // the id alone may stand for it now
    }
    state.messages.set(nameOf(message), message);
  }
  const isListed = (message) => !(isAnswer(message) && state.messages.has(message.about));
  const listed = [...state.messages.values()].filter(isListed);

  const byKey = new Map();
  for (const message of listed.sort((one, other) => one.at - other.at)) {
    const key = keyOf(message);
    if (!byKey.has(key)) {
      byKey.set(key, []);
    }
    byKey.get(key).push(message);
  }
  state.cases = [...byKey]
    .map(([key, all]) => ({ key, messages: all, at: all.at(-1).at, ...summarise(all) }))
    .sort((one, other) => other.at - one.at);
}

/**
 * Returns what stands for a case, from its messages, oldest first: its `title`, the message that it
 * opens on (`lead`), and the one whose state it shows (`worst`). A message in trouble is both; an
 * overdue one comes before a failed one.
 */
export function summarise(messages) {
  const overdue = messages.findLast((each) => troubleOf(each) === "overdue");
  const trouble = overdue ?? messages.findLast(troubleOf);
  const unacknowledged = messages.findLast((each) => each.state !== "acknowledged");
  return {
    title: agreedTitle(messages),
    lead: trouble ?? messages[0],
    worst: trouble ?? unacknowledged ?? messages.at(-1),
  };
}

/** Returns what the messages' titles have in common. It stands in where the state gives none. */
function agreedTitle(messages) {
  const titled = messages.filter((each) => each.title);
  const sound = titled.filter((each) => troubleOf(each) !== "wrong");
  const counting = sound.length ? sound : titled;
  const [first = [], ...others] = counting.map((each) => each.title.split(", "));
  return first.filter((part) => others.every((parts) => parts.includes(part))).join(", ");
}
