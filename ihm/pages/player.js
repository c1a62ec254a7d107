// The switch in the head of a client's pages: who reads its inboxes, this page or its editor's software.

import { html, render } from "/vendor/lit-html.js";
import { post } from "./api.js";
import { text } from "./texts.js";

/** Draws the switch as the server has it. The head has a place for it only where the client may be played. */
export function showPlayer(client, player, problem = "") {
  const place = document.querySelector("header .player");
  if (!place) return;
  const choose = async ({ target }) => {
    try {
      showPlayer(client, (await post(`/api/c/${encodeURIComponent(client.name)}/player`, target.value)).player);
    } catch (error) {
      showPlayer(client, player, error.message);
    }
  };
  const option = (name) => html`<label><input type="radio" name="player" value=${name} @change=${choose}> ${text(`by ${name}`)}</label>`;
  render(html`<span class="quiet">${text("playedBy")}</span>${option("page")}${option("software")}${problem ? html`<span class="bad" role="alert">${problem}</span>` : ""}`, place);
  place.querySelector(`[value=${player}]`).checked = true; // also where a click has changed it and the server refused
}
