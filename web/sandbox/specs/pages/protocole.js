// How a client talks with the hub: docs/protocol.md or its translation, with this hub's limits and the names of the client that one types.

import { html, render } from "./vendor/lit-html.js";
import { load } from "./data.js";
import { broken, label, say } from "./words.js";

const KINDS = ["message", "ack", "info"], PROGRAMS = ["client.py", "client.js", "Client.java"];
const typed = { client: "fr.health.hub.samu050", naming: "in-out", program: PROGRAMS[0] };

export async function show(main, here) {
  const api = await load(`data/${here.pack.name}/asyncapi.json`);
  const protocol = await load("data/protocol.json");
  const server = Object.values(api.servers)[0], vhost = server?.pathname.slice(1);
  const sources = Object.fromEntries(await Promise.all(PROGRAMS.map(async (name) => [name, await load(`clients/${name}`, "text")])));
  const named = (channel) => (typed.naming === "flat" ? channel["x-flat-address"] : channel.address).replace("{client}", typed.client);
  const names = (kind) => [named(api.channels[`${kind}-out`]), named(api.channels[`${kind}-in`])];

  function program() {
    const [host, port] = server.host.split(/:(?=\d+$)/), facts = { HOST: host, PORT: port ?? "5671", VHOST: vhost, CLIENT: typed.client, SAMPLE: "exemples/RC-EDA.json" };
    facts.MAX_BYTES = api["x-max-message-bytes"];
    facts.VHOSTS = vhost;
    facts.VHOSTS_WITH_STEP = api.components.schemas["RC-REF"].properties.step ? vhost : "";
    for (const kind of KINDS) [facts[`KEY_${kind.toUpperCase()}`], facts[`QUEUE_${kind.toUpperCase()}`]] = names(kind);
    return sources[typed.program].replace(/@([A-Z_]+)@/g, (_, name) => facts[name]);
  }
  const bytes = api["x-max-message-bytes"], hours = api["x-inbox-ttl-seconds"] / 3600;
  const limits = {
    fr: `Sur ce hub, un message a ${bytes.toLocaleString("fr")} octets au plus, et attend ${hours.toLocaleString("fr")} h au plus.`,
    en: `On this hub a message has at most ${bytes.toLocaleString("en")} bytes, and waits for at most ${hours.toLocaleString("en")} h.`,
  };
  const section = ([title, text]) => html`<section class="stack"><h2>${title}</h2><div class="rules" .innerHTML=${text}></div></section>`;
  const folded = ([title, text]) => html`<details><summary>${title}</summary><div class="rules" .innerHTML=${text}></div></details>`;

  function draw() {
    const [summary, ...rules] = label(protocol);
    main.className = "page stack protocol";
    render(html`
      <h1>${say("protocole")} ${here.pack.name}</h1>
      <div class="box stack">
        <div class="row">
          <label>${say("client")} <input .value=${typed.client} @input=${(event) => { typed.client = event.target.value.trim(); draw(); }}></label>
          <label>${say("naming")} <select @change=${(event) => { typed.naming = event.target.value; draw(); }}>${["in-out", "flat"].map((each) => html`<option ?selected=${each === typed.naming}>${each}</option>`)}</select></label>
        </div>
        <div class="scroll"><table><thead><tr><th>${say("names")}</th><th>${say("publishKey")}</th><th>${say("queue")}</th></tr></thead>
          <tbody>${KINDS.map((kind) => html`<tr><td>${say(kind)}</td>${names(kind).map((name) => html`<td><code>${broken(name)}</code></td>`)}</tr>`)}</tbody></table></div>
        <p>${server ? Object.values(api.servers).map((each) => html`${say("vhost")} <code>${each.pathname.slice(1)}</code> `) : say("unused")}</p>
        <p>${server ? html`<code>${server.host}</code> · ` : ""}${label(limits)}</p>
      </div>
      ${section(summary)}
      <div>${rules.map(folded)}</div>
      <section class="stack"><h2>${say("errorCodes")}</h2>
        <div class="scroll"><table><thead><tr><th>${say("code")}</th><th>${say("cause")}</th><th>${say("remedy")}</th></tr></thead>
          <tbody>${api["x-error-codes"].map((each) => html`<tr><td>${each.code}<br><code>${each.name}</code></td><td>${label(each.cause)}</td><td>${label(each.remedy)}</td></tr>`)}</tbody></table></div></section>
      ${server ? html`<section class="stack"><h2>${say("programs")}</h2>
        <div class="row">
          <select aria-label=${say("programs")} @change=${(event) => { typed.program = event.target.value; draw(); }}>${PROGRAMS.map((name) => html`<option ?selected=${name === typed.program}>${name}</option>`)}</select>
          <button @click=${async (event) => { const { target } = event; await navigator.clipboard.writeText(program()); target.textContent = say("copied"); }}>${say("copy")}</button>
        </div>
        <pre class="box program" tabindex="0">${program()}</pre></section>` : ""}
      <p><a download href="data/${here.pack.name}/asyncapi.json">AsyncAPI (JSON)</a></p>`, main);
  }
  draw();
}
