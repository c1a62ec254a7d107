// Paste or drop a message: what is wrong with it, line by line. Nothing is kept.

import { html, render } from "/vendor/lit-html.js";
import { get, post, postText } from "./api.js";
import { empty, options } from "./parts.js";
import { place } from "./places.js";
import { main, referenceLinks, side } from "./shell.js";
import { addTexts, language, text } from "./texts.js";
import { marks, summary } from "./verdict.js";

addTexts({
  byModels: [
    "Valide selon les modèles. La page « Écrire » dit si le hub le remettrait.",
    'Valid by the models. The page "Write" tells whether the hub would deliver it.',
  ],
  checkWhat: [
    "Collez ou déposez un message JSON ou XML, entier ou son seul contenu. Rien n'est gardé.",
    "Paste or drop a JSON or XML message, whole or its content alone. Nothing is kept.",
  ],
  line: ["ligne", "line"],
  nothingYet: ["Rien à vérifier pour l'instant.", "Nothing to check yet."],
});
import "./editor.js";

const PAUSE_MS = 250;

const editor = document.createElement("hub-editor");
const state = {
  packs: [],
  pack: "",
  verdict: null,
  converted: "", // the text in the other format
  problem: "",
  timer: 0,
  lastRequest: 0,
};

export async function show() {
  main.className = "";
  render(
    referenceLinks("check", (name) => `/specs/#/${name}`),
    side,
  );
  state.packs = await get("/packs");
  state.pack = state.packs.at(-1);
  editor.addEventListener("input", checkSoon);
  draw();
}

// ---- requests ----

function checkSoon() {
  clearTimeout(state.timer);
  state.timer = setTimeout(check, PAUSE_MS);
}

async function check() {
  const written = editor.value;
  const request = ++state.lastRequest;
  Object.assign(state, { verdict: null, converted: "", problem: "" });
  if (written.trim()) {
    try {
      const verdict = await post(`/check?pack=${state.pack}&lang=${language()}`, written);
      if (request !== state.lastRequest) {
        return;
      } // typed on meanwhile
      state.verdict = verdict;
    } catch (error) {
      state.problem = error.message;
    }
  }
  editor.marks = marks(written, state.verdict);
  draw();
}

async function convert() {
  try {
    state.converted = await postText(`/convert?pack=${state.pack}`, editor.value);
  } catch (error) {
    state.problem = error.message;
  }
  draw();
}

function choosePack(event) {
  state.pack = event.target.value;
  check();
}

async function openFile(file) {
  editor.value = new TextDecoder().decode(await file.arrayBuffer());
  check();
}

function drop(event) {
  event.preventDefault();
  const [file] = event.dataTransfer.files;
  if (file) {
    openFile(file);
  }
}

// ---- views ----

const draw = () => render(page(), main);

const page = () =>
  html`<div class="writing" @dragover=${(event) => event.preventDefault()} @drop=${drop}>
    <div class="tools">${tools(state)}</div>
    <div class="text">${editor}</div>
    <div class="form" aria-live="polite">${findings(state)}</div>
  </div>`;

const tools = ({ packs, pack }) =>
  html`<div class="row">
    <label>
      ${text("pack")}
      <select @change=${choosePack}>
        ${options(packs, pack)}
      </select>
    </label>
    <label class="file">
      ${text("file")}
      <input
        type="file"
        accept=".json,.xml,application/json,application/xml"
        @change=${(event) => openFile(event.target.files[0])}
      />
    </label>
  </div>`;

const findings = ({ problem, verdict, converted }) =>
  html`<div class="stack">
    ${problem ? html`<p class="bad">${problem}</p>` : ""}
    ${verdict ? report(verdict) : empty(text("nothingYet"), text("checkWhat"))}
    ${verdict?.valid ? offerToConvert() : ""} ${converted ? html`<pre>${converted}</pre>` : ""}
  </div>`;

const offerToConvert = () => html`
  <p class="quiet">${text("byModels")}</p>
  <button @click=${convert}>${text("otherForm")}</button>
`;

const report = (verdict) => html`
  <h1 class=${verdict.valid ? "good" : "bad"}>${summary(verdict)}</h1>
  <p>${verdict.model}</p>
  <ul class="stack">
    ${verdict.errors.map((fault) => faultLine(fault, "bad"))}
    ${verdict.warnings.map((fault) => faultLine(fault, "warn"))}
  </ul>
`;

/** Draws a fault with its line. A click leads there. */
function faultLine({ path, message }, colour) {
  const { from } = place(editor.value, path);
  const pathInContent = path.replace(/^.*[.]message[.]|^.*[/]message[/]/, "");
  return html`<li>
    <button class="plain" @click=${() => editor.show(from)}>
      ${text("line")} ${editor.lineOf(from)}
    </button>
    <span class=${colour}>${message}</span> <span class="quiet code">${pathInContent}</span>
  </li>`;
}
