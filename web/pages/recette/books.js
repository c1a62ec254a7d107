// The books, with the last verdict on each of their cases.

import { html } from "/vendor/lit-html.js";
import { exact } from "../names.js";
import { alertLine } from "../parts.js";
import { say } from "../texts.js";
import { absence, firstClick, verdict } from "./parts.js";
import { resumeRun, startRun } from "./requests.js";
import { pageAddress, reportAddress, state } from "./state.js";

const INTRODUCTION = say(
  "Le robot joue l'autre centre. Le hub juge les acquittements et ce que votre logiciel " +
    "envoie ; vous dites ce qu'il affiche.",
  "The robot plays the other control room. The hub judges acknowledgements and what your " +
    "software sends; you say what it shows.",
);
const PLAY = say("Jouer", "Play");
const RESUME = say("Reprendre", "Resume");

export function bookList({ books, problem }) {
  const vhosts = new Set(books.flatMap((book) => book.cases).map((each) => each.vhost));
  return html`<div class="stack recette">
    <h1>${say("Recette", "Acceptance book")}</h1>
    <p>${INTRODUCTION}</p>
    ${absence([...vhosts].filter(Boolean))} ${alertLine(problem)} ${books.map(oneBook)}
    <p><a href="/rapport/">${say("Faire confirmer un rapport", "Have a report confirmed")}</a></p>
  </div>`;
}

function oneBook(book) {
  const runIds = book.cases.filter((each) => each.last).map((each) => each.last.id);
  const counted = book.cases.filter((each) => each.is_counted);
  const progress = `${runIds.length} / ${counted.length} ${say("cas joués", "cases played")}`;
  const categories = new Set(book.cases.map((each) => each.category));
  return html`
    <div class="row">
      <h2>${say("Cahier", "Book")} ${book.name}</h2>
      <span class="quiet">${book.origin} · ${progress}</span>
      ${runIds.length ? reportLink(runIds) : ""}
    </div>
    ${[...categories].map((name) => category(book, name))}
  `;
}

const reportLink = (runIds) =>
  html`<a class="push" href=${reportAddress("html", runIds)}>
    ${say("Rapport du cahier", "Report of the book")}
  </a>`;

function category(book, name) {
  const cases = book.cases.filter((each) => each.category === name);
  return html`<section>
    <h3>${name}</h3>
    <ul class="cases">
      ${cases.map((each) => caseRow(book, each))}
    </ul>
  </section>`;
}

function caseRow(book, testCase) {
  const { label, steps, why, description, last, partner, resumable } = testCase;
  const unit = steps > 1 ? say("étapes", "steps") : say("étape", "step");
  return html`<li>
    <div>
      <b>${label}</b> <span class="quiet">${steps} ${unit}</span>
      <p class="hint">${why || description}</p>
    </div>
    <div>${last ? lastRun(last) : ""}</div>
    <div class="row">
      ${resumable ? caseButton(RESUME, label, () => resumeRun(resumable)) : ""}
      ${partner ? caseButton(PLAY, label, () => startRun(book.key, testCase.number)) : ""}
    </div>
  </li>`;
}

const lastRun = (run) => html`
  <a href=${pageAddress(run.id)}>${verdict(run)}</a>
  <p class="hint">
    ${exact(1000 * run.at)} · ${run.pack}
    ${run.is_attended ? "" : say("· sans navigateur", "· no browser")}
  </p>
`;

const caseButton = (words, label, click) =>
  html`<button
    aria-label="${words} ${label}"
    aria-disabled=${state.isStarting}
    @click=${firstClick(click)}
  >
    ${words}
  </button>`;
