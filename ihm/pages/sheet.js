// The first visit: what this client has shown to work, and what its editor needs to connect it.

import { html, render } from "/vendor/lit-html.js";
import { get } from "./api.js";
import { short } from "./names.js";
import { showPlayer } from "./player.js";
import { text } from "./texts.js";

const EVERY_MS = 3000;

export async function show(main, page) {
  return showSheet(main, { ...page, address: `/api/c/${encodeURIComponent(page.client.name)}` });
}

/** Asks again while it is shown: the checklist turns green by evidence. */
export async function showSheet(place, { client, address, of }) {
  const copy = (words) => () => navigator.clipboard.writeText(words);
  while (true) {
    const { steps, facts, player } = await get(`${address}/facts`);
    showPlayer(client, player);
    render(html`<div class="stack">
        <h1>${text("steps")} : ${short(client.id)}</h1>
        <ul class="checks">${steps.map((step) => html`<li class=${step.done ? "good" : "quiet"}><span aria-hidden="true">${step.done ? "✓" : "○"}</span><span>${text(step.name)} ${step.what}</span></li>`)}</ul>
        <p><a href="${address}/kit">${text("kit")}</a>${client.playable ? html`<br><span class="quiet">${text("kitPlays")}</span>` : ""}</p>
        ${client.playable ? html`<p><a href=${of(client.name, "ecrire")}>${text("newOnes")}</a></p>` : ""}
        <h2>${text("facts")}</h2>
        <dl class="facts">${facts.map(([name, words]) => html`<dt>${text(name)}</dt><dd><span class="code">${words}</span> <button class="plain" @click=${copy(words)}>${text("copy")}</button></dd>`)}</dl>
        <p class="quiet">${text("kept")}</p>
      </div>`, place);
    const drawn = place.firstElementChild;
    await new Promise((resolve) => setTimeout(resolve, EVERY_MS));
    if (!drawn?.isConnected) return;
  }
}
