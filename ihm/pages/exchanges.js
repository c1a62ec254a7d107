// A client's messages: the list, kept up to date by the stream, and beside it the message that the address
// names, or else the newest.

import { html, nothing, render, repeat } from "/vendor/lit-html.js";
import { follow, get, Refused } from "./api.js";
import { detail } from "./detail.js";
import { said } from "./hub.js";
import { hour, isWrong, short, sign, stateOf } from "./names.js";
import { empty, loading } from "./parts.js";
import { showPlayer } from "./shell.js";
import { text, told } from "./texts.js";

const ROW_PIXELS = 64;
const SPARE_ROWS = 8; // drawn above and below what is seen
const FILTERS = {
  all: () => true,
  received: (message, own) => message.recipient === own,
  sentOnes: (message, own) => message.publisher === own,
  wrong: (message) => isWrong(message.state),
};

export async function show(main, { client, rest, of }) {
  const own = client.id, address = `/api/c/${encodeURIComponent(client.name)}`;
  const known = new Map(); // all messages that this page heard of, by id
  let shown = [], filter = "all", words = "", matching = null, chosen = rest[0] ?? null, complete = false, isLoading = false;
  let state = { hub: "", player: client.player, reading: null }, lost = false, last = 0;
  let isPinned = Boolean(chosen); // until a message is chosen or touched, the newest one is open

  // A message whose content gives it no title has its model's name.
  const models = (await get("/specs/data/packs.json").catch(() => [])).flatMap((pack) => pack.models);
  const titleOf = ({ use_case, title }) => `${use_case || "Message"} ${title || told(models.findLast(({ name }) => name === use_case))}`;

  main.className = "";
  render(html`<div class="exchanges">
      <section class="list" aria-label=${text("exchanges")}><div class="tools"></div><div class="rows" tabindex="-1"><ul></ul><div></div></div></section>
      <section class="detail" aria-label=${text("reading")} aria-live="off"></section>
    </div>`, main);
  const frame = main.firstElementChild, [tools, rows] = frame.querySelector(".list").children, [list, noRows] = rows.children;
  const opened = frame.querySelector(".detail");

  // ---- which messages ----
  const isAnswer = (message) => ["Ack", "Error"].includes(message.kind) && known.has(message.about);
  function take(messages) {
    for (const message of messages) known.set(message.id, message);
    arrange();
  }
  function arrange() {
    shown = [...known.values()]
      .filter((message) => !isAnswer(message) && FILTERS[filter](message, own) && (!matching || matching.has(message.id)))
      .sort((one, other) => other.at - one.at);
    if (!isPinned && shown.length && shown[0].id !== chosen) {
      chosen = shown[0].id;
      showChosen();
    }
    draw();
  }
  async function older() {
    if (complete || isLoading) return;
    isLoading = true;
    const times = [...known.values()].map((message) => message.at);
    const before = times.length ? `&before=${times.reduce((one, other) => Math.min(one, other))}` : "";
    try {
      const found = await get(`${address}/messages?words=${before}`);
      complete = found.messages.length === 0;
      last ||= found.last;
      take(found.messages);
    } finally {
      isLoading = false;
    }
  }
  async function search() {
    const asked = words;
    if (!asked) {
      matching = null;
      return arrange();
    }
    const found = await get(`${address}/messages?words=${encodeURIComponent(asked)}`);
    if (asked !== words) return; // typed on meanwhile
    matching = new Set(found.messages.map((message) => message.id));
    take(found.messages);
  }

  // ---- drawing: of the rows only those that are seen ----
  function draw() {
    const wrong = [...known.values()].filter((message) => isWrong(message.state) && !isAnswer(message)).length;
    const count = [...known.values()].filter((message) => !isAnswer(message)).length;
    const button = (name, more = "") => html`<button aria-pressed=${filter === name} @click=${() => { filter = name; rows.scrollTop = 0; arrange(); }}>${text(name)}${more}</button>`;
    frame.classList.toggle("new", !known.size);
    render(html`
      <div class="row"><input type="search" placeholder=${text("search")} aria-label=${text("search")} .value=${words} @input=${(event) => { words = event.target.value.trim(); search(); }}>
        ${client.playable ? html`<a class="button" href=${of(client.name, "robot")}>${text("robot")}</a>
          <a class="button main" href=${of(client.name, "ecrire")}>${text("write")}</a>` : ""}</div>
      <div class="tabs filters">${button("all", count ? ` ${count}` : "")}${button("received")}${button("sentOnes")}${button("wrong", wrong ? ` ${wrong}` : "")}</div>
      ${notice()}`, tools);
    const first = Math.max(0, Math.floor(rows.scrollTop / ROW_PIXELS) - SPARE_ROWS);
    const until = Math.min(shown.length, first + Math.ceil((rows.clientHeight || 800) / ROW_PIXELS) + 2 * SPARE_ROWS);
    list.style.paddingTop = `${first * ROW_PIXELS}px`;
    list.style.height = `${shown.length * ROW_PIXELS}px`;
    // Rows are keyed by id, so that the focus stays on the same message when a new one arrives.
    render(repeat(shown.slice(first, until), (message) => message.id, row), list);
    render(known.size && !shown.length ? empty(text("noMatch"), text("widen")) : "", noRows);
    if (until > shown.length - SPARE_ROWS && !matching) older();
  }
  function notice() {
    if (lost) return html`<p class="note bad" role="status">${text("silent")}</p>`;
    if (state.hub) return html`<p class="note warn" role="status">${text("hubUnheard")}${said(state.hub)}</p>`;
    if (!client.playable) return html`<p class="note quiet">${text("statesOnly")}</p>`;
    if (state.player === "software") return "";
    if (state.reading?.is_in_use) return html`<p class="note warn" role="status">${text("inUse")}</p>`;
    return state.reading?.why ? html`<p class="note warn" role="status">${text("nobodyReads")}${state.reading.why}</p>` : "";
  }
  function row(message) {
    const mine = message.publisher === own, other = short(mine ? message.recipient : message.sender) || "?";
    return html`<li><a href=${of(client.name, `m/${encodeURIComponent(message.id)}`)} aria-current=${message.id === chosen ? "true" : nothing} title=${message.id} @click=${choose(message.id)}>
        <span>${mine ? "→" : "←"} <b>${other}</b></span><span class="hint">${hour(message.at)}</span>
        <span class="quiet">${titleOf(message)}</span><span class="badge ${message.state}">${sign(message.state)} ${stateOf(message)}</span>
      </a></li>`;
  }

  // ---- the message that is open ----
  const choose = (id) => (event) => {
    if (event.ctrlKey || event.metaKey) return; // a tab of its own
    event.preventDefault();
    open(id);
  };
  function open(id, remember = true) {
    [chosen, isPinned] = [id ?? shown[0]?.id, Boolean(id)];
    if (remember) history.pushState(null, "", id ? of(client.name, `m/${encodeURIComponent(id)}`) : of(client.name));
    frame.classList.toggle("open", Boolean(id));
    draw();
    showChosen();
  }
  async function showChosen() {
    const connect = html`<a class="button" href=${of(client.name, "demarrer")}>${text("connect")}</a>`;
    if (!chosen) return render(known.size ? "" : empty(text("none"), text("noneAdvice"), connect), opened);
    const id = chosen;
    try {
      const found = await get(`${address}/messages/${encodeURIComponent(id)}`);
      await detail(opened, found, { client, address, of, titleOf, close: () => open(null), showCase, isChosen: () => id === chosen });
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      if (id !== chosen) return;
      render(empty(error.message, text("kept"), html`<button @click=${() => open(null)}>${text("back")}</button>`), opened);
    }
  }
  function showCase(id) {
    if (!rows.clientHeight) open(null); // a narrow window shows the list or the message
    filter = "all";
    words = id;
    search();
  }
  function walk(steps) {
    const at = shown.findIndex((message) => message.id === chosen);
    const next = shown[Math.min(shown.length - 1, Math.max(0, at + steps))];
    if (!next) return;
    const top = shown.indexOf(next) * ROW_PIXELS;
    if (top < rows.scrollTop) rows.scrollTop = top;
    if (top + ROW_PIXELS > rows.scrollTop + rows.clientHeight) rows.scrollTop = top + ROW_PIXELS - rows.clientHeight;
    open(next.id);
    list.querySelector("a[aria-current=true]")?.focus();
  }

  for (const touch of ["pointerdown", "focusin", "wheel"]) opened.addEventListener(touch, () => { isPinned = Boolean(chosen); }, { passive: true });
  rows.addEventListener("scroll", draw, { passive: true });
  addEventListener("resize", draw);
  addEventListener("popstate", () => {
    const [, , , page, id] = location.pathname.split("/");
    open(page === "m" ? decodeURIComponent(id) : null, false);
  });
  addEventListener("keydown", (event) => {
    const typing = event.target.closest("input, select");
    if (event.key === "/" && !typing) {
      event.preventDefault();
      tools.querySelector("input").focus();
    } else if (["ArrowDown", "ArrowUp"].includes(event.key) && (!typing || event.target.type === "search")) {
      event.preventDefault();
      walk(event.key === "ArrowDown" ? 1 : -1);
    }
  });

  frame.classList.toggle("open", Boolean(chosen));
  render(loading(), opened);
  await older();
  if (isPinned || !chosen) showChosen();
  follow((seen) => `${address}/stream?after=${seen ?? last}`, {
    messages: (messages) => {
      const before = chosen;
      take(messages);
      if (chosen === before && messages.some((message) => message.id === chosen || message.about === chosen)) showChosen();
    },
    state: (now) => { state = now; showPlayer(now.player); draw(); },
  }, (now) => { if (lost !== now) { lost = now; draw(); } });
}
