// The texts that were typed in a run and that the server has not stored yet. Each is kept as the
// action that stores it, and outlives a reload of the tab.

import { state } from "./state.js";

const storageKey = () => `recette ${state.run.id}`;
const keyOf = ({ action, step, attempt, path }) => JSON.stringify([action, step, attempt, path]);
const read = () => JSON.parse(sessionStorage.getItem(storageKey()) ?? "{}");
const write = (actions) => sessionStorage.setItem(storageKey(), JSON.stringify(actions));

export const unsavedActions = () => Object.values(read());
export const unsavedText = (action) => read()[keyOf(action)]?.text;
export const noteTyped = (action) => write({ ...read(), [keyOf(action)]: action });

/** Forgets an action that the server has answered, unless more has been typed since. */
export function forgetTyped(action) {
  const { [keyOf(action)]: kept, ...others } = read();
  if (kept?.text === action.text) {
    write(others);
  }
}
