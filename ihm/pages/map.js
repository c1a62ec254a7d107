// Clients around the hub, each with its verdict (docs/delivery.md#the-verdict). A message is a dot in the colour of its
// state; beyond 20 a second, lines grow instead.

import { html, svg, render } from "/vendor/lit-html.js";
import { follow, poll } from "./api.js";
import { short } from "./names.js";
import { messagesAt } from "./operations.js";
import { text } from "./texts.js";

const MOST_DOTS_A_SECOND = 20;
const FLIGHT_MS = 900;
const CELL = { width: 96, height: 60 }, HUB_ROW = 96;
const SVG = "http://www.w3.org/2000/svg";
const SIGNS = { bad: "✕", warn: "!", good: "✓", quiet: "–", unknown: "?" }; // a client shows the first that it has
const ABOVE_MAP_PIXELS = 200;

function lookOf({ reason, is_test, messages, overdue }) {
  if (reason === "not_connected" && is_test && !messages && !overdue) return "quiet";
  return { served: "good", not_reading: "warn", not_acknowledging: "warn", unknown: "unknown" }[reason] ?? "bad";
}

function described(id, verdicts) {
  const look = Object.keys(SIGNS).find((each) => verdicts.map(lookOf).includes(each)) ?? "unknown";
  const words = verdicts.map(({ reason, vhosts }) => `${text(`call ${reason}`)} (${vhosts.join(", ")})`).join(", ");
  return { id, look, words: words || text("map unknown") };
}

/** Returns the places of the hub and of `count` clients: on a ring while their names fit there, else in rows. */
function layout(count, width, height) {
  const [across, down] = [width / 2 - CELL.width / 2, height / 2 - CELL.height], indexes = [...Array(count).keys()];
  if (count * CELL.width * 0.8 <= 2 * Math.PI * Math.min(across, down)) {
    const hub = { x: width / 2, y: height / 2 }, angle = (index) => (2 * Math.PI * index) / count - Math.PI / 2;
    return { hub, height, isRing: true, places: indexes.map((index) => ({ x: hub.x + across * Math.cos(angle(index)), y: hub.y + down * Math.sin(angle(index)) })) };
  }
  const columns = Math.max(1, Math.floor(width / CELL.width));
  const places = indexes.map((index) => ({ x: ((index % columns) + 0.5) * (width / columns), y: HUB_ROW + 16 + Math.floor(index / columns) * CELL.height }));
  return { hub: { x: width / 2, y: 36 }, height: (places.at(-1)?.y ?? HUB_ROW) + CELL.height, isRing: false, places };
}

export async function show(main) {
  let clients = new Map(), recent = [], hub = null, problem = text("loading"); // id → {look, words, busy, x, y}
  render(html`<div class="stack"><h1>${text("mapWhat")}</h1><p class="quiet">${text("mapAdvice")}</p><div class="row legend" role="status"></div>
    <div class="box"><svg class="map"><g></g><g></g></svg></div></div>`, main);
  const picture = main.querySelector("svg"), [fixed, moving] = picture.children;

  function draw() {
    const all = [...clients.values()].sort((one, other) => short(one.id).localeCompare(short(other.id), "fr", { numeric: true }));
    const laid = layout(all.length, picture.clientWidth, main.clientHeight - ABOVE_MAP_PIXELS);
    hub = laid.hub;
    picture.setAttribute("height", laid.height);
    all.forEach((client, index) => Object.assign(client, laid.places[index]));
    const counted = ([look, sign]) => {
      const count = all.filter((client) => client.look === look).length;
      return count ? html`<span class="badge ${look}">${sign} ${text(`map ${look}`)} <b>${count}</b></span>` : "";
    };
    render(html`${Object.entries(SIGNS).map(counted)}${problem}`, main.querySelector(".legend"));
    render(svg`${all.filter(({ busy }) => laid.isRing || busy > 0.1).map(({ x, y, busy, look }) =>
        svg`<line class=${look} x1=${hub.x} y1=${hub.y} x2=${x} y2=${y} stroke-width=${1.5 + Math.min(12, busy / 4)}></line>`)}
      <circle class="delivered" cx=${hub.x} cy=${hub.y} r="28"></circle><text class="sign" x=${hub.x} y=${hub.y}>hub</text>
      ${all.map(({ id, x, y, look, words }) => svg`<a class=${look} href=${messagesAt({ id, since: 86400 })}><title>${id} ${words}</title>
        <circle cx=${x} cy=${y} r="12"></circle><text class="sign" x=${x} y=${y}>${SIGNS[look]}</text><text x=${x} y=${y + 24}>${short(id)}</text></a>`)}`, fixed);
  }

  function fly(from, to, state) {
    const dot = document.createElementNS(SVG, "circle");
    dot.setAttribute("r", "5");
    dot.setAttribute("class", `dot ${state}`);
    moving.append(dot);
    const stops = [from, hub, ...(state === "refused" ? [from] : to ? [to] : [])];
    const flight = dot.animate(stops.map(({ x, y }) => ({ transform: `translate(${x}px, ${y}px)` })), { duration: FLIGHT_MS });
    flight.onfinish = () => dot.remove();
  }

  follow(() => "/api/map", {
    message: (flows) => {
      const now = Date.now();
      const total = flows.reduce((all, [, , , count]) => all + count, 0);
      recent = [...recent.filter((each) => now - each.at < 1000), { at: now, total }];
      const perSecond = recent.reduce((all, each) => all + each.total, 0);
      for (const client of clients.values()) client.busy = 0.8 * client.busy;
      for (const [sender, recipient, , count] of flows) {
        for (const id of [sender, recipient]) if (clients.has(id)) clients.get(id).busy += count;
      }
      draw();
      if (perSecond <= MOST_DOTS_A_SECOND) {
        for (const [sender, recipient, state, count] of flows) {
          for (let each = 0; each < count && clients.get(sender); each++) fly(clients.get(sender), clients.get(recipient), state);
        }
      }
    },
  });
  addEventListener("resize", draw);
  draw();
  await poll("/api/overview", (figures, failure) => {
    // An old verdict is not shown as one of now.
    const entry = ({ id, verdicts }) => [id, { busy: 0, ...clients.get(id), ...described(id, failure ? [] : verdicts) }];
    clients = new Map(figures?.clients.map(entry));
    problem = failure || (!figures.calls ? text("callsUnwatched") : clients.size ? "" : text("noClient"));
    draw();
  });
}
