// What several screens show in the same way: empty, loading and failed states, and things to copy.

import { html } from "../vendor/lit-html.js";
import { text } from "./texts.js";

const COPIED_MS = 1500;

/** Returns what stands where there is nothing to show: why, what to do, and the buttons for it. */
export function empty(title, advice, actions = "") {
  const words = [html`<h2>${title}</h2>`, html`<p class="quiet">${advice}</p>`];
  return html`<div class="empty stack">
    ${words}
    <div class="row">${actions}</div>
  </div>`;
}

export const loading = () => html`<p class="loading quiet" role="status">${text("loading")}</p>`;

export function failed(why) {
  const retry = html`<button @click=${() => location.reload()}>${text("retry")}</button>`;
  return html`<div role="alert">${empty(why, text("failedAdvice"), retry)}</div>`;
}

/** Draws what went wrong, and nothing for "". */
export const alertLine = (problem, look = "bad") =>
  problem ? html`<p class=${look} role="alert">${problem}</p>` : "";

export const plainButton = (words, click) =>
  html`<button class="plain" @click=${click}>${words}</button>`;

export const options = (names, chosen) =>
  names.map((name) => html`<option ?selected=${name === chosen}>${name}</option>`);

/** Returns a link's handler that calls `follow`, unless the person asks for a new tab. */
export const inThisTab = (follow) => (event) => {
  if (!event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    follow();
  }
};

export function copyButton(words, label = text("copy")) {
  const copy = async ({ target }) => {
    try {
      await navigator.clipboard.writeText(words);
      target.textContent = text("copied");
    } catch {
      // browsers have no clipboard for a page without TLS
      prompt(label, words);
    }
    setTimeout(() => {
      target.textContent = label;
    }, COPIED_MS);
  };
  return html`<button
    class="plain"
    aria-live="polite"
    .textContent=${label}
    @click=${copy}
  ></button>`;
}

export const command = (lines) =>
  html`<div class="command">
    <pre>${lines}</pre>
    ${copyButton(lines)}
  </div>`;

/** Draws a sentence of the hub, in which backticks enclose code. */
export const withCode = (words) =>
  words.split("`").map((piece, at) => (at % 2 ? html`<code>${piece}</code>` : piece));

/** Draws the first items in a line, and "+3", which unfolds the others. */
export function fewThenAll(most, items, separator) {
  const line = (some) => some.map((item, at) => [at ? separator : "", item]);
  const others = items.slice(most);
  const folded = html`<details>
    <summary>+${others.length}</summary>
    ${line(others)}
  </details>`;
  return [line(items.slice(0, most)), others.length ? folded : ""];
}
