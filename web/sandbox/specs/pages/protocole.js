// How a client talks with the hub: docs/protocol.md or its translation, with this hub's limits and
// the names of the client that one types.

import { html, nothing, render } from "./vendor/lit-html.js";
import { load } from "./data.js";
import { number } from "./pages/names.js";
import { options } from "./pages/parts.js";
import { main } from "./pages/shell.js";
import { broken, label, say } from "./words.js";

const KINDS = ["message", "ack", "info"];
const PROGRAMS = ["client.py", "client.js", "Client.java"];

const state = {
  pack: "",
  errorCode: "", // the one that the address names: #/protocole/300
  api: null, // the pack's AsyncAPI document
  protocol: null,
  sources: {}, // of the programs, by name
  client: "fr.health.hub.samu050",
  naming: "in-out",
  program: PROGRAMS[0],
};

export async function show(_main, { pack, rest }) {
  const api = await load(`data/${pack.name}/asyncapi.json`);
  const protocol = await load("data/protocol.json");
  const loadSource = async (name) => [name, await load(`clients/${name}`, "text")];
  const sources = Object.fromEntries(await Promise.all(PROGRAMS.map(loadSource)));
  Object.assign(state, { pack: pack.name, api, protocol, sources, errorCode: rest[0] });
  main.className = "page stack protocol";
  render(page(state), main);
  main.querySelector("tr[aria-current]")?.scrollIntoView({ block: "center" });
}

/** Returns the handler of the control for a field of the state. */
const setter = (field) => (event) => {
  state[field] = event.target.value.trim();
  render(page(state), main);
};

const servers = () => Object.values(state.api.servers);
const vhostOf = (server) => server.pathname.slice(1);

/** Returns the client's routing key ("out") or queue ("in") for a kind of message. */
function nameOf(kind, direction) {
  const channel = state.api.channels[`${kind}-${direction}`];
  const address = state.naming === "flat" ? channel["x-flat-address"] : channel.address;
  return address.replace("{client}", state.client);
}

function programText({ api, client, sources, program }) {
  const [server] = servers();
  const [host, port = "5671"] = server.host.split(/:(?=\d+$)/);
  const vhost = vhostOf(server);
  const facts = {
    HOST: host,
    PORT: port,
    VHOST: vhost,
    VHOSTS: vhost,
    VHOSTS_WITH_STEP: api.components.schemas["RC-REF"].properties.step ? vhost : "",
    CLIENT: client,
    SAMPLE: "exemples/RC-EDA.json",
    MAX_BYTES: api["x-max-message-bytes"],
  };
  for (const kind of KINDS) {
    facts[`KEY_${kind.toUpperCase()}`] = nameOf(kind, "out");
    facts[`QUEUE_${kind.toUpperCase()}`] = nameOf(kind, "in");
  }
  return sources[program].replace(/@([A-Z_]+)@/g, (_, name) => facts[name]);
}

async function copyProgram({ target }) {
  await navigator.clipboard.writeText(programText(state));
  target.textContent = say("copied");
}

// ---- views ----

function page({ pack, api, protocol }) {
  const [[title, summary], ...rules] = label(protocol);
  return html`
    <h1>${say("protocole")} ${pack}</h1>
    <div class="box stack">${clientChoice(state)} ${nameTable()} ${serverLines()}</div>
    <section class="stack">
      <h2>${title}</h2>
      <div class="rules" .innerHTML=${summary}></div>
    </section>
    <div>${rules.map(foldedRule)}</div>
    ${errorCodes(api["x-error-codes"])} ${servers().length ? programBox() : ""}
    <p><a download href="data/${pack}/asyncapi.json">AsyncAPI (JSON)</a></p>
  `;
}

const clientChoice = ({ client, naming }) =>
  html`<div class="row">
    <label>${say("client")} <input .value=${client} @input=${setter("client")} /></label>
    <label>
      ${say("naming")}
      <select @change=${setter("naming")}>
        ${options(["in-out", "flat"], naming)}
      </select>
    </label>
  </div>`;

const table = (columns, rows) =>
  html`<div class="scroll">
    <table>
      <thead>
        <tr>
          ${columns.map((name) => html`<th>${say(name)}</th>`)}
        </tr>
      </thead>
      <tbody>
        ${rows}
      </tbody>
    </table>
  </div>`;

const nameTable = () => table(["names", "publishKey", "queue"], KINDS.map(nameRow));

const nameRow = (kind) =>
  html`<tr>
    <td>${say(kind)}</td>
    <td><code>${broken(nameOf(kind, "out"))}</code></td>
    <td><code>${broken(nameOf(kind, "in"))}</code></td>
  </tr>`;

function serverLines() {
  const [server] = servers();
  const vhosts = servers().map((each) => html`${say("vhost")} <code>${vhostOf(each)}</code> `);
  return html`
    <p>${server ? vhosts : say("unused")}</p>
    <p>${server ? html`<code>${server.host}</code> · ` : ""}${limits(state.api)}</p>
  `;
}

function limits(api) {
  const bytes = number(api["x-max-message-bytes"]);
  const hours = number(api["x-inbox-ttl-seconds"] / 3600, 3);
  return label({
    fr: `Sur ce hub, un message a ${bytes} octets au plus, et attend ${hours} h au plus.`,
    en: `On this hub a message has at most ${bytes} bytes, and waits for at most ${hours} h.`,
  });
}

const foldedRule = ([title, text]) =>
  html`<details>
    <summary>${title}</summary>
    <div class="rules" .innerHTML=${text}></div>
  </details>`;

const errorCodes = (codes) =>
  html`<section class="stack error-codes">
    <h2>${say("errorCodes")}</h2>
    ${table(["code", "cause", "remedy"], codes.map(errorRow))}
  </section>`;

const errorRow = ({ code, name, cause, remedy }) =>
  html`<tr aria-current=${String(code) === state.errorCode ? "true" : nothing}>
    <td>${code}<br /><code>${name}</code></td>
    <td>${label(cause)}</td>
    <td>${label(remedy)}</td>
  </tr>`;

const programBox = () =>
  html`<section class="stack">
    <h2>${say("programs")}</h2>
    <div class="row">
      <select aria-label=${say("programs")} @change=${setter("program")}>
        ${options(PROGRAMS, state.program)}
      </select>
      <button @click=${copyProgram}>${say("copy")}</button>
    </div>
    <pre class="box program" tabindex="0">${programText(state)}</pre>
  </section>`;
