// The way to the first acknowledged message: what to do, and beside it what the hub has seen of the client's software.

import { html, nothing, render } from "/vendor/lit-html.js";
import { getFile, poll } from "./api.js";
import { short } from "./names.js";
import { command, copyButton, failed } from "./parts.js";
import { showPlayer } from "./shell.js";
import { say, text } from "./texts.js";

/** Each tick of web/sandbox/connection/sheet.py, and what to do while it is the next one. */
const TICKS = {
  connected: [
    say("Connexion de votre logiciel", "Connection of your software"),
    say("Lancez un client. S'il est refusé, voyez LISEZMOI.md dans le kit.", "Run a client. If it is refused, see LISEZMOI.md in the kit."),
  ],
  reads: [
    say("Lecture des trois files", "Reading of the three queues"),
    say("Lisez les messages, les acquittements et les rapports d'erreur, sur chaque vhost où vous recevez.",
      "Read messages, acknowledgements and error reports, on each vhost where you receive."),
  ],
  firstAccepted: [
    say("Premier message accepté", "First message accepted"),
    say("Envoyez un exemple. S'il est refusé, Échanges dit pourquoi.", "Send an example. If it is refused, Exchanges says why."),
  ],
  firstAnswered: [
    say("Acquittement du destinataire", "The recipient's acknowledgement"),
    say("Si cela dure, Échanges dit où est le message.", "If this lasts, Exchanges says where the message is."),
  ],
  firstAcknowledged: [
    say("Votre premier acquittement", "Your first acknowledgement"),
    say("Répondez à un message reçu par un RC-REF.", "Answer a received message with an RC-REF."),
  ],
};

function ticks(steps) {
  // A connection comes and goes, so the next step is the one after the last that is done.
  const next = steps[steps.findLastIndex((step) => step.done) + 1];
  return html`<ol class="checks stack" aria-live="polite">${steps.map((step) => html`
    <li class=${step.done ? "good" : step === next ? "" : "quiet"} aria-current=${step === next ? "step" : nothing}>
      <span class="tick">${step.done ? "✓" : ""}</span>${TICKS[step.name][0]}
      ${step === next ? html`<span class="badge delivered">${say("en attente", "waiting")}</span>` : ""}
      <p class="hint">${step.what} ${step === next ? TICKS[step.name][1] : ""}</p></li>`)}</ol>`;
}

export async function show(main, { client, of }) {
  let sheet = null, problem = "", chosen = "Python", kitProblem = "";

  async function downloadKit(event) {
    event.preventDefault();
    try {
      const href = URL.createObjectURL(await getFile(event.currentTarget.href));
      Object.assign(document.createElement("a"), { href, download: `${client.id}.zip` }).click();
      kitProblem = "";
    } catch (error) {
      kitProblem = `${text("kitFailed")} ${error.status ? error.message : text("noServer")}`;
    }
    draw();
  }

  const actions = () => html`<ol class="box steps">
    <li class="stack"><h2>${say("Téléchargez le kit", "Download the kit")}</h2>
      <p class="quiet">${say("Trois clients déjà réglés, et des messages d'exemple.", "Three clients, ready to run, and sample messages.")}
        ${client.playable ? say("Votre logiciel lira dès lors les files, à la place de cette page.", "From then on your software reads the queues, instead of this page.")
          : say("Ajoutez-y votre certificat : LISEZMOI.md dit comment.", "Add your certificate: LISEZMOI.md says how.")}</p>
      <a class="button ${sheet.steps.some((step) => step.done) ? "" : "main"}" href="/api${of(client.name, "kit")}" @click=${downloadKit}>${say("Télécharger le kit", "Download the kit")}</a>
      ${kitProblem ? html`<p class="note bad" role="alert">${kitProblem}</p>` : ""}</li>
    <li class="stack"><h2>${say("Lancez un client", "Run a client")}</h2>
      <p class="quiet">${say("Il envoie un exemple, lit vos files et acquitte.", "It sends an example, reads your queues and acknowledges.")}</p>
      ${client.playable ? "" : html`<p class="note warn">${say("Jamais pour un centre en service : il prendrait ses vrais messages.", "Never for a control room in service: it would take its real messages.")}</p>`}
      <div class="tabs">${Object.keys(sheet.commands).map((name) => html`
        <button aria-pressed=${name === chosen} @click=${() => { chosen = name; draw(); }}>${name}</button>`)}</div>
      ${command(`unzip ${client.id}.zip -d kit && cd kit\n${sheet.commands[chosen]}`)}</li></ol>`;

  const success = () => html`<div class="note good row" role="status">
    <h2>✓ ${say("Votre premier message est acquitté", "Your first message is acknowledged")}</h2>
    <a class="button main push" href=${of(client.name)}>${say("Voir les échanges", "See the exchanges")}</a></div>`;

  const byHand = () => html`<section class="box stack"><h2>${say("Pas de logiciel sous la main ?", "No software at hand?")}</h2>
    <p class="quiet">${say("Envoyez un dossier depuis cette page.", "Send a case from this page.")}</p>
    <a class="button" href=${of(client.name, "ecrire")}>${text("write")}</a></section>`;

  function draw() {
    if (!sheet) return render(failed(problem), main);
    render(html`<div class="stack">
        <h1>${say("Raccorder", "Connect")} ${short(client.id)}</h1>
        <p class="quiet">${say("Deux étapes suffisent pour faire acquitter un premier message. Cette page suit votre progression.", "Two steps lead to a first acknowledged message. This page follows your progress.")}</p>
        ${problem ? html`<p class="note bad" role="alert">${problem}</p>` : ""}
        ${sheet.steps.some((step) => step.name === "firstAnswered" && step.done) ? success() : ""}
        <div class="columns">${actions()}
          <div class="stack"><section class="box stack"><h2>${say("Ce que le hub voit", "What the hub sees")}</h2>${ticks(sheet.steps)}</section>
            ${client.playable ? byHand() : ""}</div></div>
        <details class="box stack"><summary>${say("Pour votre propre logiciel : adresse, files et clés", "For your own software: address, queues and keys")}</summary>
          <dl class="facts">${sheet.facts.map(([name, words]) => html`<dt>${text(name)}</dt><dd><code>${words}</code> ${copyButton(words)}</dd>`)}</dl></details>
      </div>`, main);
  }

  await poll(`/api${of(client.name, "facts")}`, (...now) => {
    [sheet, problem] = now;
    if (!problem) showPlayer(sheet.player);
    draw();
  });
}
