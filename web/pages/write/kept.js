// What the browser remembers of "Écrire": the drafts of this tab, and the case of each group of
// stories.

import { editor, state } from "./state.js";

/** Each address has its own draft, so that a reply or an update replaces no other. */
const draftKey = () => `draft ${state.client.name} ${location.search}`;
const caseKey = (group) => `case ${group}`;

export function keepDraft() {
  forgetDraft(); // if this one is too large, an older one must not come back instead
  try {
    sessionStorage.setItem(draftKey(), JSON.stringify({ ...state.draft, stored: editor.stored }));
  } catch {
    /* the page still has it */
  }
}

export const forgetDraft = () => sessionStorage.removeItem(draftKey());

/** Returns this address's `state.draft`, with the editor's content as `stored`; or null. */
export const keptDraft = () => JSON.parse(sessionStorage.getItem(draftKey()));

/** The case that a group's stories continue, whichever client's page they are on. */
export const caseOfGroup = (group) => localStorage.getItem(caseKey(group)) ?? "";
export const keepCaseOfGroup = (group, caseId) => localStorage.setItem(caseKey(group), caseId);
