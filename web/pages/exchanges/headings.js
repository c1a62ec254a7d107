// The headings of the listed cases. Only a case's state says which of its versions holds.

const SITUATION_MODELS = ["RC-EDA", "RS-EDA", "RS-EDA-MAJ"];

export class Headings {
  #known = new Map(); // {version, title}, by the case's key
  #isAsking = false;
  #getCase;
  #changed;

  /** `getCase(message)` asks the server for a message's case. `changed` is called after that. */
  constructor(getCase, changed) {
    this.#getCase = getCase;
    this.#changed = changed;
  }

  /** Returns a case's heading as far as it is known. Asks for one case at a time. */
  of({ key, messages, lead, title }) {
    const versions = messages.filter((each) => SITUATION_MODELS.includes(each.use_case));
    if (versions.length < 2) {
      return title;
    }
    const version = `${lead.id} ${Math.max(...versions.map((each) => each.changed))}`;
    const known = this.#known.get(key);
    if (known?.version !== version && !this.#isAsking) {
      this.#ask(key, version, lead);
    }
    return known?.title || title;
  }

  async #ask(key, version, lead) {
    this.#isAsking = true;
    const whole = await this.#getCase(lead).catch(() => null);
    this.#known.set(key, { version, title: whole?.title });
    this.#isAsking = false;
    this.#changed();
  }
}
