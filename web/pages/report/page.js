// The operators' service report for a chosen period, on the screen and on A4.

import { html } from "/vendor/lit-html.js";
import { text } from "../texts.js";
import { count, day, lasted, moment, party, percent, waited } from "./cells.js";
import { dotted, errorTable, modelName } from "./errors.js";
import { showReport } from "./frame.js";
import { plots } from "./plots.js";
import { downloadLink, PERIOD, periods, section } from "./tables.js";
import { trialTables } from "./trial.js";

const client = (row) => party(row.client);
const vendorName = (row) => row.vendor;
const outageKind = (row) => text(`outage ${row.kind}`).replace(/^outage /, "");
const CONTACT = {
  client,
  vendorName,
  phoneNumber: (row) => row.phone,
  emailAddress: (row) => row.email,
};
const COUNTS = {
  "#deliveredCount": (row) => count(row.delivered),
  "#refusedCount": (row) => count(row.refused),
  "#expiredCount": (row) => count(row.expired),
  "#rejectedCount": (row) => count(row.rejected),
  "#parkedCount": (row) => count(row.parked),
  "#replayedCount": (row) => count(row.replayed),
};

export const show = (main) =>
  showReport(main, "/api/report", {
    title: "serviceReport",
    coverage: ({ service }) => service,
    clients: ({ service: { clients, certificates, outage_totals, versions }, errors, trial }) =>
      [clients, certificates, outage_totals, versions, errors.rows, trial.checked]
        .flat()
        .map((row) => row.client),
    fields: vendorChoice,
    view: report,
  });

/** The chosen vendor stays on offer if the directory has it no more, or could not be asked. */
function vendorChoice({ vendors, vendor }) {
  const names = new Set([vendors, vendor].flat().filter(Boolean));
  const option = (name) =>
    html`<option value=${name} ?selected=${name === vendor}>${name}</option>`;
  return html`<label
    >${text("vendorName")}
    <select name="vendor">
      <option value="">${text("allVendors")}</option>
      ${[...names].map(option)}
    </select>
  </label>`;
}

/** The lists that can be long come last, so that the first sheets can be read alone. */
function report({ service, errors, trial, rules, vendor }) {
  const missing = periods("missing", service.missing);
  if (!service.rows.length) {
    return [html`<p class="box">${text("nothingKnown")}</p>`, certificates(service), missing];
  }
  const vendorColumn = vendor ? {} : { vendorName };
  return [
    totals(service),
    timeTotals(service),
    html`<div class="row heading">
      ${vendor ? html`<p class="quiet">${text("vendorsCounts")}</p>` : ""} ${downloadLink("totals")}
    </div>`,
    plots(service.days),
    times(service),
    section("models", { model: (row) => modelName(row.model), ...COUNTS }, service.models),
    periods("hub_outages", service.hub_outages),
    periods("not_observed", service.not_observed),
    missing,
    outageTotals(service),
    section("silent", CONTACT, service.silent, text("silent what")),
    certificates(service),
    versionTotals(service),
    days(service),
    clients(service),
    outages(service),
    lostFields(service),
    versions(service),
    errorTable(errors, rules, vendorColumn),
    trialTables(trial, rules, vendorColumn),
  ];
}

const total = (name, value) => html`<p class="box"><b>${value || "–"}</b> ${text(name)}</p>`;

const totals = ({ rows: [counts], refused_share }) =>
  html`<section class="numbers" id="totals">
    ${total("deliveredCount", count(counts.delivered))}
    ${total("refusedCount", count(counts.refused))} ${total("refusedShare", percent(refused_share))}
    ${total("expiredCount", count(counts.expired))}
  </section>`;

const timeTotals = (service) =>
  html`<section class="numbers" id="timeTotals">
    ${total("hub_outages title", lasted(service.hub_outage_seconds))}
    ${total("notObservedTotal", lasted(service.not_observed_seconds))}
    ${total("missing title", lasted(service.missing_seconds))}
  </section>`;

const times = ({ to_inbox, to_acknowledgement }) =>
  section(
    "times",
    {
      "delayTo": (row) => text(row.name),
      "#messageCount": (row) => count(row.count),
      "#median/s": (row) => waited(row.p50),
      "#p95/s": (row) => waited(row.p95),
      "#p99/s": (row) => waited(row.p99),
    },
    [
      { name: "toInbox", ...to_inbox },
      { name: "toAcknowledgement", ...to_acknowledgement },
    ],
  );

const days = (service) =>
  section(
    "days",
    {
      "dayName": (row) => day(row.day),
      ...COUNTS,
      "#minutesMissing": (row) => count(row.missing_minutes),
    },
    service.days,
  );

const outageTotals = ({ outage_totals }) =>
  section(
    "outage_totals",
    {
      client,
      outageKind,
      "#howOften": (row) => count(row.count),
      "#inAll/s": (row) => lasted(row.seconds),
      "longestOutage": ({ longest }) => PERIOD.periodStart(longest),
      "longestEnd": ({ longest }) => PERIOD.periodEnd(longest),
    },
    outage_totals,
  );

function outages({ outages: listed, outage_totals }) {
  const isWhole = listed.length === outage_totals.reduce((sum, each) => sum + each.count, 0);
  const remark = isWhole ? "" : text("longestOnly");
  return section("outages", { client, outageKind, ...PERIOD }, listed, remark);
}

const certificates = (service) =>
  section(
    "certificates",
    { ...CONTACT, certificateEnd: (row) => day(row.ends_at) },
    service.certificates,
  );

const versionTotals = (service) =>
  section(
    "version_totals",
    {
      "packName": (row) => modelName(row.version),
      "#versionSenders": (row) => count(row.senders),
      "#versionReaders": (row) => count(row.readers),
      "lastUse": (row) => moment(row.last_used_at),
      "lastUser": (row) => party(row.last_client),
    },
    service.version_totals,
  );

const versions = (service) =>
  section(
    "versions",
    {
      packName: (row) => modelName(row.version),
      client,
      lastSent: (row) => moment(row.last_sent_at),
      lastReceived: (row) => moment(row.last_received_at),
    },
    service.versions,
  );

const lostFields = ({ lost_fields }) =>
  section(
    "lost_fields",
    {
      "model": (row) => modelName(row.model),
      "conversionWay": (row) => `${row.version} → ${row.recipient_version}`,
      "errorField": (row) => html`<code>${dotted(row.field)}</code>`,
      "#messageCount": (row) => count(row.count),
    },
    lost_fields,
  );

const clients = (service) =>
  section(
    "clients",
    {
      client,
      vendorName,
      "#sentCount": (row) => count(row.sent),
      "#receivedCount": (row) => count(row.received),
      "#connectedShare/%": (row) => percent(row.connected_share) || "?",
      "#inboxP95/s": (row) => waited(row.to_inbox.p95),
      "#acknowledgementP95/s": (row) => waited(row.to_acknowledgement.p95),
    },
    service.clients,
    text("clients what"),
  );
