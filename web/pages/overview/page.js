// The operators' overview, for whoever is woken at 3 a.m. From the top: do messages pass, whom to
// call, what went wrong. When the server is silent, the last figures stay.

import "./texts.js";
import { render } from "/vendor/lit-html.js";
import { poll } from "../api.js";
import { drawWith, update } from "../drawing.js";
import { learnNames } from "../names.js";
import { alertLine, failed } from "../parts.js";
import { whomToCall } from "./calls.js";
import { charts } from "./charts.js";
import { headline } from "./headline.js";
import { clientDays, counterRow, internals } from "./tables.js";

const PROOF_MS = 6000;

const state = { figures: null, counters: null, problem: "", proofTimer: 0 };

export async function show(main) {
  main.className = "page overview stack";
  drawWith(() => {
    if (state.figures) {
      render(overview(state), main);
    } else if (state.problem) {
      render(failed(state.problem), main);
    }
  });
  poll("/api/overview/counters", takeCounters);
  await poll("/api/overview", takeFigures);
}

// ---- requests ----

function takeCounters(found, problem) {
  const counters = problem ? found?.map((each) => ({ ...each, count: null })) : found;
  update(state, { counters });
}

async function takeFigures(figures, problem) {
  if (!problem) {
    await learnNames(partiesOf(figures));
  }
  clearTimeout(state.proofTimer);
  update(state, { figures, problem });
  // The server waits for a frozen router before it answers. Its last good news is then no proof.
  if (!problem && ["all", "some"].includes(figures.passing)) {
    state.proofTimer = setTimeout(() => update(state, { figures: unproven(figures) }), PROOF_MS);
  }
}

/** Returns the figures without what they say of the rooms, as the server would have made them. */
const unproven = (figures) => ({
  ...figures,
  passing: "unproven",
  rooms: "stale",
  recipient_calls: [],
  sender_calls: [],
  idle: [],
  overdue: null,
  clients: figures.clients.map((client) => ({ ...client, verdicts: [] })),
});

function partiesOf({ clients, calls, sender_calls }) {
  const allCalls = [...(calls ?? []), ...sender_calls];
  const named = allCalls.flatMap((call) => [call.client, call.recipient, ...(call.parties ?? [])]);
  return [...clients.map(({ id }) => id), ...named];
}

// ---- views ----

const overview = ({ figures, counters, problem }) => [
  alertLine(problem, "note bad"),
  headline(figures, !problem),
  whomToCall(problem ? { ...figures, rooms: "stale" } : figures, counters ?? []),
  counters ? counterRow(counters, figures) : "",
  figures.minutes ? charts(figures.minutes, figures.at) : "",
  clientDays((problem ? unproven(figures) : figures).clients),
  internals(figures),
];
