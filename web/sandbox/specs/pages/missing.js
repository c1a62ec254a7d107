// What is said of an address that leads nowhere, with the nearest names as links.

import { html } from "./vendor/lit-html.js";
import { plain } from "./pages/ranking.js";
import { say } from "./words.js";

const MOST = 3;
const pairs = (name) =>
  new Set([...plain(name)].map((letter, at, all) => letter + (all[at + 1] ?? "")));

/** The names that share most pairs of letters with the wanted one, for their length. */
function nearest(wanted, names) {
  const own = pairs(wanted);
  const similarity = (name) => {
    const all = pairs(name);
    return [...all].filter((pair) => own.has(pair)).length / (own.size + all.size);
  };
  return names
    .map((name) => [similarity(name), name])
    .sort(([one], [other]) => other - one)
    .slice(0, MOST)
    .map(([, name]) => name);
}

/** `address` gives each name's. */
export function missing(wanted, names, address) {
  const link = (name, index) => html`${index ? ", " : ""}<a href=${address(name)}>${name}</a>`;
  const links = nearest(wanted, names).map(link);
  return html`<p role="alert">${say("missing")} ${say("near")} ${links}</p>`;
}
