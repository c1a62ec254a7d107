// The operators' service report for a chosen period, on the screen and on A4.

import { html } from "/vendor/lit-html.js";
import { duration, number, span } from "../names.js";
import { text } from "../texts.js";
import { dotted, errorTable, modelName } from "./errors.js";
import { day, moment, party, percent, section, showReport } from "./frame.js";
import { plots } from "./plots.js";

const LOST_FIELDS_SHOWN = 20;
const CONTACT = {
  client: (row) => party(row.client),
  vendorName: (row) => row.vendor,
  phoneNumber: (row) => row.phone,
  emailAddress: (row) => row.email,
};

export const show = (main) =>
  showReport(main, "/api/report", {
    title: "serviceReport",
    coverage: ({ service }) => service,
    clients: ({ service: { clients, certificates, outage_totals, versions }, errors }) =>
      [clients, certificates, outage_totals, versions, errors].flat().map((row) => row.client),
    fields: vendorChoice,
    view: report,
  });

const vendorChoice = ({ vendors, vendor }) =>
  html`<label
    >${text("vendorName")}
    <select name="vendor">
      <option value="">${text("allVendors")}</option>
      ${vendors.map((name) => html`<option value=${name} ?selected=${name === vendor}>${name}</option>`)}
    </select>
  </label>`;

function report({ service, errors, error_count, vendor }) {
  if (!service.rows.length) {
    return [html`<p class="box">${text("nothingKnown")}</p>`, certificates(service)];
  }
  return [
    totals(service),
    vendor ? html`<p class="quiet">${text("vendorsCounts")}</p>` : "",
    timeTotals(service),
    plots(service.days),
    times(service),
    models(service),
    periods("hubOutages", service.hub_outages),
    periods("notObserved", service.not_observed),
    outages(service),
    section("silentRooms", CONTACT, service.silent, text("silentRooms what")),
    certificates(service),
    versions(service),
    errorTable(errors, firstOf(errors.length, error_count)),
    lostFields(service),
    clients(service),
  ];
}

const firstOf = (shown, all) =>
  shown < all ? `${text("mostFrequent")} ${number(shown)} / ${number(all)}` : "";

const total = (name, value) => html`<p class="box"><b>${value}</b> ${text(name)}</p>`;

const totals = ({ rows: [counts], refused_share }) =>
  html`<section class="numbers" id="totals">
    ${total("deliveredCount", number(counts.delivered))}
    ${total("refusedCount", number(counts.refused))}
    ${total("refusedShare", refused_share === null ? "–" : percent(refused_share))}
    ${total("expiredCount", number(counts.expired))}
  </section>`;

const timeTotals = (service) =>
  html`<section class="numbers" id="timeTotals">
    ${total("hubOutageTotal", lasted(service.hub_outage_seconds))}
    ${total("notObservedTotal", lasted(service.not_observed_seconds))}
    ${total("missingTotal", lasted(service.missing_seconds))}
  </section>`;

/** Rounds whole seconds as `hubex report` does: from two minutes on, to the nearest minute. */
const lasted = (seconds) =>
  seconds < 120 ? `${number(seconds)}\u00a0s` : span(60 * Math.round(seconds / 60));

function waited(seconds) {
  if (seconds === null) {
    return "";
  }
  return seconds < 120 ? duration(1000 * seconds) : lasted(seconds);
}

const times = ({ to_inbox, to_acknowledgement }) =>
  section(
    "delays",
    {
      "delayTo": (row) => text(row.name),
      "#messageCount": (row) => number(row.count),
      "#median": (row) => waited(row.p50),
      "#p95": (row) => waited(row.p95),
      "#p99": (row) => waited(row.p99),
    },
    [
      { name: "toInbox", ...to_inbox },
      { name: "toAcknowledgement", ...to_acknowledgement },
    ],
  );

const models = (service) =>
  section(
    "volumes",
    {
      "model": (row) => modelName(row.model),
      "#deliveredCount": (row) => number(row.delivered),
      "#refusedCount": (row) => number(row.refused),
      "#expiredCount": (row) => number(row.expired),
      "#rejectedCount": (row) => number(row.rejected),
      "#parkedCount": (row) => number(row.parked),
      "#replayedCount": (row) => number(row.replayed),
    },
    service.models,
  );

const end = ({ until }) => (until ? moment(until) : text("stillLasts"));

const periods = (name, rows) =>
  section(
    name,
    { periodStart: (row) => moment(row.since), periodEnd: end },
    rows,
    text(`${name} what`),
  );

const outages = ({ outage_totals }) =>
  section(
    "outages",
    {
      "client": (row) => party(row.client),
      "outageKind": (row) => text(`outage ${row.kind}`).replace(/^outage /, ""),
      "#howOften": (row) => number(row.count),
      "#inAll": (row) => lasted(row.seconds),
      "longestOutage": ({ longest }) => html`${moment(longest.since)} – ${end(longest)}`,
    },
    outage_totals,
  );

const certificates = (service) =>
  section(
    "certificates",
    { ...CONTACT, certificateEnd: (row) => day(row.ends_at) },
    service.certificates,
  );

/** Draws a row for each version. The server has put each version's latest use first. */
function versions(service) {
  const names = [...new Set(service.versions.map((use) => use.version))];
  const users = (moments) => (uses) => {
    const own = uses.filter((use) => use[moments]);
    return own.length && own.map((use, index) => [index ? ", " : "", party(use.client)]);
  };
  function lastUse([{ client, last_sent_at, last_received_at }]) {
    const at = Math.max(new Date(last_sent_at), new Date(last_received_at));
    return html`${moment(at)}<br />${party(client)}`;
  }
  return section(
    "versions",
    {
      packName: ([{ version }]) => version,
      lastUse,
      versionSenders: users("last_sent_at"),
      versionReaders: users("last_received_at"),
    },
    names.map((name) => service.versions.filter((use) => use.version === name)),
  );
}

const lostFields = ({ lost_fields }) =>
  section(
    "losses",
    {
      "model": (row) => modelName(row.model),
      "conversionWay": (row) => `${row.version} → ${row.recipient_version}`,
      "errorField": (row) => html`<code>${dotted(row.field)}</code>`,
      "#messageCount": (row) => number(row.count),
    },
    lost_fields.slice(0, LOST_FIELDS_SHOWN),
    firstOf(LOST_FIELDS_SHOWN, lost_fields.length),
  );

const clients = (service) =>
  section(
    "byClient",
    {
      "client": (row) => party(row.client),
      "vendorName": (row) => row.vendor,
      "#sentCount": (row) => number(row.sent),
      "#receivedCount": (row) => number(row.received),
      "#connectedShare": ({ connected_share: share }) => (share === null ? "?" : percent(share)),
      "#inboxP95": (row) => waited(row.to_inbox.p95),
      "#acknowledgementP95": (row) => waited(row.to_acknowledgement.p95),
    },
    service.clients,
    text("byClient what"),
  );
