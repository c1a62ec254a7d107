// The way to the first acknowledged message: what to do, and beside it what the hub has seen of the
// client's software.

import { html, nothing, render } from "/vendor/lit-html.js";
import { getFile, poll } from "./api.js";
import { drawWith, update } from "./drawing.js";
import { short } from "./names.js";
import { alertLine, command, copyButton, failed } from "./parts.js";
import { of, showPlayer } from "./shell.js";
import { addTexts, say, text } from "./texts.js";

addTexts({
  kitFailed: ["Le kit n'a pas pu être téléchargé.", "The kit could not be downloaded."],
  noServer: ["Le serveur ne répond pas.", "The server does not answer."],
  address: ["Adresse (AMQP, TLS)", "Address (AMQP, TLS)"],
  vhost: ["vhost", "vhost"],
  user: ["Utilisateur, CN du certificat", "User, CN of the certificate"],
  exchange: ["Publier sur l'échange", "Publish to the exchange"],
  key_message: ["Clé des messages", "Key of messages"],
  key_ack: ["Clé des acquittements", "Key of acknowledgements"],
  key_info: ["Clé des erreurs", "Key of errors"],
  queue_message: ["File des messages", "Queue of messages"],
  queue_ack: ["File des acquittements", "Queue of acknowledgements"],
  queue_info: ["File des rapports d'erreur", "Queue of error reports"],
  content_type: ["content_type", "content_type"],
  distribution_id: ["distributionID commence par", "distributionID begins with"],
  otherVhost: ["Autre vhost à lire", "Other vhost to read"],
  firstRecipient: ["Premier destinataire : le robot", "First recipient: the robot"],
  largest: ["Taille maximale, octets", "Largest body, bytes"],
});

/** Each tick of web/sandbox/connection/sheet.py, and what to do while it is the next one. */
const TICKS = {
  connected: [
    say("Connexion de votre logiciel", "Connection of your software"),
    say(
      "Lancez un client. S'il est refusé, voyez LISEZMOI.md dans le kit.",
      "Run a client. If it is refused, see LISEZMOI.md in the kit.",
    ),
  ],
  reads: [
    say("Lecture des trois files", "Reading of the three queues"),
    say(
      "Lisez les messages, les acquittements et les rapports d'erreur, sur chaque vhost où " +
        "vous recevez.",
      "Read messages, acknowledgements and error reports, on each vhost where you receive.",
    ),
  ],
  firstAccepted: [
    say("Premier message accepté", "First message accepted"),
    say(
      "Envoyez un exemple. S'il est refusé, Échanges dit pourquoi.",
      "Send an example. If it is refused, Exchanges says why.",
    ),
  ],
  firstAnswered: [
    say("Acquittement du destinataire", "The recipient's acknowledgement"),
    say(
      "Si cela dure, Échanges dit où est le message.",
      "If this lasts, Exchanges says where the message is.",
    ),
  ],
  firstAcknowledged: [
    say("Votre premier acquittement", "Your first acknowledgement"),
    say("Répondez à un message reçu par un RC-REF.", "Answer a received message with an RC-REF."),
  ],
};

const WORDS = {
  introduction: say(
    "Deux étapes suffisent pour faire acquitter un premier message. Cette page suit votre " +
      "progression.",
    "Two steps lead to a first acknowledged message. This page follows your progress.",
  ),
  kit: say(
    "Trois clients déjà réglés, et des messages d'exemple.",
    "Three clients, ready to run, and sample messages.",
  ),
  handOver: say(
    "Votre logiciel lira dès lors les files, à la place de cette page.",
    "From then on your software reads the queues, instead of this page.",
  ),
  addCertificate: say(
    "Ajoutez-y votre certificat : LISEZMOI.md dit comment.",
    "Add your certificate: LISEZMOI.md says how.",
  ),
  client: say(
    "Il envoie un exemple, lit vos files et acquitte.",
    "It sends an example, reads your queues and acknowledges.",
  ),
  notInService: say(
    "Jamais pour un centre en service : il prendrait ses vrais messages.",
    "Never for a control room in service: it would take its real messages.",
  ),
  facts: say(
    "Pour votre propre logiciel : adresse, files et clés",
    "For your own software: address, queues and keys",
  ),
  success: say("Votre premier message est acquitté", "Your first message is acknowledged"),
  automaticAck: say("À corriger : acquittement automatique", "To fix: automatic acknowledgement"),
  untilMended: say(
    "Cet avis reste jusqu'à ce que chacune de ces files soit lue correctement.",
    "This notice stays until each of these queues is read properly.",
  ),
  byHand: say("Envoyez un dossier depuis cette page.", "Send a case from this page."),
};

const state = { client: null, sheet: null, program: "Python", problem: "", kitProblem: "" };

export async function show(main, { client }) {
  state.client = client;
  drawWith(() => render(state.sheet ? page(state) : failed(state.problem), main));
  await poll(`/api${of(client.name, "facts")}`, takeSheet);
}

// ---- requests ----

function takeSheet(sheet, problem) {
  if (!problem) {
    showPlayer(sheet.player);
  }
  update(state, { sheet, problem });
}

async function downloadKit(event) {
  event.preventDefault();
  try {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(await getFile(event.currentTarget.href));
    link.download = `${state.client.id}.zip`;
    link.click();
    update(state, { kitProblem: "" });
  } catch (error) {
    const why = error.status ? error.message : text("noServer");
    update(state, { kitProblem: `${text("kitFailed")} ${why}` });
  }
}

// ---- views ----

function page({ client, sheet, problem }) {
  const isAnswered = sheet.steps.some((step) => step.name === "firstAnswered" && step.done);
  return html`<div class="stack">
    <h1>${say("Raccorder", "Connect")} ${short(client.id)}</h1>
    <p class="quiet">${WORDS.introduction}</p>
    ${alertLine(problem, "note bad")} ${automaticAck(sheet.automatic_ack)}
    ${isAnswered ? success(client) : ""}
    <div class="columns">
      <ol class="box steps">
        ${kitStep(state)} ${runStep(state)}
      </ol>
      <div class="stack">${checklist(sheet.steps)} ${client.playable ? byHand(client) : ""}</div>
    </div>
    <details class="box stack">
      <summary>${WORDS.facts}</summary>
      <dl class="facts">${sheet.facts.map(fact)}</dl>
    </details>
  </div>`;
}

function kitStep({ client, sheet, kitProblem }) {
  const look = sheet.steps.some((step) => step.done) ? "" : "main";
  return html`<li class="stack">
    <h2>${say("Téléchargez le kit", "Download the kit")}</h2>
    <p class="quiet">${WORDS.kit} ${client.playable ? WORDS.handOver : WORDS.addCertificate}</p>
    <a class="button ${look}" href="/api${of(client.name, "kit")}" @click=${downloadKit}>
      ${say("Télécharger le kit", "Download the kit")}
    </a>
    ${alertLine(kitProblem, "note bad")}
  </li>`;
}

const runStep = ({ client, sheet, program }) =>
  html`<li class="stack">
    <h2>${say("Lancez un client", "Run a client")}</h2>
    <p class="quiet">${WORDS.client}</p>
    ${client.playable ? "" : html`<p class="note warn">${WORDS.notInService}</p>`}
    <div class="tabs">${Object.keys(sheet.commands).map(programTab)}</div>
    ${command(`unzip ${client.id}.zip -d kit && cd kit\n${sheet.commands[program]}`)}
  </li>`;

const programTab = (program) =>
  html`<button aria-pressed=${program === state.program} @click=${() => update(state, { program })}>
    ${program}
  </button>`;

function checklist(steps) {
  // A connection comes and goes, so the next step is the one after the last that is done.
  const next = steps[steps.findLastIndex((step) => step.done) + 1];
  return html`<section class="box stack">
    <h2>${say("Ce que le hub voit", "What the hub sees")}</h2>
    <ol class="checks stack" aria-live="polite">
      ${steps.map((step) => tick(step, step === next))}
    </ol>
  </section>`;
}

function tick({ name, done, what }, isNext) {
  const [title, advice] = TICKS[name];
  const colour = done ? "good" : "quiet";
  return html`<li class=${isNext ? "" : colour} aria-current=${isNext ? "step" : nothing}>
    <span class="tick">${done ? "✓" : ""}</span>${title}
    ${isNext ? html`<span class="badge delivered">${say("en attente", "waiting")}</span>` : ""}
    <p class="hint">${what} ${isNext ? advice : ""}</p>
  </li>`;
}

/** `texts` is the server's account of the fault in French and English, or null. */
const automaticAck = (texts) =>
  texts
    ? html`<div class="note bad fault" role="alert">
        <h2>✕ ${WORDS.automaticAck}</h2>
        <p>${say(...texts)}</p>
        <p>${WORDS.untilMended}</p>
      </div>`
    : "";

const success = (client) =>
  html`<div class="note good row" role="status">
    <h2>✓ ${WORDS.success}</h2>
    <a class="button main push" href=${of(client.name)}>
      ${say("Voir les échanges", "See the exchanges")}
    </a>
  </div>`;

const byHand = (client) =>
  html`<section class="box stack">
    <h2>${say("Pas de logiciel sous la main ?", "No software at hand?")}</h2>
    <p class="quiet">${WORDS.byHand}</p>
    <a class="button" href=${of(client.name, "ecrire")}>${text("write")}</a>
  </section>`;

const fact = ([name, words]) => html`
  <dt>${text(name)}</dt>
  <dd><code>${words}</code> ${copyButton(words)}</dd>
`;
