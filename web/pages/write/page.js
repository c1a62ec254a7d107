// Writing a message: a story, a file or nothing to begin with; then the form and the text.

import { html, render } from "/vendor/lit-html.js";
import { synchronise } from "../controls.js";
import { drawWith, redraw } from "../drawing.js";
import { beginAgain, loadChoices, markFaults, readText, send, textEdited } from "./requests.js";
import { draftKey, editor, hasText, isStillToFill, state } from "./state.js";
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
  state.answered = { caseId: asked.get("case") ?? "", status: asked.get("status") ?? "" };
  await loadChoices(asked.get("to"));

  render(frame(), main);
  drawWith(() => draw(main));
  editor.addEventListener("input", textEdited);
  addEventListener("keydown", onKey);

  const kept = sessionStorage.getItem(draftKey());
  if (asked.get("again")) {
    await beginAgain(asked.get("again"));
  } else if (!asked.size && kept) {
    editor.value = kept;
    await readText();
  } else {
    redraw();
  }
}

function draw(main) {
  const form = main.querySelector(".form");
  render(tools(), main.querySelector(".tools"));
  render(hasText() ? fields() : beginnings(), form);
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
      markFaults();
    }
  }, LEFT_MS);
}

function onKey(event) {
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
    event.preventDefault();
    document.activeElement?.blur(); // a field's last change counts
    send();
  }
}
