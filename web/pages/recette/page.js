// The acceptance book: the list of its cases, or the run that the address names.

import { html, render } from "/vendor/lit-html.js";
import { drawWith } from "../drawing.js";
import { alertLine } from "../parts.js";
import "../printing.js";
import { say } from "../texts.js";
import { bookList } from "./books.js";
import { followRun, followSoftware, loadBooks, loadRun } from "./requests.js";
import { runPage } from "./run.js";
import { pageAddress, state } from "./state.js";

const ONLY_FOR_TESTS = say(
  "La recette se joue avec un client de test.",
  "The acceptance book is played with a test client.",
);

export async function show(main, { client, rest: [runId] }) {
  if (!client?.playable) {
    return render(html`<p>${ONLY_FOR_TESTS}</p>`, main);
  }
  state.client = client;
  // After "Back", the browser would show the verdicts as they were when the page was left.
  addEventListener("pageshow", (event) => event.persisted && location.reload());
  drawWith(() => render(runId ? runPage(state.run) : bookList(state), main));
  try {
    await (runId ? loadRun(runId) : loadBooks());
    followSoftware();
    if (runId) {
      await followRun();
    }
  } catch (error) {
    render(failure(error), main);
  }
}

const failure = (error) => html`
  ${alertLine(error.message)}
  <p><a href=${pageAddress()}>${say("← Tous les cas", "← All cases")}</a></p>
`;
