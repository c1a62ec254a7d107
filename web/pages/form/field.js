// One field of the form: its label, its control, its hints and its faults.

import { html, nothing } from "/vendor/lit-html.js";
import { control } from "../controls.js";
import { label } from "../model.js";
import { say, text, told } from "../texts.js";
import { isIndex, isWithin, wayTo, writeAlong } from "./values.js";

export const idOf = (path) => path.replace(/[^\w]/g, "_");
export const titleOf = ({ model }, node, name) => label(model.resolve(node), name, model.resolve);

/** Returns what the specifications say of the field at a path of the message. */
export function guideOf({ model, path }, at) {
  const inUseCase = at.slice(path.length + 1).replace(/\[\d+\]/g, "");
  return model.guide.get(inUseCase) ?? {};
}

/** Forgets a field and all that is in it: other items take the places of a removed one. */
export function forget({ memory }, at) {
  for (const paths of [memory.added, memory.left]) {
    for (const each of paths) {
      if (isWithin(each, at)) {
        paths.delete(each);
      }
    }
  }
}

/**
 * Draws a field of usual.js. `write(way, written, codes)` replaces the plain way to write it.
 * `offerId` is the id of a field that is only offered, and has no place in the message yet.
 */
export function usualField(context, [path, ...ownLabel], { write, offerId } = {}) {
  const { model, value, author } = context;
  const at = `${context.path}.${path}`;
  const way = wayTo(model, value, path);
  const { node, given } = way.at(-1);
  const named = way.findLast(({ name }) => !isIndex(name));
  const words = ownLabel.length ? say(...ownLabel) : titleOf(context, named.node, named.name);
  const isRequired = way.every((step) => step.isRequired);
  if (!offerId) {
    context.usualPaths.push(at);
  }

  function set(written) {
    const { codes } = guideOf(context, at);
    if (write) {
      write(way, written, codes);
    } else {
      writeAlong(model, way, written, codes, author);
    }
    context.changed(true);
  }
  return fieldRow(context, { id: offerId ?? idOf(at), at, node, given, words, set, isRequired });
}

/** Draws the value `given` of the schema's `node`, at the path `at`, under the label `words`. */
export function fieldRow(context, field) {
  const { at, words, isRequired, remove, hint } = field;
  const id = field.id ?? idOf(context.usualPaths.includes(at) ? `${at}.again` : at);
  const isWrong = context.faults.errors.some((fault) => fault.path === at);
  const about = {
    ...field,
    id,
    guide: guideOf(context, at),
    memory: context.memory,
    draw: () => context.changed(false),
    bad: isWrong || nothing,
  };
  return html`<div class="field" data-path=${at}>
    <label for=${id} class=${isRequired ? "needed" : ""}>${words}</label> ${control(about)}
    ${remove || html`<span></span>`} ${hint} ${faultsAt(context, at)}
  </div>`;
}

export function hintsAt(context, at) {
  const { note, limits } = guideOf(context, at);
  return [note, limits].filter(Boolean).map((each) => html`<p class="hint">${told(each)}</p>`);
}

export function faultsAt({ faults }, at) {
  const isHere = (fault) => fault.path === at;
  const line = ({ rule, message }, look) =>
    html`<span class=${look}>${rule === "required" ? text("toFill") : message}</span>`;
  return [
    ...faults.errors.filter(isHere).map((fault) => line(fault, "fault")),
    ...faults.warnings.filter(isHere).map((fault) => line(fault, "fault warn")),
  ];
}
