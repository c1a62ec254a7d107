// From an address to the module that draws its page, and the way in.

import { html, render } from "/vendor/lit-html.js";
import { get, post } from "./api.js";
import { rememberPage, takeAskedPage } from "./asked_page.js";
import { short } from "./names.js";
import { alertLine, empty, failed } from "./parts.js";
import { main, of, openShell, OPERATOR_PLACES, partsOf } from "./shell.js";
import { text } from "./texts.js";

const AGAIN_MS = 3000;
const ACCESS_CHECK_MS = 15000;
const PAGES_IN_FOLDERS = ["exchanges", "overview", "recette", "report", "write"];
/** The stylesheets that a page needs beside style.css, in the order of the cascade. */
const STYLESHEETS = {
  check: ["writing"],
  exchanges: ["exchanges"],
  faults: ["operator", "report"],
  operations: ["operator"],
  overview: ["operator"],
  recette: ["recette"],
  report: ["operator", "report"],
  write: ["writing"],
};
const CLIENT_PAGES = new Map([
  ["", "exchanges"],
  ["m", "exchanges"],
  ["demarrer", "start"],
  ["ecrire", "write"],
  ["erreurs", "faults"],
  ["robot", "robot"],
]);

/**
 * Returns what the address says: /c/CLIENT@VHOST/ecrire → {page, name}; `rest` follows the page.
 */
function place() {
  const [first, name, third = "", ...rest] = partsOf(location.pathname);
  if (first === "c") {
    return { page: CLIENT_PAGES.get(third), name, rest };
  }
  if (first === "recette") {
    return { page: first, name, rest: [third] };
  }
  if (first === "exploitation" && name === "rapport") {
    return { page: "report" };
  }
  if (first === "exploitation") {
    return { page: name || location.search ? "operations" : "overview" };
  }
  return { page: { "": "home", "verifier": "check" }[first] };
}

/**
 * Leads to a client's start until one of its recent messages is acknowledged, and then to its
 * exchanges.
 */
async function goHome(name) {
  if (!name) {
    return location.replace(OPERATOR_PLACES.overview);
  }
  // the start says what failed
  const { messages } = await get(`/api${of(name, "messages")}`).catch(() => ({ messages: [] }));
  location.replace(
    of(name, messages.some((message) => message.state === "acknowledged") ? "" : "demarrer"),
  );
}

const door = (title, content) =>
  render(
    html`<div class="box stack narrow">
      <h1>${text(title)}</h1>
      <p class="quiet">${text("enterWhat")}</p>
      ${content}
    </div>`,
    main,
  );

/** Draws the page of an invitation: entering needs a click, for mail scanners open links. */
function invitation(token, wrong = "") {
  async function enter() {
    try {
      const { clients } = await post("/api/enter", token);
      const asked = takeAskedPage(await get("/api/me"));
      await (asked ? location.replace(asked) : goHome(clients[0]));
    } catch (error) {
      invitation(token, error.message);
    }
  }
  door(
    "enterTitle",
    html`${alertLine(wrong, "note bad")}
      <button class="main" @click=${enter}>${text("enter")}</button>`,
  );
  main.querySelector("button").focus(); // for the Enter key
}

function logIn() {
  location.assign(`/login?${new URLSearchParams({ next: location.pathname + location.search })}`);
}

const logInButton = () => html`<button class="main" @click=${logIn}>${text("logIn")}</button>`;

const welcome = (login) =>
  door(
    "welcome",
    html`<p>${text("invitation")}</p>
      ${login.is_offered ? logInButton() : ""}
      <p><a href="/verifier">${text("checkFree")}</a></p>`,
  );

const goToOwnPages = (guest, client) =>
  client || guest.is_operator
    ? goHome(client?.name)
    : render(empty(text("clientGone"), text("askInvitation")), main);

async function start() {
  const { page, name, rest } = place();
  const { guest, client, login } = await openShell(page, name);
  if (page === "home") {
    addEventListener("hashchange", () => location.reload()); // an invitation, pasted over this page
    if (location.hash) {
      return invitation(location.hash.slice(1));
    }
  }
  if (!guest && page !== "check") {
    if (page && page !== "home") {
      rememberPage(rest && name);
    }
    return welcome(login);
  }
  if (page === "home" || (page in OPERATOR_PLACES && !guest.is_operator)) {
    return page !== "home" && login.is_offered
      ? door("operating", logInButton())
      : goToOwnPages(guest, client);
  }
  if (guest) {
    leaveWhenAccessEnds();
  }
  await showPage(page, client, rest);
}

/** A page that asks nothing by itself would otherwise stay open after a revocation. */
function leaveWhenAccessEnds() {
  async function check() {
    // A server that is away has revoked nobody.
    if (!document.hidden && !(await get("/api/me", {}).catch(() => true))) {
      location.reload();
    }
  }
  setInterval(check, ACCESS_CHECK_MS);
  document.addEventListener("visibilitychange", check);
}

/** Resolves even if the file does not load, because a page without its styles still works. */
const addStylesheet = (name) =>
  new Promise((resolve) => {
    const link = {
      rel: "stylesheet",
      href: `/pages/${name}.css`,
      onload: resolve,
      onerror: resolve,
    };
    document.head.append(Object.assign(document.createElement("link"), link));
  });

async function showPage(page, client, rest) {
  if (!page || (rest && !client)) {
    const home = html`<a class="button" href="/">${text("home")}</a>`;
    return render(empty(text("pageMissing"), text("pageMissingAdvice"), home), main);
  }
  document.title = [rest && short(client.id), text(page), "hubex"].filter(Boolean).join(" · ");
  const file = PAGES_IN_FOLDERS.includes(page) ? `./${page}/page.js` : `./${page}.js`;
  // These go first, so that printing.css, which the module may add, overrides them.
  const styled = (STYLESHEETS[page] ?? []).map(addStylesheet);
  const [{ show }] = await Promise.all([import(file), ...styled]);
  await show(main, { client, rest });
}

start().catch((error) => {
  main.className = "page";
  render(failed(error.status === 0 ? text("silent") : error.message), main);
  if (error.status === undefined) {
    throw error;
  }
  if ([0, 502, 503, 504].includes(error.status)) {
    setTimeout(() => location.reload(), AGAIN_MS);
  }
});
