// Paste or drop a message: what is wrong with it, line by line. Only this tab keeps it.

import { html, render } from "/vendor/lit-html.js";
import { get, post, postText } from "./api.js";
import "./editor.js";
import { fileButton, takeDroppedFiles } from "./open_file.js";
import { copyButton, empty, options } from "./parts.js";
import { placeOfFault } from "./places.js";
import "./printing.js";
import { main, referenceLinks, side } from "./shell.js";
import { addTexts, language, text } from "./texts.js";
import { marks, summary } from "./verdict.js";

addTexts({
  addRoot: ["Ajouter la clé", "Add the key"],
  byModels: ["Valide selon les modèles.", "Valid by the models."],
  byWrite: [
    "La page « Écrire » dit si le hub le remettrait.",
    'The page "Write" tells whether the hub would deliver it.',
  ],
  lacksRoot: [
    "Ce texte ressemble à un contenu sans sa clé racine :",
    "This text looks like a content without its root key:",
  ],
  asWhole: ["Erreurs, si c'est un message entier", "Errors, if it is a whole message"],
  checkWhat: [
    "Collez ou déposez un message JSON ou XML : entier, ou son seul contenu sous sa clé racine. " +
      "Le serveur ne garde rien.",
    "Paste or drop a JSON or XML message: whole, or its content alone under its root key. " +
      "The server keeps nothing.",
  ],
  checkAgain: ["Vérifier à nouveau", "Check again"],
  checking: ["Vérification…", "Checking…"],
  line: ["ligne", "line"],
  nothingYet: ["Rien à vérifier pour l'instant.", "Nothing to check yet."],
});

const PAUSE_MS = 250;
const KEPT_TEXT = "check text";
const KEPT_PACK = "reference pack"; // shared with web/sandbox/specs/pages/app.js

const editor = document.createElement("hub-editor");
const state = {
  packs: [],
  pack: "",
  canWrite: false,
  isFile: false, // an empty file is judged, an empty editor is not
  verdict: null,
  isChecking: false,
  converted: "", // the text in the other format
  problem: "",
  timer: 0,
  lastRequest: 0,
};

export async function show(_main, { client }) {
  main.className = "";
  state.canWrite = Boolean(client?.playable);
  state.packs = await get("/packs");
  const keptPack = sessionStorage.getItem(KEPT_PACK);
  state.pack = state.packs.includes(keptPack) ? keptPack : state.packs.at(-1);
  draw();
  editor.addEventListener("input", () => {
    state.isFile = false;
    checkIn(PAUSE_MS);
  });
  takeDroppedFiles(openFile);
  editor.stored = sessionStorage.getItem(KEPT_TEXT) ?? "";
  checkIn(0);
}

// ---- requests ----

/** Drops what was said of the former text, and checks the present one after a pause. */
function checkIn(milliseconds) {
  const request = ++state.lastRequest;
  const isChecking = state.isFile || editor.bytes.length > 0;
  Object.assign(state, { verdict: null, converted: "", problem: "", isChecking });
  keepForReturn();
  clearTimeout(state.timer);
  state.timer = setTimeout(() => check(request), milliseconds);
  draw();
}

function keepForReturn() {
  try {
    sessionStorage.setItem(KEPT_PACK, state.pack);
    sessionStorage.setItem(KEPT_TEXT, editor.stored);
  } catch {
    sessionStorage.removeItem(KEPT_TEXT); // too large: an older text must not come back instead
  }
}

async function check(request) {
  const found = { isChecking: false };
  if (state.isChecking) {
    try {
      found.verdict = await post(`/api/check?pack=${state.pack}&lang=${language()}`, editor.bytes);
    } catch (error) {
      found.problem = error.message;
    }
  }
  takeAnswer(request, found);
}

async function convert() {
  const request = state.lastRequest;
  const found = { problem: "" };
  try {
    found.converted = await postText(`/api/convert?pack=${state.pack}&indent`, editor.bytes);
  } catch (error) {
    found.problem = error.message;
  }
  takeAnswer(request, found);
}

/** Shows an answer, unless the text or the pack has changed since its request. */
function takeAnswer(request, found) {
  if (request === state.lastRequest) {
    Object.assign(state, found);
    editor.marks = marks(editor.value, state.verdict);
    draw();
  }
}

function choosePack(event) {
  state.pack = event.target.value;
  checkIn(0);
}

function openFile(bytes) {
  editor.bytes = bytes;
  state.isFile = true;
  checkIn(0);
}

function addRoot(root) {
  const content = editor.value.trim().replaceAll("\n", "\n  ");
  editor.value = `{\n  ${JSON.stringify(root)}: ${content}\n}`;
  checkIn(0);
}

// ---- views ----

function draw() {
  render(
    referenceLinks("check", (name) => `/specs/#/${name}?${state.pack}`),
    side,
  );
  render(page(), main);
}

const page = () =>
  html`<div class="writing">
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
    ${fileButton(openFile)}
  </div>`;

const findings = ({ problem, verdict, converted }) =>
  html`<div class="stack">
    ${problem ? html`<p class="bad">${problem}</p>` : ""}
    ${verdict ? report(verdict) : noVerdict(state)} ${verdict?.valid ? offerToConvert() : ""}
    ${converted ? otherFormat(converted) : ""}
  </div>`;

function noVerdict({ problem, isChecking }) {
  if (problem) {
    return html`<button @click=${() => checkIn(0)}>${text("checkAgain")}</button>`;
  }
  if (isChecking) {
    return html`<p class="quiet">${text("checking")}</p>`;
  }
  return empty(text("nothingYet"), text("checkWhat"));
}

const offerToConvert = () => html`
  <p class="quiet">${text("byModels")} ${state.canWrite ? text("byWrite") : ""}</p>
  <button @click=${convert}>${text("otherForm")}</button>
`;

const otherFormat = (converted) => html`
  <p>${copyButton(converted)}</p>
  <pre>${converted}</pre>
`;

const report = (verdict) => html`
  <h1 class=${verdict.valid ? "good" : "bad"}>${summary(verdict)}</h1>
  <p>${verdict.model}</p>
  ${verdict.missing_root ? offerToAddRoot(verdict) : faultList(verdict)}
`;

const offerToAddRoot = (verdict) => html`
  <p>${text("lacksRoot")} <code>${verdict.missing_root}</code></p>
  <button class="main" @click=${() => addRoot(verdict.missing_root)}>${text("addRoot")}</button>
  <details>
    <summary>${text("asWhole")}</summary>
    ${faultList(verdict)}
  </details>
`;

const faultList = ({ errors, warnings }) =>
  html`<ul class="stack">
    ${errors.map((fault) => faultLine(fault, "bad"))}
    ${warnings.map((fault) => faultLine(fault, "warn"))}
  </ul>`;

/** Draws a fault with its line. A click leads there. */
function faultLine(fault, colour) {
  const { path, message } = fault;
  const { from } = placeOfFault(editor.value, fault);
  const pathInContent = path.replace(/^.*[.]message[.]|^.*[/]message[/]/, "");
  return html`<li>
    <button class="plain" @click=${() => editor.show(from)}>
      ${text("line")} ${editor.lineOf(from)}
    </button>
    <span class=${colour}>${message}</span> <span class="quiet code">${pathInContent}</span>
  </li>`;
}
