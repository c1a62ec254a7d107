// Clients around the hub; each message is a dot in the colour of its state. Beyond 20 a second, lines grow instead.

import { html, svg, render } from "/vendor/lit-html.js";
import { follow } from "./api.js";
import { short } from "./names.js";
import { text } from "./texts.js";

const MOST_DOTS_A_SECOND = 20;
const FLIGHT_MS = 900;
const CELL = { width: 96, height: 52 }, HUB_ROW = 96;
const SVG = "http://www.w3.org/2000/svg";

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
  main.className = "";
  main.tabIndex = 0; // a large map scrolls
  const clients = new Map(); // id → {x, y, busy}
  let recent = [], hub = null, hasMoved = false;
  render(html`<svg class="map" width="100%" role="img" aria-label=${text("mapWhat")}><g></g><g></g></svg>`, main);
  const picture = main.querySelector("svg"), [fixed, moving] = picture.children;
  const add = (id) => clients.has(id) || clients.set(id, { busy: 0 });

  function draw() {
    const ids = [...clients.keys()].sort((one, other) => short(one).localeCompare(short(other), "fr", { numeric: true }));
    const laid = layout(ids.length, main.clientWidth, main.clientHeight);
    hub = laid.hub;
    picture.setAttribute("height", laid.height);
    const all = ids.map((id, index) => Object.assign(clients.get(id), { id }, laid.places[index]));
    render(svg`${all.filter(({ busy }) => laid.isRing || busy > 0.1).map(({ x, y, busy }) =>
        svg`<line x1=${hub.x} y1=${hub.y} x2=${x} y2=${y} stroke-width=${1 + Math.min(12, busy / 4)}></line>`)}
      <circle class="client" cx=${hub.x} cy=${hub.y} r="28"></circle><text x=${hub.x} y=${hub.y}>hub</text>
      ${all.map(({ id, x, y }) => svg`<circle class="client" cx=${x} cy=${y} r="8"><title>${id}</title></circle><text x=${x} y=${y + 20}>${short(id)}</text>`)}
      ${hasMoved ? "" : svg`<text x=${hub.x} y=${hub.y + 44}>${text("quietNow")}</text>`}`, fixed);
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
    clients: (ids) => {
      clients.clear();
      ids.forEach(add);
      draw();
    },
    message: (flows) => {
      hasMoved = true;
      const now = Date.now();
      const total = flows.reduce((all, [, , , count]) => all + count, 0);
      recent = [...recent.filter((each) => now - each.at < 1000), { at: now, total }];
      const perSecond = recent.reduce((all, each) => all + each.total, 0);
      for (const client of clients.values()) client.busy = 0.8 * client.busy;
      for (const [sender, recipient, , count] of flows) {
        for (const id of [sender, recipient]) if (id && add(id)) clients.get(id).busy += count;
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
}
