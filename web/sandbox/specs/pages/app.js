// The specifications within the pages' frame: their links, the search, and the module of the page
// that the address names.

import { html, render } from "./vendor/lit-html.js";
import { failed, loading, options } from "./pages/parts.js";
import "./pages/printing.js";
import { main, openShell, referenceLinks, side, SPECIFICATIONS as PAGES } from "./pages/shell.js";
import { inPack, packNames, place, to } from "./data.js";
import { missing } from "./missing.js";
import { search } from "./search.js";
import { say } from "./words.js";

const hasHub = !("exported" in document.body.dataset);
const addressIn = (here, pack) => to(inPack(here, pack), here.page, ...here.rest);

function tools(here) {
  function choosePack(event) {
    location.hash = addressIn(here, event.target.value);
  }
  return html`
    ${referenceLinks(PAGES.includes(here.page) ? here.page : "models", (page) => to(here, page))}
    <search></search>
    <select aria-label=${say("pack")} @change=${choosePack}>
      ${options(packNames(here), here.pack.name)}
    </select>
  `;
}

function showMissingPack(here) {
  main.className = "page";
  main.dataset.page = "";
  render(
    missing(here.wanted, packNames(here), (name) => addressIn(here, name)),
    main,
  );
}

function moduleOf(page) {
  if (PAGES.includes(page)) {
    return page;
  }
  return page ? "model" : "models";
}

async function showPage(here) {
  const name = moduleOf(here.page);
  const { show } = await import(`./${name}.js`);
  if (main.dataset.page !== name) {
    // Each page keeps what it drew; another one begins empty.
    render(loading(), main);
    main.dataset.page = name;
    main.scrollTop = 0;
  }
  const title = PAGES.includes(here.page) ? say(here.page) : here.page;
  document.title = [here.rest[0], title, "hubex"].filter(Boolean).join(" · ");
  await show(main, here);
}

async function draw() {
  try {
    const here = await place();
    if (hasHub) {
      sessionStorage.setItem("reference pack", here.pack.name); // for web/pages/check.js
    }
    render(tools(here), side);
    search(side.querySelector("search"), here);
    if (here.wanted && here.wanted !== here.pack.name) {
      showMissingPack(here);
    } else {
      await showPage(here);
    }
  } catch (error) {
    console.warn(error);
    main.dataset.page = "";
    render(failed(say("silent")), main);
  }
}

// they need no guest
await openShell("reference", "", !hasHub).catch(console.warn);
addEventListener("hashchange", draw);
draw();
