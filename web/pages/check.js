// Paste or drop a message: what is wrong with it, line by line. Nothing is kept.

import { html, render } from "/vendor/lit-html.js";
import { get, post, postText } from "./api.js";
import { empty } from "./parts.js";
import { place } from "./places.js";
import { referenceLinks, side } from "./shell.js";
import { language, text } from "./texts.js";
import "./editor.js";

const PAUSE_MS = 250;

export async function show(main) {
  main.className = "";
  render(referenceLinks("check", (page) => `/specs/#/${page}`), side);
  const packs = await get("/packs");
  let pack = packs.at(-1), verdict = null, other = "", problem = "", timer = 0, asked = 0;

  render(html`<div class="writing"><div class="tools"></div><div class="text"><hub-editor></hub-editor></div><div class="form" aria-live="polite"></div></div>`, main);
  const frame = main.firstElementChild, editor = frame.querySelector("hub-editor");
  const [tools, , found] = frame.children;

  const soon = () => { clearTimeout(timer); timer = setTimeout(check, PAUSE_MS); };
  async function check() {
    const written = editor.value, number = ++asked;
    other = problem = "";
    verdict = null;
    if (written.trim()) {
      try {
        const answer = await post(`/check?pack=${pack}&lang=${language()}`, written);
        if (number !== asked) return; // typed on meanwhile
        verdict = answer;
      } catch (error) {
        problem = error.message;
      }
    }
    editor.marks = marks(written, verdict);
    draw();
  }
  async function convert() {
    try {
      other = await postText(`/convert?pack=${pack}`, editor.value);
    } catch (error) {
      problem = error.message;
    }
    draw();
  }
  async function open(file) {
    editor.value = new TextDecoder().decode(await file.arrayBuffer());
    check();
  }

  function draw() {
    render(html`<div class="row">
        <label>${text("pack")} <select @change=${(event) => { pack = event.target.value; check(); }}>${packs.map((name) => html`<option ?selected=${name === pack}>${name}</option>`)}</select></label>
        <label class="file">${text("file")}<input type="file" accept=".json,.xml,application/json,application/xml" @change=${(event) => open(event.target.files[0])}></label>
      </div>`, tools);
    render(html`<div class="stack">${problem ? html`<p class="bad">${problem}</p>` : ""}${verdict ? report(verdict, editor) : empty(text("nothingYet"), text("checkWhat"))}
        ${verdict?.valid ? html`<p class="quiet">${text("byModels")}</p><button @click=${convert}>${text("otherForm")}</button>` : ""}${other ? html`<pre>${other}</pre>` : ""}</div>`, found);
  }
  editor.addEventListener("input", soon);
  frame.addEventListener("dragover", (event) => event.preventDefault());
  frame.addEventListener("drop", (event) => {
    event.preventDefault();
    if (event.dataTransfer.files[0]) open(event.dataTransfer.files[0]);
  });
  draw();
}

/** A verdict as marks of the editor. */
export const marks = (written, verdict) =>
  [...(verdict?.errors ?? []).map((fault) => [fault, "error"]), ...(verdict?.warnings ?? []).map((fault) => [fault, "warning"])].map(
    ([fault, severity]) => ({ ...place(written, fault.path), message: fault.message, severity }),
  );

/** Faults and warnings with their lines; a click leads there. */
export function report(verdict, editor) {
  const one = (fault, kind) => {
    const { from } = place(editor.value, fault.path);
    return html`<li><button class="plain" @click=${() => editor.show(from)}>${text("line")} ${editor.lineOf(from)}</button> <span class=${kind}>${fault.message}</span> <span class="quiet code">${near(fault.path)}</span></li>`;
  };
  return html`<h1 class=${verdict.valid ? "good" : "bad"}>${summary(verdict)}</h1><p>${verdict.model ?? ""}</p>
    <ul class="stack">${verdict.errors.map((fault) => one(fault, "bad"))}${verdict.warnings.map((fault) => one(fault, "warn"))}</ul>`;
}

/** The end of a path: the rest is the envelope's. */
const near = (path) => path.replace(/^.*[.]message[.]|^.*[/]message[/]/, "");

/** "Valide, 1 avertissement" */
export function summary(verdict) {
  const errors = verdict.errors.length, warnings = verdict.warnings.length;
  const first = errors ? `${errors} ${text(errors > 1 ? "errors" : "error")}` : text("valid");
  return warnings ? `${first}, ${warnings} ${text(warnings > 1 ? "warnings" : "warning")}` : first;
}
