// What both the list of cases and a run show.

import { html } from "/vendor/lit-html.js";
import { say } from "../texts.js";
import { state } from "./state.js";

export const VERDICTS = {
  "conforme": { sign: "✓", colour: "good", english: "passed" },
  "avec réserves": { sign: "≈", colour: "warn", english: "with reservations" },
  "sans contrôle visuel": { sign: "◌", colour: "warn", english: "nobody has looked" },
  "non conforme": { sign: "✕", colour: "bad", english: "failed" },
  "incomplet": { sign: "○", colour: "quiet", english: "not finished" },
};

export const verdictName = (name) => say(name, VERDICTS[name].english);

/** Draws the verdict of a run. */
export function verdict(run) {
  const { sign, colour } = VERDICTS[run.verdict];
  const end = run.is_given_up ? say(", abandonné", ", given up") : "";
  return html`<span class=${colour}>${sign} ${verdictName(run.verdict)}${end}</span>`;
}

/** Says on which of these vhosts the broker has no connection of the client. */
export function absence(vhosts) {
  const missing = vhosts.filter((vhost) => state.connected && !(vhost in state.connected));
  if (!missing.length) {
    return "";
  }
  const names = missing.join(", ");
  return warning(
    say(
      `Votre logiciel n'est pas connecté au vhost ${names}. Lancez-le, ou voyez « Démarrer ».`,
      `Your software is not connected to the vhost ${names}. Run it, or see “Start”.`,
    ),
  );
}

export const warning = (words) => html`<p class="warn" role="status">${words}</p>`;

/** Ignores the second click of a double click, which may land on a button of the next step. */
export const firstClick = (handle) => (event) => event.detail < 2 && handle();
