// The headings of the listed cases. Only a case's state says which of its versions holds.

import { html } from "/vendor/lit-html.js";
import { text } from "../texts.js";
import { nameOf } from "./state.js";

const SITUATION_MODELS = ["RC-EDA", "RS-EDA", "RS-EDA-MAJ"];

/** Draws the mark of a case that is "cancelled" or "closed", and nothing for one that runs. */
export const endingMark = (ending) =>
  ending ? html`<b class="warn ending">${text(`${ending}Case`)}</b> ` : "";

export class Headings {
  #known = new Map(); // {version, title, ending}, by the case's key
  #isAsking = false;
  #getCase;
  #changed;

  /** `getCase(message)` asks the server for a message's case. `changed` is called after that. */
  constructor(getCase, changed) {
    this.#getCase = getCase;
    this.#changed = changed;
  }

  /** Returns a case's {title, ending} as far as they are known. Asks for one case at a time. */
  of({ key, messages, lead, title }) {
    const versions = messages.filter((each) => SITUATION_MODELS.includes(each.use_case));
    if (versions.length < 2 && versions[0]?.kind !== "Cancel") {
      return { title };
    }
    const version = `${nameOf(lead)} ${Math.max(...versions.map((each) => each.changed))}`;
    const known = this.#known.get(key);
    if (known?.version !== version && !this.#isAsking) {
      this.#ask(key, version, lead);
    }
    return { title: known?.title || title, ending: known?.ending };
  }

  async #ask(key, version, lead) {
    this.#isAsking = true;
    const whole = await this.#getCase(lead).catch(() => null);
    this.#known.set(key, { version, title: whole?.title, ending: whole?.ending });
    this.#isAsking = false;
    this.#changed();
  }
}
