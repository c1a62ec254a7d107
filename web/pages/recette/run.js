// One run: its steps, what has happened in the shown one, and the buttons that lead on.

import { html, nothing } from "/vendor/lit-html.js";
import { clock, duration } from "../names.js";
import { alertLine } from "../parts.js";
import { say } from "../texts.js";
import { absence, firstClick, verdict, verdictName, VERDICTS, warning } from "./parts.js";
import {
  act,
  giveUp,
  goToNext,
  lookAt,
  markRest,
  repeatStep,
  saveTyped,
  startRun,
} from "./requests.js";
import { isLive, pageAddress, reportAddress, shownIndex, state } from "./state.js";
import { noteTyped, unsavedText } from "./typed.js";
import { objections, work } from "./values.js";

const WORDS = {
  send: say("Votre logiciel envoie", "Your software sends"),
  receive: say("Votre logiciel reçoit", "Your software receives"),
  fixed: say(
    "Cette exécution est terminée, et son verdict est fixé.",
    "This run is over, and its verdict is fixed.",
  ),
  unattended: say(
    "Cette exécution se déroule sans navigateur.",
    "This run is played without a browser.",
  ),
  hubAway: say(
    "Le hub ne transmet plus les messages : le délai est suspendu.",
    "The hub passes no messages; the clock is stopped.",
  ),
  byPage: say(
    "La page ne compte pas : recommencez avec votre logiciel.",
    "The page does not count: start over with your software.",
  ),
  paused: say(
    "Ce cas est en pause : un autre a été joué depuis, ou il est resté une heure sans rien.",
    "This case is paused: another one was played since, or nothing has happened for an hour.",
  ),
  pending: say("Envoi au hub…", "Sending to the hub…"),
  notBegun: say("Cette étape n'a pas commencé.", "This step has not begun."),
  rest: say("Tout le reste est juste", "All the rest is right"),
  report: say("Voir le rapport", "See the report"),
};

export function runPage(run) {
  const step = run.steps[shownIndex()];
  return html`<div class="recette run">
    ${topRow(run)} ${stepBox(run, step)}
    <section class="work">
      ${step.began_at ? [objections(step), work(step)] : html`<h3>${WORDS.notBegun}</h3>`}
      ${wayOn(run, step)}
    </section>
    ${footer(run)}
  </div>`;
}

const topRow = (run) =>
  html`<div class="row top">
    <a href=${pageAddress()}>${say("← Cas", "← Cases")}</a>
    <h1>${run.label}</h1>
    <ol class="dots">
      ${run.steps.map(dot)}
    </ol>
    <span>${shownIndex() + 1} ${say("sur", "of")} ${run.steps.length}</span>
    <span class="push verdict-now">${verdict(run)}</span>
    <a href=${reportAddress("html")}>${say("Rapport", "Report")}</a>
  </div>`;

function dot(step, index) {
  const { sign, colour } = VERDICTS[step.verdict];
  const isUnderWay = step.verdict === "incomplet" && step.began_at;
  return html`<li>
    <button
      class=${colour}
      aria-current=${index === shownIndex() ? "step" : nothing}
      title="${step.id} ${step.model}"
      aria-label="${say("Étape", "Step")} ${step.id}, ${verdictName(step.verdict)}"
      @click=${() => lookAt(index)}
    >
      ${isUnderWay ? "◐" : sign}
    </button>
  </li>`;
}

const stepBox = (run, step) =>
  html`<section class="stack step">
    <h2 tabindex="-1">${step.id} · ${WORDS[step.type]} ${step.model}</h2>
    <p>${step.description} <i>${step.strict}</i></p>
    ${run.case_id ? caseLine(run.case_id) : ""} ${events(run, step)} ${presence(run, step)}
    ${run.hub_away && !step.ended_at ? warning(WORDS.hubAway) : ""}
    ${run.is_paused ? warning(WORDS.paused) : ""}
    <div class="row">${stepButtons(run, step)}</div>
  </section>`;

const caseLine = (id) => html`<p class="hint">${say("Dossier", "Case")} <code>${id}</code></p>`;

function presence(run, step) {
  if (run.fixed_at !== null) {
    return html`<p class="quiet ending" role="status">${ending(run)}</p>`;
  }
  if (!run.is_attended) {
    return html`<p class="quiet">${WORDS.unattended}</p>`;
  }
  const hasSoftwareActed = step.answer_id || (step.type === "send" && step.sent_at);
  return hasSoftwareActed ? "" : absence([run.vhost]);
}

function ending({ fixed_at, is_closed }) {
  if (is_closed && 1000 * fixed_at <= Date.now()) {
    return WORDS.fixed;
  }
  const time = clock(fixed_at, "medium");
  return say(
    `La dernière étape est faite. Le verdict sera fixé à ${time} : d'ici là, il peut encore ` +
      "changer, par exemple si votre logiciel refuse un message. Le hub le confirme ensuite.",
    `The last step is done. The verdict will be fixed at ${time}. Until then it can still ` +
      "change, for example if your software refuses a message. The hub confirms it afterwards.",
  );
}

const button = (words, click, look = "") =>
  html`<button class=${look} @click=${firstClick(click)}>${words}</button>`;

function stepButtons(run, step) {
  if (!isLive()) {
    const replay = () => startRun(run.book.key, run.number);
    return button(say("Rejouer ce cas", "Play this case again"), replay);
  }
  const { id } = run.steps[run.at];
  const resume = button(say("Reprendre", "Resume"), () => act({ action: "resume" }), "main");
  const toPlayed = button(say(`Étape en cours : ${id}`, `Step under way: ${id}`), () =>
    lookAt(run.at),
  );
  const resend = button(say("Renvoyer", "Send again"), () => repeatStep("resend"));
  const redo = button(say("Recommencer", "Start over"), () => repeatStep("redo"));
  return [
    run.is_paused ? resume : "",
    shownIndex() === run.at ? "" : toPlayed,
    step.began_at && step.type === "receive" && !step.cut ? resend : "",
    step.began_at ? redo : "",
    run.fixed_at === null ? button(say("Abandonner", "Give up"), giveUp, "plain push") : "",
  ];
}

function events(run, step) {
  const fault = step.values.find((value) => value.kind === "fault");
  const isSkipped = step.type === "send" && !step.awaited && !step.cut;
  const isWaiting =
    step.began_at && !step.ended_at && !isSkipped && !run.is_closed && !run.is_paused;
  const remarks = step.remarks.filter((remark) => !remark.is_of_earlier_attempt);
  const line = (colour, words) => html`<li class=${colour}>${words}</li>`;
  return html`<ul class="events" aria-live="polite">
    ${step.cut?.at ? line("good", `✓ ${clock(step.cut.at, "medium")} ${step.cut.text}`) : ""}
    ${step.sent_at ? line("good", sending(step)) : ""}
    ${step.answer_id && !fault ? line("good", acknowledgement(step)) : ""}
    ${step.supplier === "page" ? line("warn", WORDS.byPage) : ""}
    ${isWaiting ? line("quiet", `◐ ${awaited(step)}`) : ""}
    ${fault ? line("bad", failure(fault)) : ""}
    ${remarks.map(({ at, text }) => line("warn", `${clock(at, "medium")} ${text}`))}
  </ul>`;
}

function sending({ type, sent_at, sent_by }) {
  const time = clock(sent_at, "medium");
  if (type === "send") {
    return say(`✓ reçu ${time}, envoyé ${sent_by}`, `✓ received ${time}, sent ${sent_by}`);
  }
  return `✓ ${say("envoyé", "sent")} ${time} ${sent_by}`;
}

function acknowledgement({ sent_at, ended_at, answered_by, cut }) {
  if (cut) {
    return `✓ ${answeredCases(cut)} ${answered_by}`;
  }
  const delay = duration(1000 * Math.max(0, ended_at - sent_at));
  return `✓ ${say("acquitté en", "acknowledged in")} ${delay} ${answered_by}`;
}

const answeredCases = ({ answered, cases }) =>
  `${answered} / ${cases} ${say("dossiers acquittés", "cases acknowledged")}`;

function awaited(step) {
  if (step.cut && !step.cut.at) {
    return say("le hub va couper vos connexions…", "the hub is about to cut your connections…");
  }
  if (step.cut?.cases) {
    return `${answeredCases(step.cut)}…`;
  }
  if (step.type === "send") {
    return say("nous attendons votre message…", "waiting for your message…");
  }
  if (step.sent_at) {
    return say("nous attendons l'acquittement…", "waiting for the acknowledgement…");
  }
  return say("envoi…", "sending…");
}

const failure = ({ label, path, received_text }) =>
  html`✕ ${label} ${path ? html`<code>${path}: ${received_text}</code>` : ""}`;

function wayOn(run, step) {
  const hasRest = isLive() && step.values.some((value) => value.kind === "shown" && !value.mark);
  return html`<div class="row actions">
    ${alertLine(state.problem)}
    ${state.pendingActions ? html`<span class="quiet">${WORDS.pending}</span>` : ""}
    ${hasRest ? button(WORDS.rest, markRest, "main") : ""} ${nextButton(run, step)}
  </div>`;
}

function nextButton(run, step) {
  const next = shownIndex() + 1;
  if (next === run.steps.length) {
    return html`<a class="push next" href=${reportAddress("html")}>${WORDS.report}</a>`;
  }
  const look = step.verdict === "incomplet" ? "" : "main";
  return button(say("Suivant", "Next"), goToNext, `push next ${look}`);
}

function footer({ software, book, vhost, pack, people }) {
  const action = { action: "software" };
  const facts = [book.origin, vhost, pack, people.join(", ")].join(" · ");
  return html`<p class="row foot">
    <label>
      ${say("Logiciel et version", "Software and version")}
      <input
        maxlength="200"
        ?disabled=${!isLive()}
        .value=${unsavedText(action) ?? software}
        @input=${(event) => noteTyped({ ...action, text: event.target.value })}
        @change=${saveTyped}
      />
    </label>
    <span class="hint">${say("Cahier", "Book")} ${facts}</span>
    <a class="push" download href=${reportAddress("json")}>JSON</a>
    <a download href=${reportAddress("xml")}>JUnit</a>
  </p>`;
}
