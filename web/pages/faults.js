// A vendor's page "Errors": what the hub has refused or warned of, for the guest's own clients.

import { html } from "/vendor/lit-html.js";
import { day, party } from "./report/cells.js";
import { errorTable } from "./report/errors.js";
import { showReport } from "./report/frame.js";
import { periods } from "./report/tables.js";
import { trialTables } from "./report/trial.js";
import { text } from "./texts.js";

export const show = (main) =>
  showReport(main, "/api/errors", {
    title: "ownErrors",
    coverage: ({ since, until, missing }) => ({ since, until, missing }),
    clients: ({ rows, trial }) => [...rows, ...trial.checked].map((row) => row.client),
    view: (found) => [
      Object.entries(found.later).map(laterNote),
      found.other_vendor.map(otherVendorNote),
      errorTable(found, found.rules),
      trialTables(found.trial, found.rules),
      found.missing.length ? periods("missing", found.missing) : "",
    ],
  });

const laterNote = ([client, since]) =>
  html`<p class="note warn">${party(client)} ${text("addedAgain")} ${day(since)}.</p>`;

const otherVendorNote = (client) =>
  html`<p class="note warn">${party(client)} ${text("otherVendor")}</p>`;
