// What the open message says: as labels and values, as JSON, as XML, and the hub's log of it.

import { html } from "/vendor/lit-html.js";
import { fieldList } from "../cause.js";
import { redraw, update } from "../drawing.js";
import { rootIn } from "../model.js";
import { counted, duration, exact, short } from "../names.js";
import { reading } from "../reading.js";
import { language, text, told } from "../texts.js";
import { isOwn, state } from "./state.js";

const TABS = { reading: text("reading"), json: "JSON", xml: "XML", journal: text("journal") };

export const contentBox = (opened) => html`
  <div class="box stack">
    <div class="tabs" role="tablist">${Object.keys(TABS).map(tabButton)}</div>
    <div role="tabpanel" class="reading">${tabPanel(opened)}</div>
    ${opened.content?.robot_pack && !opened.conversion ? robotHint(opened.content) : ""}
  </div>
`;

const tabButton = (tab) =>
  html`<button
    role="tab"
    aria-selected=${tab === state.tab}
    @click=${() => update(state, { tab }, "detail")}
  >
    ${TABS[tab]}
  </button>`;

const robotHint = ({ format, robot_pack }) =>
  html`<p class="hint">${text("robotsCopy")} ${format.toUpperCase()}, ${robot_pack}.</p>`;

function tabPanel(opened) {
  if (state.tab === "journal") {
    return journal(opened.stages);
  }
  if (opened.conversion) {
    return bothSides(opened);
  }
  return opened.content ? body(opened.content) : noBody(opened.message);
}

function body(content) {
  const asWritten = html`<pre>${content.texts[content.format]}</pre>`;
  if (state.tab === "reading") {
    const verdict = content.verdict[language()];
    const fields = reading(content.pack, content, verdict, () => redraw("detail"));
    // A body that has no fields to show, such as broken JSON, is shown as it was sent.
    return html`${fields}${rootIn(content) ? "" : asWritten}`;
  }
  const written = content.texts[state.tab];
  if (!written) {
    return asWritten;
  }
  return html`<pre>${state.tab === "json" ? pretty(written) : written}</pre>`;
}

function pretty(written) {
  try {
    return JSON.stringify(JSON.parse(written), null, 2);
  } catch {
    return written;
  }
}

function noBody(message) {
  const why = isOwn(message) ? "noCopy" : "bodyWithSoftware";
  return html`<p class="quiet">${text(state.client.playable ? why : "statesOnly")}</p>`;
}

function bothSides({ message, conversion, models }) {
  const noOriginal = isOwn(message)
    ? noBody(message)
    : html`<p class="quiet">${text("originalWithSender")}</p>`;
  const side = (heading, party, contents, placeholder) =>
    html`<div class="reading stack">
      <h3>${text(heading)} ${short(party)}</h3>
      ${contents.length ? contents.map(namedBody) : placeholder}
    </div>`;
  return html`<div class="stack conversion">
    ${changes(conversion, models)}
    <div class="pair">
      ${side("sentBy", message.sender, conversion.sent, noOriginal)}
      ${side("arrivedAt", message.recipient, conversion.arrived, noBody(message))}
    </div>
  </div>`;
}

const namedBody = (content) => html`
  <p>
    <b>${content.model}</b>
    <span class="quiet">${content.pack}, ${content.format.toUpperCase()}</span>
  </p>
  ${body(content)}
`;

/** Draws one line about a conversion, which unfolds into the lost and the filled fields. */
function changes({ lost, filled }, models) {
  const losses = lost.length
    ? html`<b class="warn">${counted(lost.length, "lostCount")}</b>`
    : text("noLoss");
  const fillings = filled.length ? `, ${counted(filled.length, "filledCount")}` : "";
  const line = html`${text("converted")} ${losses}${fillings}`;
  if (!lost.length && !filled.length) {
    return html`<p>${line}</p>`;
  }
  return html`<details>
    <summary>${line}</summary>
    <div class="pair changes">
      ${fieldList("lostFields", lost, models.sent)} ${fieldList("filled", filled, models.arrived)}
    </div>
  </details>`;
}

const journal = (stages) =>
  html`<div class="scroll">
    <table>
      <tr>
        <th>${text("time")}</th>
        <th>${text("state")}</th>
      </tr>
      ${stages.map(stageRow)}
    </table>
  </div>`;

const stageRow = ({ at, what, detail, queue, duration_ms }) =>
  html`<tr>
    <td>${exact(at)}</td>
    <td>
      ${told(what)} ${told(detail)}
      <span class="quiet code">${queue} ${duration_ms ? duration(duration_ms) : ""}</span>
    </td>
  </tr>`;
