// The list of cases and its tools. Only the rows that are in sight are drawn.

import { html, nothing, render, repeat } from "/vendor/lit-html.js";
import { connectionTrouble } from "../connection_trouble.js";
import { ago, badge, counted, duplicateMark, exact, exerciseMark, short } from "../names.js";
import { empty, inThisTab, withCode } from "../parts.js";
import { main, of } from "../shell.js";
import { text, told } from "../texts.js";
import { endingMark } from "./headings.js";
import { arrange, goTo, headings, loadOlder, search } from "./requests.js";
import {
  addressOf,
  casesUnder,
  chosenKey,
  isOwn,
  modelOf,
  nameOf,
  state,
  waiting,
} from "./state.js";

const ROW_PIXELS = 64;
const SPARE_ROWS = 8; // drawn above and below what is seen
const HIDDEN_LIST_PIXELS = 800; // assumed while the list has no height

const scroller = () => main.querySelector(".rows");

export function drawList() {
  const { shown, messages } = state;
  main.firstElementChild.classList.toggle("new", !messages.size);
  main.firstElementChild.classList.toggle("open", state.hidesList);
  render(tools(), main.querySelector(".tools"));

  const { scrollTop, clientHeight, children } = scroller();
  const [list, noRows] = children;
  const rowsInSight = Math.ceil((clientHeight || HIDDEN_LIST_PIXELS) / ROW_PIXELS);
  const first = Math.max(0, Math.floor(scrollTop / ROW_PIXELS) - SPARE_ROWS);
  const until = Math.min(shown.length, first + rowsInSight + 2 * SPARE_ROWS);
  list.style.paddingTop = `${first * ROW_PIXELS}px`;
  list.style.height = `${shown.length * ROW_PIXELS}px`;

  // Rows are keyed, so that the focus stays on the same case when a new one arrives.
  const rows = repeat(shown.slice(first, until), ({ key }) => key, row);
  render(rows, list);
  render(messages.size && !shown.length ? empty(text("noMatch"), text("widen")) : "", noRows);
  if (until > shown.length - SPARE_ROWS) {
    loadOlder();
  }
}

const tools = () =>
  html` <div class="row">
      <input
        type="search"
        placeholder=${text("search")}
        aria-label=${text("search")}
        .value=${state.words}
        @input=${(event) => search(event.target.value)}
      />
      ${state.client.playable ? writingLinks() : ""}
    </div>
    <div class="tabs filters">${["all", "received", "sentOnes", "wrong"].map(filterButton)}</div>
    ${notice()}`;

const writingLinks = () => html`
  <a class="button" href=${of(state.client.name, "robot")}>${text("robot")}</a>
  <a class="button main" href=${of(state.client.name, "ecrire")}>${text("write")}</a>
`;

function filterButton(name) {
  const count = ["all", "wrong"].includes(name) && casesUnder(name).length;
  const words = count ? `${text(name)} ${count}` : text(name);
  function apply() {
    state.filter = name;
    scroller().scrollTop = 0;
    arrange();
  }
  return html`<button aria-pressed=${state.filter === name} @click=${apply}>${words}</button>`;
}

function notice() {
  const { hub, player, reading } = state.reader;
  const note = (colour, words) => html`<p class="note ${colour}" role="status">${words}</p>`;
  if (state.isStreamLost) {
    return note("bad", text("silent"));
  }
  if (state.stoppage && waiting().length) {
    return note("bad", [text("hubStopped"), withCode(told(state.stoppage))]);
  }
  if (hub) {
    return note("warn", [text("hubUnheard"), withCode(told(hub))]);
  }
  if (!state.client.playable) {
    return html`<p class="note quiet">${text("statesOnly")}</p>`;
  }
  if (player === "software") {
    return "";
  }
  if (reading?.is_in_use) {
    return note("warn", text("inUse"));
  }
  return reading?.why ? note("warn", text("nobodyReads") + connectionTrouble(reading.why)) : "";
}

function row(listed) {
  const { key, messages, at, lead, worst } = listed;
  const { title, ending } = headings.of(listed);
  const duplicate = duplicateMark(messages.find((each) => each.reason === "duplicate") ?? lead);
  function openCase() {
    main.querySelector(".detail").scrollTop = 0;
    goTo(nameOf(lead));
  }
  return html`<li>
    <a
      href=${addressOf(nameOf(lead))}
      aria-current=${key === chosenKey() ? "true" : nothing}
      title=${lead.id}
      @click=${inThisTab(openCase)}
    >
      <b>${endingMark(ending)}${title || modelOf(messages[0])}</b>
      <span class="hint" title=${exact(1000 * at)}>${ago(at)}</span>
      <span class="quiet">${exerciseMark(lead)}${duplicate}${subtitle(messages)}</span>
      ${badge(worst)}
    </a>
  </li>`;
}

/** Returns "→ SDIS 50 · 4 messages". */
function subtitle(messages) {
  const [first] = messages;
  const partnerOf = (message) => short(isOwn(message) ? message.recipient : message.sender) || "?";
  const partners = [...new Set(messages.map(partnerOf))].join(", ");
  const what = messages.length > 1 ? counted(messages.length, "caseMessages") : first.use_case;
  return `${isOwn(first) ? "→" : "←"} ${[partners, what].filter(Boolean).join(" · ")}`;
}

/** Leaves only one case in the list. */
export function listCase(caseId) {
  if (!scroller().clientHeight) {
    goTo(null);
  } // a narrow window shows the list or the message
  state.filter = "all";
  search(caseId);
}

/** Opens the case so many rows further down, and keeps its row in sight. */
export function walk(steps) {
  const { shown } = state;
  if (!shown.length) {
    return;
  }
  const current = shown.findIndex(({ key }) => key === chosenKey());
  const next = Math.min(shown.length - 1, Math.max(0, current + steps));
  const rows = scroller();
  const top = next * ROW_PIXELS;
  rows.scrollTop = Math.max(Math.min(rows.scrollTop, top), top + ROW_PIXELS - rows.clientHeight);
  goTo(nameOf(shown[next].lead));
  rows.querySelector("a[aria-current=true]")?.focus();
}
