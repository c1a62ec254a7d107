// The files beside these pages, each read once; and addresses of places:
// #/RC-EDA/qualification.victims?v2

import { partsOf } from "./pages/shell.js";

const files = new Map();

async function read(name, how) {
  const answer = await fetch(name);
  if (!answer.ok) {
    throw new Error(`${name}: HTTP ${answer.status}`);
  }
  return answer[how]();
}

/** A JSON file, or with `how` "text" a text. */
export function load(name, how = "json") {
  if (!files.has(name)) {
    const reading = read(name, how);
    reading.catch(() => files.delete(name)); // so that the next one tries again
    files.set(name, reading);
  }
  return files.get(name);
}

export const packs = () => load("data/packs.json");

/**
 * {page, rest, wanted, pack} of the address; `pack` is the one that the hub uses where the address
 * names none that is there.
 */
export async function place() {
  const [path, wanted] = location.hash.slice(1).split("?");
  const [page = "", ...rest] = partsOf(path);
  const all = await packs();
  const usual = all.find((each) => each.is_default) ?? all.at(-1);
  return {
    page,
    rest,
    wanted,
    all,
    usual,
    pack: all.find((each) => each.name === wanted) ?? usual,
  };
}

/** The address of a place in the pack that is shown. */
export function to(here, ...parts) {
  const path = parts.map((part) => encodeURIComponent(part)).join("/");
  return `#/${path}${here.pack === here.usual ? "" : `?${here.pack.name}`}`;
}

export const packNames = (here) => here.all.map((each) => each.name);

/** Returns the same place in another pack. */
export const inPack = (here, name) => ({
  ...here,
  pack: here.all.find((each) => each.name === name),
});

/** Finds a model in the pack that is shown, by its root or by the name that any pack gives it. */
export function modelNamed({ pack, all }, name) {
  const named = [pack, ...all].flatMap((each) => each.models).find((each) => each.name === name);
  return pack.models.find((each) => each.root === (named?.root ?? name));
}

/** Returns the paths from the root down to a field: "a", "a.b", "a.b.c". */
export const pathsDownTo = (path) =>
  path.split(".").map((_, at, steps) => steps.slice(0, at + 1).join("."));
