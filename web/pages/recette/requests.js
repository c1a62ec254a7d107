// Starting a run, following it, and what the person does in it.

import { get, post, Refused } from "../api.js";
import { redraw, update } from "../drawing.js";
import { main } from "../shell.js";
import { language, say, text } from "../texts.js";
import { api, isLive, pageAddress, shownIndex, state } from "./state.js";
import { forgetTyped, unsavedActions } from "./typed.js";

const AGAIN_MS = 3000;
const CONFLICT = 409;
const QUESTIONS = {
  giveUp: say(
    "Abandonner ce cas ? Vous ne pourrez plus le reprendre, seulement le rejouer.",
    "Give this run up? You cannot resume it afterwards, only play the case again.",
  ),
  erase: say(
    "Vos notes et commentaires de cette étape seront effacés.",
    "Your ratings and comments of this step will be erased.",
  ),
  replace: say(
    "Ce cas est déjà commencé. L'abandonner, et le jouer depuis le début ?",
    "This case is already under way. Give that run up, and play it from the start?",
  ),
  skip: say(
    "Cette étape n'est pas finie. Passer quand même à la suivante ?",
    "This step is not finished. Go on to the next one anyway?",
  ),
  discard: say(
    "Les étapes suivantes dépendent de celle-ci : il faudra les rejouer.",
    "The later steps depend on this one, so you must play them again.",
  ),
  goOn: say("Continuer ?", "Go on?"),
};

let lastAction = Promise.resolve();

const pause = () => new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
const runAddress = (id) => api(`/runs/${encodeURIComponent(id)}?lang=${language()}`);
const showProblem = (error) => update(state, { problem: error.message });
const focus = (selector) => main.querySelector(selector)?.focus();

export const loadBooks = async () =>
  update(state, { books: (await get(api(`?lang=${language()}`))).books });
export const loadRun = async (id) => update(state, { run: await get(runAddress(id)) });

/** Opens the run whose id `begin` resolves to, if any. One run is opened at a time. */
async function openRun(begin) {
  if (state.isStarting) {
    return;
  }
  update(state, { isStarting: true });
  const id = await begin().catch(showProblem);
  update(state, { isStarting: false });
  if (id) {
    location.assign(pageAddress(id));
  }
}

export const startRun = (book, number) =>
  openRun(async () => {
    // Another tab may have changed who reads the inboxes, or have started this case.
    const [guest] = await Promise.all([get("/api/me"), loadBooks()]);
    const client = guest?.clients.find((each) => each.name === state.client.name);
    const replaces = state.books.find(({ key }) => key === book)?.cases[number].resumable ?? "";
    if (replaces && !confirm(QUESTIONS.replace)) {
      return null;
    }
    if (client?.player === "page" && !confirm(text("handOver"))) {
      return null;
    }
    return (await post(api("/runs"), JSON.stringify({ book, number, replaces }))).id;
  });

export const resumeRun = (id) =>
  openRun(async () => (await post(runAddress(id), JSON.stringify({ action: "resume" }))).id);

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
      saveTyped(); // also what was typed before a reload, or while the server was away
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

/** Runs requests one after the other, so that a comment is stored before its step is left. */
function inTurn(send) {
  update(state, { pendingActions: state.pendingActions + 1 });
  lastAction = lastAction
    .then(send)
    .then(() => true, showProblem)
    .finally(() => update(state, { pendingActions: state.pendingActions - 1 }));
  return lastAction;
}

async function postAction(action) {
  const run = await post(runAddress(state.run.id), JSON.stringify(action));
  state.problem = "";
  take(run);
}

async function postTyped() {
  for (const action of unsavedActions()) {
    await postAction(action).catch((error) => {
      if (error.status !== CONFLICT) {
        throw error;
      }
      showProblem(error); // its step has been played again, or the run is closed
    });
    forgetTyped(action);
  }
}

export const saveTyped = () => unsavedActions().length && inTurn(postTyped);

/** Returns the fields that name the shown attempt in an action. */
export const shownAttempt = () => ({
  step: shownIndex(),
  attempt: state.run.steps[shownIndex()].number,
});

/**
 * Sends an action on the shown step, and resolves to whether it was done. `lateFields` is called
 * when the action's turn has come.
 */
export function act(fields, lateFields = () => ({})) {
  const shown = shownAttempt();
  return inTurn(async () => {
    await postTyped();
    await postAction({ ...shown, ...fields, ...lateFields() });
  });
}

/** Shows a step, which changes nothing in the run. */
export function lookAt(index) {
  const isPlayed = isLive() && index === state.run.at;
  update(state, { viewedIndex: isPlayed ? null : index });
}

/** Shows the next step. After the step that is played, that also begins it. */
export async function goToNext() {
  const index = shownIndex();
  if (isLive() && index === state.run.at) {
    if (!state.run.steps[index].ended_at && !confirm(QUESTIONS.skip)) {
      return;
    }
    if (!(await act({ action: "go", step: index + 1 }))) {
      return;
    }
  }
  lookAt(index + 1);
  focus("h2");
}

/** Plays the shown step again ("redo"), or has the robot send its message again ("resend"). */
export async function repeatStep(action) {
  const index = shownIndex();
  await lastAction; // a rating may be on its way
  const [step, next] = state.run.steps.slice(index);
  const erasesRatings = action === "redo" && step.values.some((value) => value.mark);
  const discardsLaterSteps = next?.began_at && (action === "redo" || next.is_answer);
  const losses = [erasesRatings && QUESTIONS.erase, discardsLaterSteps && QUESTIONS.discard];
  const question = losses.filter(Boolean).join(" ");
  if (question && !confirm(`${question} ${QUESTIONS.goOn}`)) {
    return;
  }
  if (await act({ action, step: index, attempt: step.number })) {
    lookAt(index);
  }
}

export const giveUp = () => confirm(QUESTIONS.giveUp) && act({ action: "close" });

export async function markValue(value, mark) {
  const { path } = value;
  const index = shownIndex();
  function latestComment() {
    const latest = state.run.steps[index].values.find((each) => each.path === path);
    return { text: (latest ?? value).comment };
  }
  const pressed = document.activeElement;
  const isDone = await act({ action: "mark", path, mark }, latestComment);
  if (isDone && mark !== "right" && document.activeElement === pressed) {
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
  if (hasPassed && index === shownIndex() && index + 1 < steps.length) {
    goToNext();
  } else {
    focus("[aria-invalid=true], .next");
  }
}
