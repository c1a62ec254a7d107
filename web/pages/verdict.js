// The server's verdict on a text, for the pages that check and write messages.

import { placeOfFault } from "./places.js";
import { text } from "./texts.js";

/** Returns a verdict as marks of the editor. */
export function marks(written, verdict) {
  if (!verdict) {
    return [];
  }
  const mark = (fault, severity) => ({
    ...placeOfFault(written, fault),
    message: fault.message,
    severity,
  });
  return [
    ...verdict.errors.map((fault) => mark(fault, "error")),
    ...verdict.warnings.map((fault) => mark(fault, "warning")),
  ];
}

/** Returns "Valide, 1 avertissement". */
export function summary({ errors, warnings }) {
  const count = ({ length }, one, several) => `${length} ${text(length > 1 ? several : one)}`;
  const first = errors.length ? count(errors, "error", "errors") : text("valid");
  return warnings.length ? `${first}, ${count(warnings, "warning", "warnings")}` : first;
}
