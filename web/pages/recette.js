// The acceptance book: the list of its cases, or the run that the address names.

import { html, render } from "/vendor/lit-html.js";
import { get, post } from "./api.js";
import { exact } from "./names.js";
import { absent, showRun, verdict, watchSoftware } from "./recette-run.js";
import { language, say, text } from "./texts.js";

export async function show(main, { client, rest: [runId] }) {
  if (!client?.playable) return render(html`<p>${say("La recette se joue avec un client de test.", "The acceptance book is played with a test client.")}</p>`, main);
  const api = `/api/c/${encodeURIComponent(client.name)}/recette`, home = `/recette/${encodeURIComponent(client.name)}/`;
  async function start(book, number) {
    // A run hands the inboxes to the software. Another tab may have changed who reads them.
    const now = (await get("/api/me"))?.clients.find((each) => each.name === client.name);
    if (now?.player === "page" && !confirm(text("handOver"))) return;
    location.assign(home + (await post(`${api}/runs`, JSON.stringify({ book, number }))).id);
  }
  try {
    await (runId ? showRun(main, { api, home, runId, start }) : showList(main, { api, home, start }));
  } catch (error) {
    render(html`<p class="bad" role="alert">${error.message}</p><p><a href=${home}>${say("← Tous les cas", "← All cases")}</a></p>`, main);
  }
}

async function showList(main, { api, home, start }) {
  const { books } = await get(`${api}?lang=${language()}`);
  let connected = null, wrong = "";
  const begin = (book, each) => () => start(book.key, each.number).catch((error) => { wrong = error.message; draw(); });

  const row = (book) => (each) => html`<li>
      <div><b>${each.label}</b> <span class="quiet">${each.steps} ${each.steps > 1 ? say("étapes", "steps") : say("étape", "step")}</span>
        <p class="hint">${each.why || each.description}</p></div>
      <div>${each.last ? html`<a href=${home + each.last.id}>${verdict(each.last.verdict)}</a>
        <p class="hint">${exact(1000 * each.last.at)} · ${each.last.pack}${each.last.is_attended ? "" : say(" · sans navigateur", " · no browser")}</p>` : ""}</div>
      <div class="row">${each.last?.is_attended && each.last.verdict === "incomplet" ? html`<a href=${home + each.last.id} aria-label="${say("Reprendre", "Resume")} ${each.label}">${say("Reprendre", "Resume")}</a>` : ""}
        ${each.partner ? html`<button aria-label="${say("Jouer", "Play")} ${each.label}" @click=${begin(book, each)}>${say("Jouer", "Play")}</button>` : ""}</div>
    </li>`;

  function draw() {
    const vhosts = new Set(books.flatMap((book) => book.cases.map((each) => each.vhost)).filter(Boolean));
    render(html`<div class="stack recette">
        <h1>${say("Recette", "Acceptance book")}</h1>
        <p>${say("Le robot joue l'autre centre. Le hub juge les acquittements et ce que votre logiciel envoie ; vous dites ce qu'il affiche.", "The robot plays the other control room. The hub judges acknowledgements and what your software sends; you say what it shows.")}</p>
        ${absent(connected, [...vhosts])}
        ${wrong ? html`<p class="bad" role="alert">${wrong}</p>` : ""}
        ${books.map((book) => {
          const played = book.cases.filter((each) => each.last).map((each) => each.last.id);
          return html`<div class="row"><h2>${say("Cahier", "Book")} ${book.name}</h2>
              <span class="quiet">${book.origin} · ${played.length} / ${book.cases.length} ${say("cas joués", "cases played")}</span>
              ${played.length ? html`<a class="push" href="${api}/report.html?lang=${language()}&run=${played.join(",")}">${say("Rapport du cahier", "Report of the book")}</a>` : ""}</div>
            ${[...new Set(book.cases.map((each) => each.category))].map((category) => html`<section><h3>${category}</h3>
              <ul class="cases">${book.cases.filter((each) => each.category === category).map(row(book))}</ul></section>`)}`;
        })}
      </div>`, main);
  }
  draw();
  watchSoftware(api, (now) => { connected = now; draw(); });
}
