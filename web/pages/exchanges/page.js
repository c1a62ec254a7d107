// A client's cases: the list, kept up to date by the stream, and beside it the case of the message
// that the address names, or else the newest case.

import "../printing.js";
import { html, render } from "/vendor/lit-html.js";
import { drawWith, update } from "../drawing.js";
import { loading } from "../parts.js";
import { partsOf } from "../shell.js";
import { text } from "../texts.js";
import { drawDetail } from "./detail.js";
import { drawList, walk } from "./list.js";
import {
  choose,
  followChanges,
  loadChosen,
  loadModels,
  loadOlder,
  watchWaiting,
} from "./requests.js";
import { state } from "./state.js";
import { keepingLineInSight } from "./timeline.js";

const AGES_MS = 30000; // "il y a 3 min" is drawn again so often

const frame = () =>
  html` <div class="exchanges">
    <section class="list" aria-label=${text("exchanges")}>
      <div class="tools"></div>
      <div class="rows" tabindex="-1">
        <ul></ul>
        <div></div>
      </div>
    </section>
    <section class="detail" aria-label=${text("reading")} aria-live="off"></section>
  </div>`;

export async function show(main, { client, rest: [id = null] }) {
  state.client = client;
  state.reader = { player: client.player };
  state.chosenId = id;
  state.isPinned = Boolean(id);
  state.hidesList = Boolean(id);
  await loadModels();

  main.className = "";
  render(frame(), main);
  main.firstElementChild.classList.toggle("open", state.hidesList);
  render(loading(), main.querySelector(".detail"));
  drawWith(drawList, "list");
  drawWith(() => keepingLineInSight(drawDetail), "detail");
  listen(main);
  addEventListener("beforeprint", () =>
    update(state, { unfoldedCaseId: state.opened?.message?.case_id }, "detail"),
  );

  await loadOlder();
  if (state.isPinned || !state.chosenId) {
    loadChosen();
  }
  followChanges();
  watchWaiting();
}

function listen(main) {
  for (const touch of ["pointerdown", "focusin", "wheel"]) {
    main.querySelector(".detail").addEventListener(touch, pin, { passive: true });
  }
  main.querySelector(".rows").addEventListener("scroll", drawList, { passive: true });
  addEventListener("resize", drawList);
  addEventListener("popstate", chooseFromAddress);
  addEventListener("keydown", onKey);
  setInterval(() => {
    drawList();
    drawDetail();
  }, AGES_MS);
}

function pin() {
  state.isPinned = Boolean(state.chosenId);
}

function chooseFromAddress() {
  const [page, id = null] = partsOf(location.pathname).slice(2);
  choose(page === "m" ? id : null);
}

function onKey(event) {
  const isTyping = event.target.closest("input, select");
  const steps = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (event.key === "/" && !isTyping) {
    event.preventDefault();
    document.querySelector(".tools input").focus();
  } else if (steps && (!isTyping || event.target.type === "search")) {
    event.preventDefault();
    walk(steps);
  }
}
