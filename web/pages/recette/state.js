// What the pages of the acceptance book know. A run's own state is the server's.

import { of } from "../shell.js";
import { language } from "../texts.js";

export const state = {
  client: null,
  books: [],
  run: null,
  viewedIndex: null, // the step that the person looks at, or null for the one that is played
  isStarting: false,
  pendingActions: 0,
  connected: null, // the software's connections by vhost, or null if nobody knows
  problem: "",
};

export const isLive = () => state.run.is_attended && !state.run.is_closed;
export const shownIndex = () => state.viewedIndex ?? (isLive() ? state.run.at : 0);

export const api = (path) => `/api${of(state.client.name, "recette")}${path}`;
export const pageAddress = (runId = "") =>
  `/recette/${encodeURIComponent(state.client.name)}/${runId}`;
export const reportAddress = (format, runIds = [state.run.id]) =>
  api(`/report.${format}?lang=${language()}&run=${runIds.map(encodeURIComponent).join(",")}`);
