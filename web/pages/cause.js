// Why a message is refused, field by field, from the cause that the hub writes.

import { html } from "/vendor/lit-html.js";
import { labelsOf } from "./model.js";
import { language, text } from "./texts.js";

const NEXT_FAULT = /(?<=[.:]) (?=(?:\$|\/\w)\S* ?: |Autres erreurs|Further faults)/;
const FAULT = /^((?:\$|\/\w)\S*?) ?: (.*)$/s;
const IN_CONTENT = /^.*?\.message(?:\[\d+\])?\./;

/**
 * Returns the half of a cause that is in the page's language. The hub writes "French / English",
 * and both halves may have slashes, so the middle one divides them (clientlib/language.py).
 */
export function halfOf(both) {
  const parts = both.split(" / ");
  if (parts.length % 2) {
    return both;
  }
  const middle = parts.length / 2;
  return (language() === "fr" ? parts.slice(0, middle) : parts.slice(middle)).join(" / ");
}

/**
 * Returns the half of a refusal's cause ("French / English") that is in the page's language, with
 * short paths.
 */
export const causeOf = (cause) =>
  halfOf(cause).replaceAll("$.content[0].jsonContent.embeddedJsonContent.message.", "");

/**
 * The sentences of a cause. One about a field has its `path`, from the use case's root where it
 * lies in the content.
 */
export const sentencesOf = (cause) =>
  halfOf(cause)
    .split(NEXT_FAULT)
    .map((sentence) => {
      const [, path = "", message = sentence] = FAULT.exec(sentence) ?? [];
      return {
        path: path
          .replaceAll("/", ".")
          .replace(IN_CONTENT, "")
          .replace(/^\$?\.?/, ""),
        message,
      };
    });

/** `known` is the model that has the fields' labels, or null. */
export const causeList = (cause, known) =>
  html`<ul class="cause">
    ${sentencesOf(cause).map((sentence) => causeLine(sentence, known))}
  </ul>`;

function causeLine({ path, message }, known) {
  const label = path && labelsOf(known, path);
  const subject = path ? html`<b>${label || path}</b> : ` : "";
  return html`<li>${subject}${message} ${label ? quietPath(path) : ""}</li>`;
}

const quietPath = (path) => html`<span class="quiet code">${path}</span>`;

/**
 * Draws the fields that a conversion has lost or filled, under the text `title`. `known` is as for
 * `causeList`.
 */
export function fieldList(title, paths, known) {
  if (!paths.length) {
    return "";
  }
  return html`<div>
    <h3>${text(title)}</h3>
    <ul>
      ${paths.map((path) => html`<li>${labelsOf(known, path)} ${quietPath(path)}</li>`)}
    </ul>
  </div>`;
}
