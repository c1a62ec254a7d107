// A form for any use case of a pack, from its JSON Schema. The usual fields come first, open. Below
// them, the model's tree shows what else is filled or required; the rest can be added.
//
// The message is the truth: each control shows what the message has, and a field that nobody filled
// is not in it.

import "./form/texts.js";
import { html } from "/vendor/lit-html.js";
import { usualField } from "./form/field.js";
import { group } from "./form/tree.js";
import { wayTo } from "./form/values.js";
import { victimCards } from "./form/victim-cards.js";
import { say, text } from "./texts.js";
import { USUAL } from "./usual.js";

export { idOf } from "./form/field.js";
export { fresh } from "./form/values.js";

/**
 * What a form remembers between two drawings: empty fields that were added, fields that were left,
 * and a code's search.
 */
export const newMemory = () => ({ added: new Set(), left: new Set(), search: null });

/**
 * Draws the use case `value`, and changes it in place. Call `synchronise` after each rendering.
 *
 * `model` is that of `guided`. Of the settings, `changed(true)` is called after each change, and
 * `changed(false)` to draw again. `faults` are those of the whole message, `path` is where `value`
 * stands in it, `memory` is of `newMemory`, and `author` is the client that writes. `isUpdate` says
 * that the message changes a known case.
 */
export function form(value, model, settings) {
  // Every view takes this context. `usualPaths` collects the fields that the tree must leave out.
  const context = { ...settings, value, model, usualPaths: [] };
  const sections = (USUAL[model.name] ?? []).map((each) => section(context, each));
  const victims = victimCards(context);
  return html`
    ${sections} ${victims} ${context.usualPaths.length ? html`<h2>${text("otherFields")}</h2>` : ""}
    ${group(context, { given: value, node: model.schema, at: context.path })}
  `;
}

function section(context, [heading, ...fields]) {
  const possible = fields.filter(([path]) => wayTo(context.model, context.value, path));
  if (!possible.length) {
    return "";
  }
  return html`
    <h2>${say(...heading)}</h2>
    <div class="usual">${possible.map((field) => usualField(context, field))}</div>
  `;
}
