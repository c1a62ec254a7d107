// Writing a message: a story, a file or nothing to begin with; then the form and the text.

import { html, render } from "/vendor/lit-html.js";
import { synchronise } from "../controls.js";
import { drawWith, update } from "../drawing.js";
import { takeDroppedFiles } from "../open_file.js";
import { loading } from "../parts.js";
import { keptDraft } from "./kept.js";
import * as requests from "./requests.js";
import { editor, hasText, isDraftLink, isStillToFill, state } from "./state.js";
import { beginnings, fields, tools, verdictBar } from "./views.js";

const LEFT_MS = 600;

const frame = () =>
  html`<div class="writing">
    <div class="tools"></div>
    <div class="form" @focusout=${fieldLeft}></div>
    <div class="text">${editor}</div>
    <div class="verdict"></div>
  </div>`;

export async function show(main, { client }) {
  const asked = new URLSearchParams(location.search);
  main.className = "";
  state.client = client;
  const [name, caseId, status] = ["reply", "case", "status"].map((key) => asked.get(key) ?? "");
  state.answered = { name, caseId, status };
  await requests.loadChoices(asked.get("to"));

  render(frame(), main);
  drawWith(() => draw(main));
  editor.addEventListener("input", requests.textEdited);
  addEventListener("keydown", onKey);
  // A field's text reaches the kept draft only when the field is left.
  addEventListener("beforeunload", () => document.activeElement?.blur());
  takeDroppedFiles(requests.openFile);
  // After Back, the browser would show a message that was sent as one that is being sent.
  addEventListener(
    "pageshow",
    ({ persisted }) => persisted && state.isSending && location.reload(),
  );
  update(state, { isDraftComing: isDraftLink() });
  await beginOrResume(asked);
  update(state, { isDraftComing: false });
}

/**
 * A link that makes a draft makes it anew, since its case may have changed. A draft that was typed,
 * or that may have left, stays.
 */
async function beginOrResume(asked) {
  const kept = keptDraft();
  if (kept?.stored && (!isDraftLink() || kept.isTyped || kept.unconfirmed)) {
    await requests.resume(kept);
  } else if (asked.has("again")) {
    await requests.beginAgain(asked.get("again"));
  } else if (asked.has("action")) {
    await requests.begin(Object.fromEntries(asked));
  }
}

function draw(main) {
  const form = main.querySelector(".form");
  const bar = main.querySelector(".tools");
  render(tools(), bar);
  for (const select of bar.querySelectorAll("select")) {
    select.value = select.dataset.value; // lit-html would not undo a person's earlier choice
  }
  bar.inert = state.isSending;
  const withoutText = state.isDraftComing ? loading : beginnings;
  render(hasText() ? fields() : withoutText(), form);
  // A change in the form of an earlier text would overwrite the present one.
  form.inert = state.isBroken || state.isSending;
  synchronise(form);
  render(verdictBar(), main.querySelector(".verdict"));
}

function fieldLeft({ target }) {
  const path = target.closest(".field")?.dataset.path;
  if (!path) {
    return;
  }
  // Later, so that an error moves nothing under a click, and the verdict is of what was typed.
  setTimeout(() => {
    const missing = state.verdict?.errors.filter(isStillToFill) ?? [];
    state.memory.left.add(path);
    if (missing.some((fault) => fault.path === path)) {
      requests.markFaults();
    }
  }, LEFT_MS);
}

function onKey(event) {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
    event.preventDefault();
    document.activeElement?.blur(); // a field's last change counts
    requests.send();
  }
}
