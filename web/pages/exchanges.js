// A client's cases: the list, kept up to date by the stream, and beside it the case of the message that the address
// names, or else the newest case.

import { html, nothing, render, repeat } from "/vendor/lit-html.js";
import { follow, get, Refused } from "./api.js";
import { summarise } from "./case.js";
import { detail, redraw } from "./detail.js";
import { Headings } from "./headings.js";
import { said } from "./hub.js";
import { ago, badge, counted, exact, exerciseMark, learnNames, short, troubleOf } from "./names.js";
import { empty, loading } from "./parts.js";
import { showPlayer } from "./shell.js";
import { text, told } from "./texts.js";

const ROW_PIXELS = 64;
const SPARE_ROWS = 8; // drawn above and below what is seen
const AGES_MS = 30000; // "il y a 3 min" is drawn again so often
const FILTERS = {
  all: () => true,
  received: (message, own) => message.recipient === own,
  sentOnes: (message, own) => message.publisher === own,
  wrong: troubleOf,
};
const partiesOf = (messages) => messages.flatMap(({ sender, recipient }) => [sender, recipient]);

export async function show(main, { client, rest, of }) {
  const own = client.id, address = `/api/c/${encodeURIComponent(client.name)}`;
  const known = new Map(); // all messages that this page heard of, by id
  let cases = [], shown = [], filter = "all", words = "", matching = null, chosen = rest[0] ?? null, complete = false, isLoading = false;
  let state = { hub: "", player: client.player, reading: null }, lost = false, last = 0;
  let lastRequest = 0, drawnRequest = 0;
  let isPinned = Boolean(chosen); // until a message is chosen or touched, the newest case is open

  // A case whose contents give it no title has the name of its first message's model.
  const models = (await get("/specs/data/packs.json").catch(() => [])).flatMap((pack) => pack.models);
  const modelOf = ({ use_case }) => `${use_case || "Message"} ${told(models.findLast(({ name }) => name === use_case))}`;

  main.className = "";
  render(html`<div class="exchanges">
      <section class="list" aria-label=${text("exchanges")}><div class="tools"></div><div class="rows" tabindex="-1"><ul></ul><div></div></div></section>
      <section class="detail" aria-label=${text("reading")} aria-live="off"></section>
    </div>`, main);
  const frame = main.firstElementChild, [tools, rows] = frame.querySelector(".list").children, [list, noRows] = rows.children;
  const opened = frame.querySelector(".detail");

  // ---- which cases ----
  const getCase = (message) => get(`${address}/cases/${encodeURIComponent(message.case_id)}?message=${encodeURIComponent(message.id)}`);
  const headings = new Headings(getCase, draw);
  const casesUnder = (name) => cases.filter(({ messages }) => messages.some((each) => FILTERS[name](each, own)) && (!matching || messages.some(({ id }) => matching.has(id))));
  const isAnswer = (message) => ["Ack", "Error"].includes(message.kind) && known.has(message.about);
  const keyOf = (message) => (message.case_id ? `case ${message.is_exercise} ${message.case_id}` : message.id); // a message in no case has its own row
  const chosenKey = () => known.has(chosen) && keyOf(known.get(chosen));
  function take(messages) {
    for (const message of messages) known.set(message.id, message);
    const byKey = new Map();
    for (const message of [...known.values()].filter((each) => !isAnswer(each)).sort((one, other) => one.at - other.at)) {
      if (!byKey.has(keyOf(message))) byKey.set(keyOf(message), []);
      byKey.get(keyOf(message)).push(message);
    }
    cases = [...byKey].map(([key, all]) => ({ key, messages: all, at: all.at(-1).at, ...summarise(all) })).sort((one, other) => other.at - one.at);
    arrange();
    learnNames(partiesOf(messages)).then(draw);
  }
  function arrange() {
    shown = casesUnder(filter);
    if (!isPinned && shown.length && shown[0].lead.id !== chosen) {
      chosen = shown[0].lead.id;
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
    const wrong = casesUnder("wrong").length, count = casesUnder("all").length;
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
    // Rows are keyed, so that the focus stays on the same case when a new one arrives.
    render(repeat(shown.slice(first, until), ({ key }) => key, row), list);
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
  function row({ key, messages, at, title, lead, worst }) {
    const [first] = messages, others = new Set(messages.map((each) => short(each.publisher === own ? each.recipient : each.sender) || "?"));
    const what = messages.length > 1 ? counted(messages.length, "caseMessages") : first.use_case;
    return html`<li><a href=${of(client.name, `m/${encodeURIComponent(lead.id)}`)} aria-current=${key === chosenKey() ? "true" : nothing} title=${lead.id} @click=${choose(lead.id)}>
        <b>${headings.of({ key, messages, lead, title }) || modelOf(first)}</b><span class="hint" title=${exact(1000 * at)}>${ago(at)}</span>
        <span class="quiet">${exerciseMark(first)}${first.publisher === own ? "→" : "←"} ${[[...others].join(", "), what].filter(Boolean).join(" · ")}</span>${badge(worst)}
      </a></li>`;
  }

  // ---- the case that is open ----
  const choose = (id) => (event) => {
    if (event.ctrlKey || event.metaKey) return; // a tab of its own
    event.preventDefault();
    opened.scrollTop = 0;
    open(id);
  };
  function open(id, remember = true) {
    [chosen, isPinned] = [id ?? shown[0]?.lead.id, Boolean(id)];
    if (remember) history.pushState(null, "", id ? of(client.name, `m/${encodeURIComponent(id)}`) : of(client.name));
    frame.classList.toggle("open", Boolean(id));
    draw();
    showChosen();
  }
  async function showChosen() {
    const connect = html`<a class="button" href=${of(client.name, "demarrer")}>${text("connect")}</a>`;
    if (!chosen) return render(known.size ? "" : empty(text("none"), text("noneAdvice"), connect), opened);
    const id = chosen, request = ++lastRequest;
    try {
      const found = await get(`${address}/messages/${encodeURIComponent(id)}`);
      const { message, answers } = found;
      const whole = message.case_id ? await getCase(message) : null;
      await learnNames(partiesOf([message, ...answers, ...whole?.messages ?? []]));
      if (request < drawnRequest) return; // a later answer has overtaken this one
      drawnRequest = request;
      await detail(opened, found, whole, { client, address, of, modelOf, open, showCase, isChosen: () => id === chosen });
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
    const at = shown.findIndex(({ key }) => key === chosenKey());
    const next = shown[Math.min(shown.length - 1, Math.max(0, at + steps))];
    if (!next) return;
    const top = shown.indexOf(next) * ROW_PIXELS;
    if (top < rows.scrollTop) rows.scrollTop = top;
    if (top + ROW_PIXELS > rows.scrollTop + rows.clientHeight) rows.scrollTop = top + ROW_PIXELS - rows.clientHeight;
    open(next.lead.id);
    list.querySelector("a[aria-current=true]")?.focus();
  }

  for (const touch of ["pointerdown", "focusin", "wheel"]) opened.addEventListener(touch, () => { isPinned = Boolean(chosen); }, { passive: true });
  rows.addEventListener("scroll", draw, { passive: true });
  addEventListener("resize", draw);
  setInterval(() => { draw(); redraw(); }, AGES_MS);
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
      const isOfOpenCase = (message) => message.about === chosen || keyOf(message) === chosenKey();
      if (chosen === before && messages.some(isOfOpenCase)) showChosen();
    },
    state: (now) => { state = now; showPlayer(now.player); draw(); },
  }, (now) => { if (lost !== now) { lost = now; draw(); } });
}
