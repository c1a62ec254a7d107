// The frame of every page, also of the specifications: one row with the vendor's places, or
// with the operator's.

import { html, nothing, render } from "../vendor/lit-html.js";
import { get, post } from "./api.js";
import { keepNames, short } from "./names.js";
import { alertLine, loading, plainButton } from "./parts.js";
import { language, otherLanguage, text } from "./texts.js";

export const SPECIFICATIONS = ["codes", "comparer", "protocole"];
export const OPERATOR_PLACES = {
  overview: "/exploitation",
  operations: "/exploitation/messages",
  report: "/exploitation/rapport",
};
const PLACE_OF_PAGE = { write: "exchanges", robot: "exchanges", check: "reference" };

export const of = (client, page = "") => `/c/${encodeURIComponent(client)}/${page}`;

/** Splits an address's path into its decoded parts. A malformed part, such as "%ff", is kept. */
export const partsOf = (path) => path.split("/").slice(1).map(decoded);

function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

const header = document.createElement("header");
export const main = Object.assign(document.createElement("main"), { className: "page" });
export const side = Object.assign(document.createElement("aside"), { className: "side" });

let place = "";
let hasHub = true;
let guest = null;
let client = null;
let login = {};
let problem = "";

/**
 * Draws the frame of a page, and returns {guest, client, login}. `name` is the client in the
 * address, with or without its vhost; a page that names none stays with this tab's last. Exported
 * specifications have no hub to ask.
 */
export async function openShell(page, name, isExported = false) {
  place = PLACE_OF_PAGE[page] ?? page;
  hasHub = !isExported;
  document.documentElement.lang = language();
  document.body.replaceChildren(header, place === "reference" ? side : "", main);
  render(loading(), main);
  try {
    if (hasHub) {
      [guest, login] = await Promise.all([get("/api/me", {}), get("/api/login", {})]);
    }
    keepNames(guest?.names ?? {});
    const find = (wanted) => guest?.clients.find((each) => [each.name, each.id].includes(wanted));
    client = find(name) ?? find(sessionStorage.getItem("client")) ?? guest?.clients[0];
    if (client) {
      sessionStorage.setItem("client", client.name);
    }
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

async function choosePlayer({ target }) {
  try {
    const { player } = await post(`/api${of(client.name, "player")}`, target.value);
    client.player = player;
    problem = "";
  } catch (error) {
    problem = error.message;
  }
  draw();
}

async function logOut() {
  try {
    await post("/api/leave");
    location.assign("/");
  } catch (error) {
    alert(error.message);
  }
}

function switchLanguage() {
  otherLanguage();
  location.reload();
}

// ---- views ----

const link = (name, address, current) =>
  html`<a href=${address} aria-current=${name === current ? "page" : nothing}>${text(name)}</a>`;

/**
 * Returns the links between the pages of the reference. `address` gives that of a page of the
 * specifications.
 */
export const referenceLinks = (current, address) =>
  html`<nav aria-label=${text("reference")}>
    ${link("models", address(""), current)}
    ${SPECIFICATIONS.map((page) => link(page, address(page), current))}
    ${hasHub ? link("check", "/verifier", current) : ""}
  </nav>`;

const vendorPlaces = (own) => ({
  ...(own && {
    start: of(own.name, "demarrer"),
    exchanges: of(own.name),
    faults: of(own.name, "erreurs"),
  }),
  ...(own?.playable && { recette: `/recette/${encodeURIComponent(own.name)}/` }),
  reference: hasHub ? "/specs/" : "#/",
});

const isOperating = () => guest?.is_operator && place in OPERATOR_PLACES;

function draw() {
  const own = isOperating() ? null : client;
  header.className = isOperating() ? "operator" : "";
  render(headerRow(own), header);
  // Also where a click has changed it and the server refused.
  for (const each of header.querySelectorAll("[name=player]")) {
    each.checked = each.value === own.player;
  }
}

function headerRow(own) {
  const places = isOperating() ? OPERATOR_PLACES : vendorPlaces(own);
  return html`
    ${brand()}
    <nav aria-label="hubex">${Object.entries(places).map((each) => link(...each, place))}</nav>
    ${own?.playable ? html`<p class="mode badge warn"><b>TEST</b> · ${text("invented")}</p>` : ""}
    ${guest ? menu(own) : ""}
    <div class="extras ${guest ? "wide-only" : ""}">${extras()}</div>
  `;
}

function brand() {
  if (isOperating()) {
    return html`<a class="brand" href="/exploitation">hubex · ${text("operating")}</a>`;
  }
  return html`<a class="brand" href=${hasHub ? "/" : "#/"}>hubex</a>`;
}

function extras() {
  const person = login.name ? ` (${login.name})` : "";
  return html`
    ${guest?.is_operator ? linkAcross() : ""}
    <button class="plain" lang=${language() === "fr" ? "en" : "fr"} @click=${switchLanguage}>
      ${text("other")}
    </button>
    ${guest ? plainButton(text("logOut") + person, logOut) : ""}
  `;
}

/** Draws the link between the operator's pages and the vendor's. */
function linkAcross() {
  if (!isOperating()) {
    return link("operating", "/exploitation");
  }
  return client ? link("editors", of(client.name)) : link("reference", "/specs/");
}

const menu = (own) =>
  html`<details class="menu ${own ? "" : "narrow-only"}">
    <summary>${own ? menuTitle(own) : "Menu"}</summary>
    <div>
      ${own ? html`<nav aria-label=${text("client")}>${guest.clients.map(clientLink)}</nav>` : ""}
      ${own?.playable ? playerChoice() : ""}
      ${own ? html`<p class="folded">${link("faults", of(own.name, "erreurs"), place)}</p>` : ""}
      <div class="extras narrow-only">${extras()}</div>
    </div>
  </details>`;

function menuTitle({ id, vhost, playable, player }) {
  const about = playable ? `${vhost} · ${text(`by ${player}`)}` : vhost;
  return html`<b>${short(id)}</b> <span class="hint wide-only">${about}</span>`;
}

function clientLink(other) {
  const samePlace = place !== "reference" && vendorPlaces(other)[place];
  return html`<a
    href=${samePlace || of(other.name)}
    aria-current=${other === client ? "true" : nothing}
  >
    ${short(other.id)} <span class="hint">${other.vhost}</span>
  </a>`;
}

const playerChoice = () =>
  html`<fieldset>
    <legend>${text("thisClientIs")}</legend>
    ${playerOption("page")} ${playerOption("software")} ${alertLine(problem)}
  </fieldset>`;

const playerOption = (name) =>
  html`<label class="choice">
    <input type="radio" name="player" value=${name} @change=${choosePlayer} />
    <span>${text(`by ${name}`)} <span class="hint">${text(`reads ${name}`)}</span></span>
  </label>`;

const closeMenu = () => header.querySelector(".menu")?.removeAttribute("open");
addEventListener("click", ({ target }) => target.closest(".menu") || closeMenu());
addEventListener("keydown", ({ key }) => key === "Escape" && closeMenu());
