// The specifications within the pages' frame: their links, the search, and the module of the page that the address names.

import { html, render } from "./vendor/lit-html.js";
import { failed, loading } from "./pages/parts.js";
import { main, openShell, referenceLinks, side, SPECIFICATIONS as PAGES } from "./pages/shell.js";
import { place, to } from "./data.js";
import { missing } from "./missing.js";
import { search } from "./search.js";
import { say } from "./words.js";

function tools(here) {
  return html`
    ${referenceLinks(PAGES.includes(here.page) ? here.page : "models", (page) => to(here, page))}
    <search></search>
    <select aria-label=${say("pack")} @change=${(event) => { location.hash = to({ ...here, pack: here.all.find((each) => each.name === event.target.value) }, here.page, ...here.rest); }}>
      ${here.all.map((each) => html`<option ?selected=${each === here.pack}>${each.name}</option>`)}
    </select>`;
}

async function draw() {
  try {
    const here = await place();
    render(tools(here), side);
    search(side.querySelector("search"), here);
    if (here.wanted && here.wanted !== here.pack.name) {
      const address = (name) => to({ ...here, pack: here.all.find((each) => each.name === name) }, here.page, ...here.rest);
      main.className = "page";
      main.dataset.page = "";
      return render(missing(here.wanted, here.all.map((each) => each.name), address), main);
    }
    const name = PAGES.includes(here.page) ? here.page : here.page ? "model" : "models";
    const page = await import(`./${name}.js`);
    if (main.dataset.page !== name) {
      // Each page keeps what it drew; another one begins empty.
      render(loading(), main);
      main.dataset.page = name;
      main.scrollTop = 0;
    }
    document.title = [here.rest[0] ?? "", PAGES.includes(here.page) ? say(here.page) : here.page, "hubex"].filter(Boolean).join(" · ");
    await page.show(main, here);
  } catch (error) {
    console.warn(error);
    main.dataset.page = "";
    render(failed(say("silent")), main);
  }
}

await openShell("reference", "", "exported" in document.body.dataset).catch(console.warn); // they need no guest
addEventListener("hashchange", draw);
draw();
