// What the packs on trial would have refused, and how many messages they have checked.

import { html } from "/vendor/lit-html.js";
import { number } from "../names.js";
import { text } from "../texts.js";
import { count, party } from "./cells.js";
import { dotted, field, modelName, OCCURRENCES, ruleWords } from "./errors.js";
import { section } from "./tables.js";

/** The reference of the pack on trial has no page for a field that is unknown to that pack. */
const triedField = (row) =>
  row.rule === "unknown" && !/(^|\.)other$/.test(row.field)
    ? html`<code>${dotted(row.field)}</code>`
    : field({ ...row, versions: [row.version] });

/** Draws nothing if there was no trial. `more` has further columns. */
export function trialTables({ rows, left_out, checked }, rules, more = {}) {
  if (!checked.length) {
    return "";
  }
  const subject = {
    client: (row) => party(row.client),
    ...more,
    vhostName: (row) => modelName(row.vhost),
    trialPack: (row) => row.version,
    model: (row) => modelName(row.model),
  };
  return [
    section(
      "trial_errors",
      {
        ...subject,
        "errorField": triedField,
        "errorRule": ({ rule }) => ruleWords(rule, rules),
        "#howOften": (row) => count(row.count),
        "#checkedCount": (row) => count(row.checked),
        ...OCCURRENCES,
      },
      rows,
      [text("trial_errors what"), left_out ? ` ${text("rarerErrors")} ${number(left_out)}.` : ""],
    ),
    section(
      "trial_checked",
      {
        ...subject,
        "model": (row) => modelName(row.model) || text("sentNothing"),
        "#checkedCount": (row) => count(row.checked),
        "#wouldBeRefused": (row) => count(row.refused),
        "#uncheckedCount": (row) => count(row.unchecked),
      },
      checked,
      text("trial_checked what"),
    ),
  ];
}
