// The frame of every page, also of the specifications: one row with the vendor's four places, or with the operator's.

import { html, nothing, render } from "../vendor/lit-html.js";
import { get, post } from "./api.js";
import { keepNames, short } from "./names.js";
import { loading } from "./parts.js";
import { language, otherLanguage, text } from "./texts.js";

export const SPECIFICATIONS = ["codes", "comparer", "protocole"];
export const OPERATOR_PLACES = { overview: "/exploitation", operations: "/exploitation/messages" };
const PLACE_OF_PAGE = { write: "exchanges", robot: "exchanges", check: "reference" };

export const of = (client, page = "") => `/c/${encodeURIComponent(client)}/${page}`;

const header = document.createElement("header");
export const main = Object.assign(document.createElement("main"), { className: "page" });
export const side = Object.assign(document.createElement("aside"), { className: "side" });
let place = "", hasHub = true, guest = null, client = null, login = {}, problem = "";

/**
 * Draws the frame of a page, and returns {guest, client, login}. `name` is the client in the address, with or without
 * its vhost; a page that names none stays with this tab's last. Exported specifications have no hub to ask.
 */
export async function openShell(page, name, isExported = false) {
  [place, hasHub] = [PLACE_OF_PAGE[page] ?? page, !isExported];
  document.documentElement.lang = language();
  document.body.replaceChildren(header, place === "reference" ? side : "", main);
  render(loading(), main);
  try {
    if (hasHub) [guest, login] = await Promise.all([get("/api/me", {}), get("/api/login", {})]);
    keepNames(guest?.names ?? {});
    const find = (wanted) => guest?.clients.find((each) => [each.name, each.id].includes(wanted));
    client = find(name) ?? find(sessionStorage.getItem("client")) ?? guest?.clients[0];
    if (client) sessionStorage.setItem("client", client.name);
    return { guest, login, client: name ? find(name) : client };
  } finally {
    draw();
  }
}

/** Shows who plays the client, as the server has it. */
export function showPlayer(player) {
  client.player = player;
  draw();
}

const link = (name, address, current) => html`<a href=${address} aria-current=${name === current ? "page" : nothing}>${text(name)}</a>`;

/** Returns the links between the pages of the reference. `address` gives that of a page of the specifications. */
export const referenceLinks = (current, address) => html`<nav aria-label=${text("reference")}>
    ${link("models", address(""), current)}${SPECIFICATIONS.map((page) => link(page, address(page), current))}
    ${hasHub ? link("check", "/verifier", current) : ""}</nav>`;

const editorPlaces = (own) => ({
  ...(own && { start: of(own.name, "demarrer"), exchanges: of(own.name) }),
  ...(own?.playable && { recette: `/recette/${encodeURIComponent(own.name)}/` }),
  reference: hasHub ? "/specs/" : "#/",
});

function draw() {
  const isOperating = guest?.is_operator && place in OPERATOR_PLACES, own = isOperating ? null : client;
  const leave = () => post("/api/leave").then(() => location.assign("/"), (error) => alert(error.message));
  const across = !isOperating ? link("operating", "/exploitation") : client ? link("editors", of(client.name)) : link("reference", "/specs/");
  const extras = html`${guest?.is_operator ? across : ""}
    <button class="plain" lang=${language() === "fr" ? "en" : "fr"} @click=${() => { otherLanguage(); location.reload(); }}>${text("other")}</button>
    ${guest ? html`<button class="plain" @click=${leave}>${text("logOut")}${login.name ? ` (${login.name})` : ""}</button>` : ""}`;
  header.className = isOperating ? "operator" : "";
  render(html`
    <a class="brand" href=${isOperating ? "/exploitation" : hasHub ? "/" : "#/"}>hubex${isOperating ? ` · ${text("operating")}` : ""}</a>
    <nav aria-label="hubex">${Object.entries(isOperating ? OPERATOR_PLACES : editorPlaces(own)).map((each) => link(...each, place))}</nav>
    ${own?.playable ? html`<p class="mode badge warn"><b>TEST</b> · ${text("invented")}</p>` : ""}
    ${guest ? menu(own, extras) : ""}
    <div class="extras ${guest ? "wide-only" : ""}">${extras}</div>`, header);
  // Also where a click has changed it and the server refused.
  for (const each of header.querySelectorAll("[name=player]")) each.checked = each.value === own.player;
}

function menu(own, extras) {
  const other = (each) => html`<a href=${(place !== "reference" && editorPlaces(each)[place]) || of(each.name)} aria-current=${each === own ? "true" : nothing}>
    ${short(each.id)} <span class="hint">${each.vhost}</span></a>`;
  const about = own && [own.vhost, own.playable && text(`by ${own.player}`)].filter(Boolean).join(" · ");
  return html`<details class="menu ${own ? "" : "narrow-only"}">
    <summary>${own ? html`<b>${short(own.id)}</b> <span class="hint wide-only">${about}</span>` : "Menu"}</summary>
    <div>
      ${own ? html`<nav aria-label=${text("client")}>${guest.clients.map(other)}</nav>` : ""}
      ${own?.playable ? players() : ""}
      <div class="extras narrow-only">${extras}</div>
    </div></details>`;
}

function players() {
  const choose = async ({ target }) => {
    try {
      [client.player, problem] = [(await post(`/api${of(client.name, "player")}`, target.value)).player, ""];
    } catch (error) {
      problem = error.message;
    }
    draw();
  };
  const option = (name) => html`<label class="choice"><input type="radio" name="player" value=${name} @change=${choose}>
    <span>${text(`by ${name}`)} <span class="hint">${text(`reads ${name}`)}</span></span></label>`;
  return html`<fieldset><legend>${text("thisClientIs")}</legend>${option("page")}${option("software")}
    ${problem ? html`<p class="bad" role="alert">${problem}</p>` : ""}</fieldset>`;
}

const closeMenu = () => header.querySelector(".menu")?.removeAttribute("open");
addEventListener("click", ({ target }) => target.closest(".menu") || closeMenu());
addEventListener("keydown", ({ key }) => key === "Escape" && closeMenu());
