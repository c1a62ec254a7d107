// The frame of every page: its head, whose page it is, and the module that draws the rest.

import { html, nothing, render } from "/vendor/lit-html.js";
import { get, post } from "./api.js";
import { askLogin, loginButton, logoutButton } from "./login.js";
import { short } from "./names.js";
import { showPlayer } from "./player.js";
import { language, otherLanguage, text } from "./texts.js";

const PAGES = {
  "": "exchanges", ecrire: "write", robot: "robot", fiche: "sheet", verifier: "check", carte: "map", exploitation: "overview",
};

/** What the address says: /c/CLIENT@VHOST/ecrire → {client, page}; `rest` follows the page. */
function place() {
  const [first, second, third, ...rest] = location.pathname.split("/").slice(1).map(decodeURIComponent);
  if (first === "recette") return { page: first, client: second, rest: [third] };
  if (first !== "c") return { page: PAGES[first], client: null, rest: [] };
  return { page: third === "m" ? "exchanges" : PAGES[third ?? ""], client: second, rest: third === "m" ? rest : [] };
}

const here = place();
const of = (client, page = "") => `/c/${encodeURIComponent(client)}/${page}`;
const bookOf = (client) => `/recette/${encodeURIComponent(client)}/`;

function head(guest, client) {
  const link = (page, address, name) => html`<a href=${address} aria-current=${here.page === page ? "page" : nothing}>${text(name)}</a>`;
  const chosen = guest?.clients.find((each) => each.name === client);
  // Operators, and guests of a real client, see the states of real messages.
  const isTest = chosen?.playable || here.page === "check";
  return html`
    ${isTest ? html`<p class="mode"><b>${text("test")}</b> · ${text("invented")}</p>` : ""}
    <a class="brand" href="/">hubex</a>
    <nav aria-label="hubex">
      ${client ? [link("exchanges", of(client), "exchanges"), chosen?.playable ? [link("write", of(client, "ecrire"), "write"), link("robot", of(client, "robot"), "robot"), link("recette", bookOf(client), "recette")] : "", link("sheet", of(client, "fiche"), "sheet")] : ""}
      ${link("check", "/verifier", "check")}
      ${link("specs", "/specs/", "specs")}
      ${guest ? link("map", "/carte", "map") : ""}
      ${guest?.is_operator ? link("overview", "/exploitation", "overview") : ""}
    </nav>
    <span class="push"></span>
    ${chosen?.playable ? html`<div class="player" role="radiogroup" aria-label=${text("playedBy")}></div>` : ""}
    ${guest?.clients.length
      ? html`<select aria-label=${text("client")} @change=${(event) => { location.href = (here.page === "recette" ? bookOf : of)(event.target.value); }}>
          ${client ? "" : html`<option value="" selected disabled>${text("client")}</option>`}
          ${guest.clients.map((each) => html`<option value=${each.name} ?selected=${each.name === client}>${short(each.id)} · ${each.vhost}</option>`)}
        </select>`
      : ""}
    ${logoutButton()}
    <button class="plain" lang=${language() === "fr" ? "en" : "fr"} @click=${() => { otherLanguage(); location.reload(); }}>${text("other")}</button>`;
}

/** The page of an invitation: entering needs a click, for mail scanners open links. */
function invitation(main, token) {
  const enter = async () => {
    try {
      const { clients } = await post("/api/enter", token);
      location.replace(clients.length ? of(clients[0]) : "/exploitation");
    } catch (error) {
      draw(error.message);
    }
  };
  const draw = (wrong) => render(html`<div class="box stack narrow">
      <h1>${text("enterTitle")}</h1>
      <p>${text("enterWhat")}</p>
      ${wrong ? html`<p class="bad" role="alert">${wrong}</p>` : ""}
      <button class="main" @click=${enter}>${text("enter")}</button>
    </div>`, main);
  draw("");
}

function welcome(main, guest) {
  render(html`<div class="box stack narrow">
      <h1>hubex</h1>
      <p>${text("enterWhat")}</p>
      ${guest ? guest.clients.map((each) => html`<p><a href=${of(each.name)}>${short(each.id)} · ${each.vhost}</a></p>`) : html`<p>${text("invitation")}</p>`}
      ${guest?.is_operator ? html`<p><a href="/exploitation">${text("overview")}</a></p>` : ""}
      ${loginButton()}
      <p><a href="/verifier">${text("checkFree")}</a></p>
    </div>`, main);
}

async function start() {
  document.documentElement.lang = language();
  const header = document.createElement("header"), main = document.createElement("main");
  main.className = "page";
  document.body.replaceChildren(header, main);
  const token = location.pathname === "/" ? location.hash.slice(1) : "";
  let guest;
  try {
    [guest] = await Promise.all([get("/api/me", {}), askLogin()]); // null for whoever was not invited
  } catch {
    render(html`<p class="bad" role="alert">${text("silent")}</p>`, main);
    setTimeout(() => location.reload(), 3000);
    return;
  }
  // An address may name a client without its vhost.
  const client = guest?.clients.find((each) => each.name === here.client || each.id === here.client || (here.page === "recette" && !here.client && each.playable)) ?? null;
  render(head(guest, client?.name), header);
  if (client) showPlayer(client, client.player);
  document.title = [client && short(client.id), here.page && location.pathname !== "/" && text(here.page), "hubex"].filter(Boolean).join(" · ");
  if (token) return invitation(main, token);
  if (location.pathname === "/" || (!guest && here.page !== "check")) return welcome(main, guest);
  if (!here.page || (location.pathname.startsWith("/c/") && !client)) {
    return render(html`<p>${text("pageMissing")}</p>`, main);
  }
  const page = await import(`./${here.page}.js`);
  try {
    await page.show(main, { client, guest, rest: here.rest, of });
  } catch (error) {
    if (error.status !== 503) throw error;
    main.replaceWith(Object.assign(document.createElement("main"), { className: "page bad", textContent: error.message }));
    setTimeout(() => location.reload(), 3000);
  }
}

start();
