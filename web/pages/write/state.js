// The message that is being written. The editor's text is the truth, and the form shows what it
// parses to.

import "../editor.js";
import { newMemory } from "../form.js";
import { contentOf } from "../model.js";

export const editor = document.createElement("hub-editor");

/** What is known of a text beside its content. */
export const newDraft = () => ({
  isTyped: false, // a person has changed its text or its form
  group: "", // of its story
  dates: null, // {sent, expires} as the server wrote them; they are renewed when it is sent
  unconfirmed: "", // the text of a sending that got no answer, and may have left all the same
});

export const state = {
  client: null,
  peers: [],
  storyGroups: [],
  useCases: [],
  answered: { name: "", caseId: "", status: "" }, // of the message that this one replies to
  to: "", // the recipient of the next draft; that of a text is in `envelope`
  draft: newDraft(),
  envelope: {}, // of the present text (envelope.js)
  isBroken: false, // the text is no JSON, and the form shows an earlier one
  message: null, // the last text that was JSON, parsed
  root: "", // of its use case
  model: null,
  memory: newMemory(),
  verdict: null, // of the models
  outcome: null, // what the hub would do with it
  problem: "",
  isDraftComing: false, // the page's address makes a draft, which is not shown yet
  isSending: false,
  isLenient: false, // while the form alone is used, a missing field is no error until it was left
};

/** Returns the message's header and use case. */
export const content = () => contentOf(state.message);
/** Returns whether this page's address makes a draft: a copy, or what comes next in a case. */
export const isDraftLink = () =>
  ["again", "action"].some((name) => new URLSearchParams(location.search).has(name));
export const hasText = () => Boolean(editor.value.trim());

/** Returns whether a fault is only a field that the person has not reached yet. */
export const isStillToFill = (fault) =>
  state.isLenient && fault.rule === "required" && !state.memory.left.has(fault.path);

export const shownFaults = () => ({
  errors: state.verdict?.errors.filter((fault) => !isStillToFill(fault)) ?? [],
  warnings: state.verdict?.warnings ?? [],
});
