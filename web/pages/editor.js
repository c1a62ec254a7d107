// <hub-editor>: CodeMirror for a message's text. Inside a shadow root, where its styles keep to the
// page's policy.

import {
  bracketMatching,
  defaultKeymap,
  drawSelection,
  EditorState,
  EditorView,
  foldGutter,
  foldKeymap,
  HighlightStyle,
  highlightActiveLine,
  history,
  historyKeymap,
  indentOnInput,
  json,
  keymap,
  lineNumbers,
  lintGutter,
  searchKeymap,
  setDiagnostics,
  syntaxHighlighting,
  tags,
  xml,
} from "/vendor/codemirror.js";
import { text } from "./texts.js";

const COLOURS = HighlightStyle.define([
  { tag: [tags.propertyName, tags.tagName], color: "var(--accent)" },
  { tag: [tags.string, tags.attributeValue], color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
  { tag: tags.invalid, color: "var(--bad)" },
]);
const LOOK = EditorView.theme({
  "&": {
    height: "100%",
    backgroundColor: "var(--ground)",
    color: "var(--text)",
    fontSize: "var(--small)",
  },
  ".cm-scroller": { fontFamily: "var(--mono)" },
  ".cm-gutters": { backgroundColor: "var(--raised)", color: "var(--quiet)", border: "0" },
  ".cm-activeLine, .cm-activeLineGutter": { backgroundColor: "transparent" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-line:only-child:has(> br)::before": {
    content: JSON.stringify(text("pasteHere")),
    position: "absolute",
    color: "var(--quiet)",
  },
  ".cm-cursor": { borderLeftColor: "var(--text)" },
  "&.cm-focused": { outline: "0" },
  ".cm-selectionBackground, &.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground":
    { backgroundColor: "var(--chosen)" },
  ".cm-tooltip": {
    backgroundColor: "var(--raised)",
    color: "var(--text)",
    border: "1px solid var(--line)",
  },
});

export const isXml = (written) => written.trimStart().startsWith("<");

const UNREADABLE = "\ufffd";
const NEVER_IN_UTF8 = 0xff;
const BOM = "\ufeff";

const hasBom = (bytes) => new TextEncoder().encode(BOM).every((byte, at) => bytes[at] === byte);

function replacesAll({ changes, startState }) {
  let removed = 0;
  changes.iterChangedRanges((from, to) => {
    removed += to - from;
  });
  return removed === startState.doc.length;
}

function isUtf8(bytes) {
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

class Editor extends HTMLElement {
  #file = null; // the one that the text comes from: {bytes, shown}
  #hasLostAccents = false; // whether the last file was not UTF-8; its text may be pasted back

  connectedCallback() {
    if (this.view) {
      return;
    }
    const root = this.attachShadow({ mode: "open", delegatesFocus: true });
    this.view = new EditorView({ root, parent: root, state: this.#state("") });
  }

  #state(written) {
    return EditorState.create({
      doc: written,
      extensions: [
        lineNumbers(),
        foldGutter(),
        lintGutter(),
        history(),
        drawSelection(),
        indentOnInput(),
        bracketMatching(),
        highlightActiveLine(),
        syntaxHighlighting(COLOURS),
        LOOK,
        EditorView.lineWrapping,
        isXml(written) ? xml() : json(),
        keymap.of([...defaultKeymap, ...searchKeymap, ...historyKeymap, ...foldKeymap]),
        EditorView.contentAttributes.of({ "aria-label": text("messages"), "tabindex": "0" }),
        // open_file.js takes a dropped file. CodeMirror would insert its text too.
        EditorView.domEventHandlers({ drop: (event) => event.dataTransfer.files.length > 0 }),
        EditorView.updateListener.of((update) => {
          if (update.docChanged && !this.quiet) {
            if (replacesAll(update)) {
              this.#file = null;
            }
            this.dispatchEvent(new Event("input"));
          }
        }),
      ],
    });
  }

  get value() {
    return this.view.state.doc.toString();
  }

  /** Replaces only what differs, so that cursor and history stay; no `input` event follows. */
  set value(given) {
    const written = given.replace(/\r\n?/g, "\n"); // as CodeMirror holds it
    const before = this.value;
    if (!written) {
      this.#file = null;
      this.#hasLostAccents = false;
    }
    if (written === before) {
      return;
    }
    this.#file = null;
    if (!before || isXml(before) !== isXml(written)) {
      this.view.setState(this.#state(written));
      return;
    }
    let from = 0;
    let end = 0;
    const most = Math.min(before.length, written.length);
    while (from < most && before[from] === written[from]) {
      from++;
    }
    while (
      end < most - from &&
      before[before.length - 1 - end] === written[written.length - 1 - end]
    ) {
      end++;
    }
    this.quiet = true;
    this.view.dispatch({
      changes: { from, to: before.length - end, insert: written.slice(from, written.length - end) },
    });
    this.quiet = false;
  }

  /**
   * The message, to check or to send: a file's own bytes until its text is changed. What was not
   * UTF-8 in the file stays so until it is typed again, so that no lost accent passes as valid.
   * The file's BOM, which nobody sees, stays until the whole text is deleted or replaced.
   */
  get bytes() {
    const written = this.value;
    if (written === this.#file?.shown) {
      return this.#file.bytes;
    }
    const encoder = new TextEncoder();
    const whole = this.#file && hasBom(this.#file.bytes) ? BOM + written : written;
    if (!this.#hasLostAccents) {
      return encoder.encode(whole);
    }
    const pieces = whole.split(UNREADABLE).map((piece) => [...encoder.encode(piece)]);
    return Uint8Array.from(pieces.flatMap((piece) => [NEVER_IN_UTF8, ...piece]).slice(1));
  }

  /** Shows a file; no `input` event follows. */
  set bytes(bytes) {
    this.value = new TextDecoder().decode(bytes);
    this.#file = { bytes, shown: this.value };
    this.#hasLostAccents = !isUtf8(bytes);
  }

  /** `bytes` as a string for the browser's storage, with one character for each byte. */
  get stored() {
    return Array.from(this.bytes, (byte) => String.fromCharCode(byte)).join("");
  }

  set stored(characters) {
    this.bytes = Uint8Array.from(characters, (character) => character.charCodeAt(0));
  }

  /** Marks faults: {from, to, message, severity}. */
  set marks(found) {
    this.view.dispatch(setDiagnostics(this.view.state, found));
  }

  lineOf(position) {
    return this.view.state.doc.lineAt(Math.min(position, this.view.state.doc.length)).number;
  }

  /** Goes to a place in the text. */
  show(position) {
    this.view.dispatch({
      selection: { anchor: position },
      effects: EditorView.scrollIntoView(position, { y: "center" }),
    });
    this.view.focus();
  }
}

customElements.define("hub-editor", Editor);
