// Lets a page's requests have it drawn again without importing its views.
// A document shows one page, so each page keeps its state in a module.

const drawers = new Map();

/** Names the function that draws the page, or one part of it. */
export const drawWith = (draw, part = "page") => drawers.set(part, draw);
export const redraw = (part = "page") => drawers.get(part)();

/** Changes fields of a state, and draws again. */
export function update(state, changes, part = "page") {
  Object.assign(state, changes);
  redraw(part);
}
