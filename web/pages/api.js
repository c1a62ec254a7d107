// Questions to the server, and its stream of changes.

import { text, told } from "./texts.js";

const AGAIN_MS = 2000;
const TIMEOUT_MS = 30000;
const pause = () => new Promise((resolve) => setTimeout(resolve, AGAIN_MS));

/** What the server refused, with its sentence in the page's language. */
export class Refused extends Error {
  constructor(status, body) {
    super(told(body?.error) || `HTTP ${status}`);
    this.status = status;
  }
}

/**
 * What only reads is asked again until the server answers; with `options`, a server that is away is
 * an error.
 */
async function asked(address, options) {
  let answer = null;
  while (!answer) {
    try {
      answer = await fetch(address, options);
    } catch {
      if (options) {
        throw Object.assign(new Error(text("away")), { status: 0 });
      }
      await pause();
    }
  }
  if (answer.ok) {
    return answer;
  }
  if (answer.status === 401 && !options) {
    // the invitation ended: the page then says how to enter, and keeps its address
    location.reload();
    return new Promise(() => {});
  }
  let body = null;
  try {
    body = await answer.json();
  } catch {
    /* nothing that a person could read */
  }
  throw new Refused(answer.status, body);
}

export const get = async (address, options) => (await asked(address, options)).json();
export const getText = async (address) => (await asked(address)).text();
export const getFile = async (address) => (await asked(address, {})).blob();
export const post = async (address, body = "", options = {}) =>
  (await asked(address, { method: "POST", body, ...options })).json();
export const postText = async (address, body) =>
  (await asked(address, { method: "POST", body })).text();

/**
 * Asks again and again while the page is seen. `take` gets the last answer (null before the first),
 * and what failed since.
 */
export async function poll(address, take) {
  for (let last = null; ; await pause()) {
    if (last && document.hidden) {
      continue;
    }
    let problem = "";
    try {
      last = await get(address, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    } catch (error) {
      if (error.status === 401) {
        return location.reload();
      }
      problem = error.status ? error.message : text("silent");
    }
    await take(last, problem);
  }
}

/**
 * Follows server-sent events while the page is seen: browsers allow six connections a host, and a
 * hidden tab would hold one. `address(last)` is asked for each connection; `on` has a function for
 * each kind of event.
 */
export function follow(address, on, lost = () => {}) {
  let source = null;
  let last = null;
  const open = () => {
    if (source || document.hidden) {
      return;
    }
    source = new EventSource(address(last));
    source.onopen = () => lost(false);
    source.onerror = () => {
      lost(true);
      if (source?.readyState === EventSource.CLOSED) {
        source = null;
        setTimeout(reopen, AGAIN_MS);
      }
    };
    for (const [kind, take] of Object.entries(on)) {
      source.addEventListener(kind, (event) => {
        last = event.lastEventId || last;
        take(JSON.parse(event.data));
      });
    }
  };
  // An EventSource does not tell why it was refused: the invitation may have ended.
  const reopen = () =>
    get("/api/me", {}).then((guest) => (guest ? open() : location.reload()), open);
  document.addEventListener("visibilitychange", () => {
    if (!document.hidden) {
      return open();
    }
    source?.close();
    source = null;
  });
  open();
}
