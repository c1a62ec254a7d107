// Starting a run, following it, and what the person does in it.

import { get, post, Refused } from "../api.js";
import { redraw, update } from "../drawing.js";
import { main } from "../shell.js";
import { language, text } from "../texts.js";
import { api, isLive, pageAddress, shownIndex, state } from "./state.js";

const AGAIN_MS = 3000;

let lastAction = Promise.resolve();

const pause = () => new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
const runAddress = (id) => api(`/runs/${encodeURIComponent(id)}?lang=${language()}`);
const showProblem = (error) => update(state, { problem: error.message });
const focus = (selector) => main.querySelector(selector)?.focus();

export const loadBooks = async () =>
  update(state, { books: (await get(api(`?lang=${language()}`))).books });
export const loadRun = async (id) => update(state, { run: await get(runAddress(id)) });

export async function startRun(book, number) {
  try {
    // A run hands the inboxes to the software. Another tab may have changed who reads them.
    const guest = await get("/api/me");
    const client = guest?.clients.find((each) => each.name === state.client.name);
    if (client?.player === "page" && !confirm(text("handOver"))) {
      return;
    }
    const run = await post(api("/runs"), JSON.stringify({ book, number }));
    location.assign(pageAddress(run.id));
  } catch (error) {
    showProblem(error);
  }
}

export async function followSoftware() {
  while (true) {
    const answer = document.hidden ? null : await get(api("/software")).catch(() => null);
    if (answer) {
      update(state, { connected: answer.connected });
    }
    await pause();
  }
}

/** Shows each change of the run until it is closed. Throws if the server refuses. */
export async function followRun() {
  while (!state.run.is_closed) {
    try {
      take(await get(`${runAddress(state.run.id)}&after=${state.run.changed_at}`));
    } catch (error) {
      if (error instanceof Refused && error.status < 500) {
        throw error;
      }
      await pause();
    }
  }
}

function take(run) {
  if (run.changed_at >= state.run.changed_at) {
    state.run = run;
  }
  redraw();
}

/**
 * Sends an action on the shown step, and resolves to whether it was done. Actions go one after the
 * other, so that a comment is stored before its step is left. `lateFields` is called when the
 * action's turn has come.
 */
export function act(fields, lateFields = () => ({})) {
  const step = shownIndex();
  const attempt = state.run.steps[step].number;
  lastAction = lastAction.then(() => postAction({ step, attempt, ...fields, ...lateFields() }));
  return lastAction;
}

async function postAction(action) {
  const run = await post(runAddress(state.run.id), JSON.stringify(action)).catch(showProblem);
  if (run) {
    state.problem = "";
    take(run);
  }
  return Boolean(run);
}

export async function goToStep(step) {
  if (!isLive()) {
    update(state, { viewedIndex: step });
  } else if (await act({ action: "go", step })) {
    focus("h2");
  }
}

export async function markValue(value, mark) {
  const { path } = value;
  function latestComment() {
    const latest = state.run.steps[state.run.at].values.find((each) => each.path === path);
    return { text: (latest ?? value).comment };
  }
  const isDone = await act({ action: "mark", path, mark }, latestComment);
  if (isDone && mark !== "right") {
    focus(`input[data-path="${CSS.escape(path)}"]`);
  }
}

/** Marks the other values as right, and goes on unless something is still missing or wrong. */
export async function markRest() {
  const index = shownIndex();
  if (!(await act({ action: "rest" }))) {
    return;
  }
  const { steps } = state.run;
  const hasPassed = ["conforme", "avec réserves"].includes(steps[index].verdict);
  if (hasPassed && index + 1 < steps.length) {
    goToStep(index + 1);
  } else {
    focus("[aria-invalid=true], .next");
  }
}
