// The report's plots by day. A day with missing hours is hatched, so that it never reads as zero.

import { html, svg } from "/vendor/lit-html.js";
import { number } from "../names.js";
import { axisEnd, BOTTOM, gridLine, LEFT, RIGHT, TOP } from "../overview/charts.js";
import { locale, text } from "../texts.js";

const LABELS = 4;
const LABEL_WIDTH = 70;
const LABEL = new Intl.DateTimeFormat(locale(), { dateStyle: "short", timeZone: "UTC" });
/** The axis of the overview ends at 2 at least. That of shares counts thousandths of a per cent. */
const SHARE_STEPS = 1000;

const refusedPercent = ({ refused, refused_share }) =>
  refused === null ? null : 100 * refused_share;

export const plots = (days) =>
  html`<div class="charts">
    ${plot("deliveredByDay", "forwarded", days, (day) => day.delivered)}
    ${plot("refusedByDay", "refused", days, refusedPercent, SHARE_STEPS)}
  </div>`;

function plot(name, look, days, valueOf, stepsInOne = 1) {
  const scale = days.some(valueOf) ? stepsInOne : 1;
  const end = axisEnd(days.map((day) => scale * valueOf(day))) / scale;
  const heightOf = (value) => (value / end) * (BOTTOM - TOP);
  const step = (RIGHT - LEFT) / days.length;
  const width = days.length > 100 ? step : 0.85 * step;
  const labelEvery = Math.ceil(days.length / LABELS);

  function column(day, index) {
    const x = LEFT + index * step;
    const value = valueOf(day);
    const height = value ? Math.max(1, heightOf(value)) : 0;
    const label = LABEL.format(new Date(day.day));
    const hasLabel = index % labelEvery === 0 && x < RIGHT - LABEL_WIDTH;
    return svg`<g>
      <title>${label} · ${figure(value, day)}</title>
      ${day.missing_minutes ? svg`<rect class="unseen" x=${x} width=${step} y=${TOP} height=${BOTTOM - TOP} />` : ""}
      ${value ? svg`<rect class=${look} x=${x} width=${width} y=${BOTTOM - height} height=${height} />` : ""}
      ${hasLabel ? svg`<text x=${x} y=${BOTTOM + 17}>${label}</text>` : ""}
    </g>`;
  }

  return html`<section class="box" id=${name}>
    <h2>${text(name)}</h2>
    <svg role="img" aria-label=${text(name)} viewBox="0 0 400 122">
      ${look === "forwarded" ? hatching : ""}
      ${[0, end / 2, end].map((level) => gridLine(level, BOTTOM - heightOf(level)))}
      ${days.map(column)}
    </svg>
    ${days.some((day) => day.missing_minutes) ? html`<p class="hint">${text("hatched")}</p>` : ""}
  </section>`;
}

/** The first plot defines this pattern for both. */
const hatching = svg`<pattern id="hatched" width="5" height="5" patternUnits="userSpaceOnUse"
  patternTransform="rotate(45)"><line y2="5" /></pattern>`;

function figure(value, { missing_minutes }) {
  if (value === null) {
    return text("missingDay");
  }
  const missing = missing_minutes ? ` (${number(missing_minutes)} ${text("missingMinutes")})` : "";
  // As in the totals, only nothing is shown as 0.
  return number(value && Math.max(value, 0.01), 2) + missing;
}
