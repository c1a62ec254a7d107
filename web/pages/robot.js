// The robot partner: how it treats this client, and the stories that it sends on a click.

import { html, render } from "/vendor/lit-html.js";
import { get, post } from "./api.js";
import { connectionTrouble } from "./connection_trouble.js";
import { drawWith, redraw, update } from "./drawing.js";
import { command, empty } from "./parts.js";
import { of } from "./shell.js";
import { say, text, told } from "./texts.js";

const BEHAVIOURS = {
  answers: [
    ["Il répond", "It answers"],
    [
      "Il acquitte, accepte vos demandes, puis envoie ses véhicules et leurs statuts.",
      "It acknowledges, accepts your requests, then sends its vehicles and their statuses.",
    ],
  ],
  refuses: [
    ["Il refuse", "It refuses"],
    [
      "Son acquittement dit « refusé ». Votre opérateur le voit-il ?",
      "Its acknowledgement says “refused”. Does your dispatcher see it?",
    ],
  ],
  silent: [
    ["Il se tait", "It stays silent"],
    [
      "Il lit et n'acquitte rien. Pour un dossier, le hub vous avertit à l'échéance.",
      "It reads and acknowledges nothing. For a case, the hub tells you when the time is over.",
    ],
  ],
  twice: [
    ["Il envoie tout deux fois", "It sends everything twice"],
    [
      "Le même distributionID, la seconde fois marqué doublon possible.",
      "The same distributionID, marked as a possible duplicate the second time.",
    ],
  ],
};

const WORDS = {
  none: say("Pas de robot sur ce vhost", "No robot on this vhost"),
  noneAdvice: say(
    "L'équipe du hub peut en nommer un dans ihm.robots.",
    "The hub's team can name one in ihm.robots.",
  ),
  writeToIt: say(
    "Écrivez-lui comme à un autre centre :",
    "Write to it as to another control room:",
  ),
  away: say("Le robot n'est pas connecté :", "The robot is not connected:"),
  noAnswer: say("Le serveur ne répond pas. Réessayez.", "The server does not answer. Try again."),
  token: say(
    "TOKEN est ce qui suit # dans votre invitation.",
    "TOKEN is what follows # in your invitation.",
  ),
};

const PATIENCE_MS = 5000; // for a choice, which the server only has to note

const state = {
  client: null,
  robots: [],
  behaviour: "",
  storyGroups: [],
  from: "", // the id of the robot that sends
  isSending: false,
  sent: null,
  problem: "",
};

export async function show(main, { client }) {
  state.client = client;
  drawWith(() => draw(main));
  const [{ robots, behaviour }, storyGroups] = await Promise.all([get(api()), get("/api/stories")]);
  const named = robots.find(({ id }) => id === new URLSearchParams(location.search).get("from"));
  update(state, { robots, behaviour, storyGroups, from: (named ?? robots[0])?.id });
  // Another tab or a script may have changed the behaviour, and a restart resets it.
  addEventListener("focus", refresh);
  addEventListener("pageshow", refresh);
}

function draw(main) {
  render(page(state), main);
  // A click has already moved the mark, also if the server did not take the choice.
  for (const each of main.querySelectorAll("[name=behaviour]")) {
    each.checked = each.value === state.behaviour;
  }
}

// ---- requests ----

const api = () => `/api${of(state.client.name, "robot")}`;

async function attempt(request) {
  state.problem = "";
  try {
    await request;
  } catch (error) {
    state.problem = error.status === 0 ? WORDS.noAnswer : error.message;
  }
  redraw();
}

let lastChoice = 0;

async function refresh() {
  const choice = lastChoice;
  const found = await get(api(), {}).catch(() => null);
  if (found && choice === lastChoice) {
    update(state, found);
  }
}

async function setBehaviour(behaviour) {
  const choice = ++lastChoice;
  const signal = AbortSignal.timeout(PATIENCE_MS);
  const found = await post(api(), JSON.stringify({ behaviour }), { signal });
  if (choice === lastChoice) {
    Object.assign(state, found);
  }
}

/** Keeps the robot in the address, so that it is still chosen after Back or a reload. */
function chooseRobot(from) {
  history.replaceState(null, "", `?${new URLSearchParams({ from })}`);
  update(state, { from });
}

/** Sends a story. The server knows which case it continues. */
async function sendStory(story, continues) {
  update(state, { isSending: true, sent: null, problem: "" });
  try {
    const order = { story: story.name, from: state.from, continues };
    const sent = await post(`${api()}/send`, JSON.stringify(order));
    state.sent = { id: sent.id, story };
  } finally {
    state.isSending = false;
  }
}

// ---- views ----

function page({ client, robots, from, storyGroups }) {
  const robot = robots.find((each) => each.id === from);
  const back = html`<a href=${of(client.name)}>← ${text("exchanges")}</a>`;
  if (!robot) {
    return empty(WORDS.none, WORDS.noneAdvice, back);
  }
  return html`<div class="stack robot">
    ${back}
    <h1>${say("Un partenaire qui répond", "A partner that answers")}</h1>
    <p class="quiet">${WORDS.writeToIt} ${robots.map(robotName)}</p>
    ${robot.trouble ? html`<p class="note warn">${WORDS.away} ${connectionTrouble(robot.trouble)}</p>` : ""}
    <fieldset class="box cards">
      <legend>${say("Quand vous lui écrivez", "When you write to it")}</legend>
      ${Object.entries(BEHAVIOURS).map(behaviourOption)}
    </fieldset>
    <div class="row">
      <h2>${say("Faites-vous envoyer un message", "One click, and it sends you")}</h2>
      ${robots.length > 1 ? robotChoice(robots) : ""}
    </div>
    ${storyGroups.map((group) => storyGroup(group, robot))} ${scriptHelp(robot)}
    <div class="outcome" role="status">${outcome(state)}</div>
  </div>`;
}

const robotName = ({ id, is_health }, index) =>
  html`${index ? " · " : ""}<code>${id}</code> (${is_health ? "SAMU" : "SDIS"})`;

const behaviourOption = ([name, [title, what]]) =>
  html`<label class="choice">
    <input
      type="radio"
      name="behaviour"
      value=${name}
      @change=${() => attempt(setBehaviour(name))}
    />
    <span>${say(...title)} <span class="hint">${say(...what)}</span></span>
  </label>`;

const robotChoice = (robots) =>
  html`<select
    aria-label=${say("Quel robot", "Which robot")}
    @change=${(event) => chooseRobot(event.target.value)}
  >
    ${robots.map(({ id }) => html`<option value=${id} ?selected=${id === state.from}>${id}</option>`)}
  </select>`;

function storyGroup(group, robot) {
  const stories = group.stories.filter((story) => robot.stories.includes(story.name));
  if (!stories.length) {
    return "";
  }
  return html`<section>
    <h3>${told(group.title)}</h3>
    <div class="cards">${stories.map(storyCard)}</div>
  </section>`;
}

/** Draws a story's button. The first story of a group begins a case, and the others continue it. */
function storyCard(story, index) {
  function send(event) {
    const isDoubleClick = event.detail > 1;
    if (!state.isSending && !isDoubleClick) {
      attempt(sendStory(story, index > 0));
    }
  }
  return html`<button aria-disabled=${state.isSending} @click=${send}>
    <b>${told(story.title)}</b> <span class="hint">${story.model} · ${told(story.what)}</span>
  </button>`;
}

function scriptHelp(robot) {
  const address = `${location.origin}/api/c/${encodeURIComponent(state.client.name).replace("%40", "@")}/robot`;
  const curl = (body, url) => command(`curl -H "Authorization: Bearer $TOKEN" -d '${body}' ${url}`);
  return html`<details class="box stack">
    <summary>${say("Depuis un script", "From a script")}</summary>
    <p>${WORDS.token}</p>
    ${curl(`{"story": "${robot.stories[0]}"}`, `${address}/send`)}
    ${curl('{"behaviour": "silent"}', address)}
  </details>`;
}

function outcome({ client, problem, sent, isSending }) {
  if (isSending) {
    return html`<p class="note">${say("Envoi…", "Sending…")}</p>`;
  }
  if (problem) {
    return html`<p class="note bad">${problem}</p>`;
  }
  if (!sent) {
    return "";
  }
  return html`<p class="note good">
    ✓ ${say("Envoyé :", "Sent:")}
    <a href=${of(client.name, `m/${encodeURIComponent(sent.id)}`)}>${told(sent.story.title)}</a>
  </p>`;
}
