// Where a fault's path stands in a text: "$.content[0].jsonContent" in JSON,
// "/edxlDistribution/content[1]" in XML.

/** {from, to} of the value at a path, or of the nearest one above it. */
export function place(written, path) {
  const found = written.trimStart().startsWith("<") ? inXml(written, path) : inJson(written, path);
  return found ?? { from: 0, to: Math.min(1, written.length) };
}

const steps = (path) =>
  [...path.matchAll(/([^.[\]/$]+)|\[(\d+)\]/g)].map((each) =>
    each[2] === undefined ? each[1] : Number(each[2]),
  );

/** {from, to} of a fault of the server's verdict. A text that cannot be read has only a line. */
export function placeOfFault(written, { path, line }) {
  if (!line) {
    return place(written, path);
  }
  const lines = written.split("\n").slice(0, line);
  const to = lines.join("\n").length;
  return { from: to - lines.at(-1).length, to };
}

function inJson(written, path) {
  const scanner = new JsonScanner(written, steps(path));
  scanner.readValue(0);
  return scanner.best;
}

/** Reads JSON as far as it is well-formed, and keeps the place that is `best` for a path. */
class JsonScanner {
  best = null;
  #at = 0;
  #text;
  #wanted;

  constructor(text, wanted) {
    this.#text = text;
    this.#wanted = wanted;
  }

  /** `depth` steps of the path lead to this value. It is -1 if other steps do. */
  readValue(depth) {
    const opening = this.#peek();
    const from = this.#at;
    if (opening === "{" || opening === "[") {
      this.#at++;
      if (!this.#readMembers(depth, opening === "{")) {
        return;
      }
    } else if (opening === '"') {
      this.#readString();
    } else {
      this.#skip(/[^\s,}\]]/);
    }
    if (depth === 0) {
      this.best ??= { depth, from, to: Math.min(this.#at, from + 1) };
    }
  }

  /** Reads to the end of an object or a list. Returns false at a fault of syntax. */
  #readMembers(depth, hasNames) {
    for (let index = 0; this.#at < this.#text.length; index++) {
      if (this.#isAtClosing()) {
        this.#at++;
        break;
      }
      const from = this.#at;
      const name = hasNames ? this.#readName() : index;
      if (name === null) {
        return false;
      }
      const inner = depth >= 0 && this.#wanted[depth] === name ? depth + 1 : -1;
      this.readValue(inner);
      if (inner > (this.best?.depth ?? -1)) {
        this.best = { depth: inner, from, to: this.#at };
      }
      if (this.#peek() === ",") {
        this.#at++;
      } else if (!this.#isAtClosing()) {
        return false;
      }
    }
    return true;
  }

  /** Reads a name and its colon. Returns null at a fault of syntax. */
  #readName() {
    if (this.#peek() !== '"') {
      return null;
    }
    try {
      const name = JSON.parse(this.#readString());
      const separator = this.#peek();
      this.#at++;
      return separator === ":" ? name : null;
    } catch {
      return null;
    }
  }

  #readString() {
    const from = this.#at++;
    while (this.#at < this.#text.length && this.#text[this.#at] !== '"') {
      this.#at += this.#text[this.#at] === "\\" ? 2 : 1;
    }
    this.#at++;
    return this.#text.slice(from, this.#at);
  }

  #isAtClosing() {
    return ["}", "]"].includes(this.#peek());
  }

  /** Skips blanks, and returns the next character. */
  #peek() {
    this.#skip(/\s/);
    return this.#text[this.#at];
  }

  #skip(pattern) {
    while (pattern.test(this.#text.charAt(this.#at))) {
      this.#at++;
    }
  }
}

const XML_TAG = /<!--[\s\S]*?-->|<[!?][^>]*>|<(\/?)(?:[\w.-]+:)?([\w.-]+)[^>]*?(\/?)>/g;

function inXml(written, path) {
  const wanted = steps(path);
  const open = [{ matched: 0, counts: {} }];
  let best = null;
  for (const tag of written.matchAll(XML_TAG)) {
    const [whole, isClosing, name, isEmpty] = tag;
    if (isClosing && open.length > 1) {
      open.pop();
    }
    if (isClosing || !name) {
      continue;
    }
    const parent = open.at(-1);
    parent.counts[name] = (parent.counts[name] ?? 0) + 1;
    const matched = stepsMatched(wanted, parent, name);
    if (matched > (best?.matched ?? 0)) {
      best = { matched, from: tag.index, to: tag.index + whole.length };
    }
    if (!isEmpty) {
      open.push({ matched, counts: {} });
    }
  }
  return best;
}

/** Returns how many steps of the path lead to a parent's latest child, or -1 if others do. */
function stepsMatched(wanted, { matched, counts }, name) {
  if (wanted[matched] !== name) {
    return -1;
  }
  const next = wanted[matched + 1];
  if (typeof next !== "number") {
    return matched + 1;
  }
  return next === counts[name] ? matched + 2 : -1;
}
