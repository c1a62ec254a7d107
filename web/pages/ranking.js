// The search by words, for the form and the specifications. No DOM.
//
// Invariant: a result `isSure` only if it says every word that was asked, in the same sense. "hors
// AVC" is no sure result for "AVC", nor "involontaire" for "volontaire". Only a sure result may be
// taken without the person choosing it.

import { ENGLISH, JARGON } from "./jargon.js";

const SMALL = new Set(
  "a au aux d de des du en et l la le les ou par pour sur dans un une probable suspicion".split(
    " ",
  ),
);
const DENIALS = new Set("hors hormis sans non sauf pas ne ni aucun aucune excepte".split(" "));
/** What a result costs; the cheapest is first. From `part` on it is not sure. */
const COST = {
  sameCode: -1e3,
  sameLabel: -100,
  word: 1,
  depth: 3,
  laterMeaning: 20,
  inParent: 100,
  beginning: 1e3,
  part: 1e5,
  missing: 1e7,
  opposite: 1e9,
};
const FEWEST_LETTERS = 3; // of a beginning that is trusted

/** Returns a text without case and accents. */
export const plain = (text) =>
  text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase().replaceAll("œ", "oe");
/** Drops the endings of plural and feminine. */
const stemOf = (word) =>
  word
    .replace(/(?<=..[^e])aux$/, "al")
    .replace(/(?<=...)[sx]$/, "")
    .replace(/(?<=....)e+$/, "");

/**
 * Splits a text into words. "non" denies the next one, "sans" and its like the rest of their
 * clause.
 */
function wordsOf(text) {
  const words = [];
  const undotted = plain(text).replace(/(?<=\b[a-z])\.(?=[a-z](?![\w-]))/g, ""); // A.V.C.
  let denial = "";
  for (const word of undotted.match(/[\p{L}\d]+(\.\d+)*|[,;()/]| [-–] /gu) ?? []) {
    if (!/[\p{L}\d]/u.test(word)) {
      denial = "";
    } else if (DENIALS.has(word) || word === "avec") {
      denial = DENIALS.has(word) ? word : "";
      words.push({ stem: word, isDenied: false, isLink: true });
    } else {
      words.push({ stem: stemOf(word), isDenied: denial !== "", isLink: SMALL.has(word) });
      if (denial === "non") {
        denial = "";
      }
    }
  }
  return words;
}

/**
 * Returns the words that count in a question. The last one always does: "malaise sans", "classe D".
 */
const asked = (text) =>
  wordsOf(text).filter((word, at, all) => !word.isLink || at === all.length - 1);

const sayingsOf = (table) =>
  Object.entries(table)
    .flatMap(([said, meant]) =>
      said.split(",").map((each) => ({ said: asked(each), meanings: meant.split(",").map(asked) })),
    )
    .sort((one, other) => other.said.length - one.said.length);
/** English words count on the English pages only: in French, "car" begins "cardiaque". */
const SAYINGS = { fr: sayingsOf(JARGON), en: sayingsOf({ ...JARGON, ...ENGLISH }) };

/** Cuts a question into terms: a word, or the longest of the sayings with its meanings. */
function termsOf(words, sayings) {
  if (!words.length) {
    return [];
  }
  const isSaid = ({ stem, isDenied }, at) =>
    stem === words[at]?.stem && words[at].isDenied === (isDenied || words[0].isDenied);
  const { said, meanings } = sayings.find((each) => each.said.every(isSaid)) ?? {
    said: [words[0]],
    meanings: [],
  };
  const isTurned = words[0].isDenied !== said[0].isDenied; // "sans PC"
  const turned = meanings.map((meaning) =>
    meaning.map((word) => ({ ...word, isDenied: word.isDenied !== isTurned })),
  );
  return [
    { words: words.slice(0, said.length), meanings: turned },
    ...termsOf(words.slice(said.length), sayings),
  ];
}

const spelled = (words) => words.map((word) => word.stem).join(" ");

const read = new WeakMap();
function entryOf(row) {
  if (!read.has(row)) {
    const [code, label, ...parents] = row;
    const steps = code.split(/\.(?!\d)/);
    const labelled = wordsOf(label ?? "");
    const own = [...labelled, ...wordsOf(steps.pop())];
    const around = wordsOf([...parents, ...steps].join(","));
    const claims = labelled.filter(
      (word) => !word.isLink && !word.isDenied && word.stem !== stemOf("autre"),
    );
    const text = spelled([...own, ...around]);
    // the general before the special
    const cost = claims.length * COST.word + parents.length * COST.depth;
    read.set(row, {
      code: plain(code),
      label: spelled(labelled),
      own,
      around,
      text,
      cost,
      subject: claims[0]?.stem ?? "",
    });
  }
  return read.get(row);
}

/**
 * Returns what a word costs in an entry. `beginning` and `part` are its prices where it is not a
 * whole word.
 */
function wordCost({ stem, isDenied }, entry, beginning, part) {
  if (!entry.text.includes(stem)) {
    return COST.missing;
  }
  let best = COST.missing;
  for (const [words, cost] of [
    [entry.own, 0],
    [entry.around, COST.inParent],
  ]) {
    const begun = words.filter((word) => word.stem.startsWith(stem));
    const agreeing = begun.filter((word) => word.isDenied === isDenied);
    if (agreeing.length) {
      best = Math.min(best, cost + (agreeing.some((word) => word.stem === stem) ? 0 : beginning));
    } else if (begun.length && best === COST.missing) {
      return COST.opposite;
    }
  }
  return Math.min(best, part);
}

/**
 * Returns the cost of a term's best reading. Jargon is no beginning: "CO" does not ask for
 * "conscience".
 */
function termCost({ words, meanings }, entry) {
  const costOf = (some, ...prices) => {
    const costs = some.map((word) => wordCost(word, entry, ...prices));
    return costs.includes(COST.missing) ? COST.missing : Math.max(...costs);
  };
  const isShort = words[0].stem.length < FEWEST_LETTERS;
  const readings = [
    costOf(
      words,
      meanings.length || isShort ? COST.part : COST.beginning,
      isShort ? COST.missing : 2 * COST.part,
    ),
    ...meanings.map((meaning) => costOf(meaning, COST.missing, COST.missing)),
  ];
  const found = readings.flatMap((cost, at) =>
    cost === COST.missing ? [] : [cost + Math.max(0, at - 1) * COST.laterMeaning],
  );
  return found.length ? Math.min(...found) : COST.missing;
}

/**
 * Returns {row, isSure} for the `rows` ([code, label, …parents]) that answer a question, best
 * first; all of them for no question. Where none is sure, those with only some of the words are
 * offered too.
 */
export function ranked(rows, question, language = "fr") {
  const words = asked(question);
  const terms = termsOf(words, SAYINGS[language]);
  const code = plain(question.trim());
  const label = spelled(wordsOf(question));
  if (!terms.length) {
    return rows.map((row) => ({ row, isSure: false }));
  }
  const all = rows.map((row) => {
    const entry = entryOf(row);
    const costs = terms.map((term) => termCost(term, entry));
    const aside = words.some(({ stem }) => entry.subject.startsWith(stem)) ? 0 : COST.word;
    const base = entry.cost + (entry.label === label ? COST.sameLabel : aside);
    const total = costs.reduce((sum, each) => sum + each, base);
    const cost = entry.code === code ? COST.sameCode : total;
    const isSure = entry.code === code || costs.every((each) => each < COST.part);
    return { row, cost, isSure, lacks: costs.filter((each) => each === COST.missing).length };
  });
  const mayLack = all.some((each) => each.isSure) ? 0 : terms.length - 1;
  const found = all
    .filter((each) => each.lacks <= mayLack)
    .sort((one, other) => one.cost - other.cost);
  const [best] = found;
  // Only a person may call a case mild: "brûlure" does not say "sans critère de gravité".
  const playsDown =
    best &&
    best.cost !== COST.sameCode &&
    !words.some(({ stem, isDenied }) => isDenied || DENIALS.has(stem)) &&
    entryOf(best.row).own.some(({ stem, isDenied }) => isDenied && stem.startsWith("grav"));
  return playsDown ? found.map((each) => ({ ...each, isSure: false })) : found;
}
