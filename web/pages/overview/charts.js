// The deliveries and refusals of the last hour and the last day, as stacked bars.

import { html, svg } from "/vendor/lit-html.js";
import { clock, number } from "../names.js";
import { locale, text } from "../texts.js";

export const LEFT = 48;
export const RIGHT = 396;
export const TOP = 10;
export const BOTTOM = 100;
const PERIODS = [
  { name: "hour", stepSeconds: 60, count: 60 },
  { name: "day", stepSeconds: 1800, count: 48 },
];

export const charts = (minutes, now) =>
  html`<div class="charts">
    ${PERIODS.map((period) => chart(period.name, barsOf(minutes, now, period)))}
  </div>`;

/** Sums the minutes into a bar for each of the last `count` steps. */
function barsOf(minutes, now, { stepSeconds, count }) {
  const first = (Math.floor(now / stepSeconds) - count + 1) * stepSeconds;
  const width = (RIGHT - LEFT) / count;
  const bars = Array.from({ length: count }, (_, index) => ({
    at: first + index * stepSeconds,
    x: LEFT + index * width,
    width,
    forwarded: 0,
    refused: 0,
  }));
  for (const [at, forwarded, refused] of minutes) {
    const bar = bars[Math.floor((at - first) / stepSeconds)];
    if (bar) {
      bar.forwarded += forwarded;
      bar.refused += refused;
    }
  }
  return bars;
}

/** Returns the round number at which the vertical axis ends. */
export function axisEnd(values) {
  const highest = Math.max(2, ...values);
  const power = 10 ** Math.floor(Math.log10(highest));
  return [1, 2, 4, 6, 8, 10].find((step) => step * power >= highest) * power;
}

function chart(name, bars) {
  const end = axisEnd(bars.map((bar) => bar.forwarded + bar.refused));
  const heightOf = (value) => (value / end) * (BOTTOM - TOP);
  const quarters = [0, 1, 2, 3].map((part) => bars[(part * bars.length) / 4]);
  return html`<section class="box" id="chart-${name}">
    <h2>${text(`chart ${name}`)}</h2>
    <p>${legend("forwarded", bars)} · ${legend("refused", bars)}</p>
    <svg role="img" aria-label=${text(`chart ${name}`)} viewBox="0 0 400 122">
      ${[0, end / 2, end].map((level) => gridLine(level, BOTTOM - heightOf(level)))}
      ${quarters.map(({ x, at }) => svg`<text x=${x} y=${BOTTOM + 17}>${clock(at)}</text>`)}
      ${bars.map((bar) => stackedBar(bar, heightOf))}
    </svg>
    <p class="quiet">${text("chartWhat")}</p>
  </section>`;
}

function legend(kind, bars) {
  const total = bars.reduce((sum, bar) => sum + bar[kind], 0);
  return html`<span class=${kind}>■ ${text(`${kind}Ones`)} ${number(total)}</span>`;
}

export function gridLine(level, y) {
  const label = level.toLocaleString(locale(), { notation: "compact" });
  return svg`<line x1=${LEFT} x2=${RIGHT} y1=${y} y2=${y}></line>
    <text x=${LEFT - 6} y=${y + 4} text-anchor="end">${label}</text>`;
}

function stackedBar(bar, heightOf) {
  function block(kind, base) {
    if (!bar[kind]) {
      return "";
    }
    const height = Math.max(1, heightOf(bar[kind]));
    const y = base - height;
    return svg`<rect class=${kind} x=${bar.x} width=${bar.width - 1} y=${y} height=${height} />`;
  }
  return [block("forwarded", BOTTOM), block("refused", BOTTOM - heightOf(bar.forwarded))];
}
