// A vendor's page "Errors": what the hub has refused or warned of, for the guest's own clients.

import { html } from "/vendor/lit-html.js";
import { errorTable } from "./report/errors.js";
import { day, party, showReport } from "./report/frame.js";
import { text } from "./texts.js";

export const show = (main) =>
  showReport(main, "/api/errors", {
    title: "ownErrors",
    coverage: (found) => found,
    clients: ({ rows }) => rows.map((row) => row.client),
    view: ({ rows, later, other_vendor }) => [
      Object.entries(later).map(laterNote),
      other_vendor.map(otherVendorNote),
      errorTable(rows, text("mistakes what")),
    ],
  });

const laterNote = ([client, since]) =>
  html`<p class="note warn">${party(client)} ${text("addedAgain")} ${day(since)}.</p>`;

const otherVendorNote = (client) =>
  html`<p class="note warn">${party(client)} ${text("otherVendor")}</p>`;
