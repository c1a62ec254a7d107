// Long lists: their rest is folded.

import { html } from "./vendor/lit-html.js";
import { label, say } from "./words.js";

const folded = (title, content) =>
  html`<details class="rest">
    <summary>${title}</summary>
    ${content}
  </details>`;

/** Draws the first `most` items with `draw`, which takes a list, and the others behind a fold. */
export function withRest(items, most, draw) {
  const rest = items.slice(most);
  const fold = rest.length ? folded(`${rest.length} ${say("more")}`, draw(rest)) : "";
  return html`${draw(items.slice(0, most))}${fold}`;
}

/** Draws what has changed in a field. A sentence that names only its first codes gets them all. */
export function changeWords(change) {
  const { codes } = change;
  const all = codes && html`<code>${codes.join(", ")}</code>`;
  return html`<span>${label(change)}</span>${codes ? folded(say("allCodes"), all) : ""}`;
}
