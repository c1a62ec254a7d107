// The page that a visitor asked for before entering. The whole browser remembers it, because the
// link of an invitation usually opens in another tab.

const KEY = "asked page";
const KEPT_MS = 3600 * 1000;

/** Remembers this page. `client` is the client that its address names, if it names one. */
export function rememberPage(client) {
  const address = location.pathname + location.search;
  localStorage.setItem(KEY, JSON.stringify({ address, client, at: Date.now() }));
}

/** Forgets the page, and returns its address if it is recent and this guest may see it. */
export function takeAskedPage(guest) {
  const asked = JSON.parse(localStorage.getItem(KEY));
  localStorage.removeItem(KEY);
  if (!guest || !asked || Date.now() - asked.at > KEPT_MS) {
    return null;
  }
  const maySee = asked.client
    ? guest.clients.some(({ name, id }) => [name, id].includes(asked.client))
    : guest.is_operator;
  return maySee ? location.origin + asked.address : null;
}
