/**
 * A sentence of the hub in French, by a table of patterns of the English ones. What stands for `$1`
 * is translated too where it is a sentence of its own. Of several, each is looked up. `unknown`
 * says what becomes of one that is not known.
 */
export function inFrench(sentence, table, unknown = (english) => english) {
  const found = table.find(([english]) => english.test(sentence));
  if (found) {
    return found[1].replace(/\$(\d)/g, (_, number) =>
      inFrench(found[0].exec(sentence)[number] ?? "", table, unknown),
    );
  }
  const [, first, mark, rest] = /^(.*?)([,;]) (.*)$/.exec(sentence) ?? [];
  if (!mark) {
    return unknown(sentence);
  }
  const gap = mark === ";" ? " ; " : ", ";
  return inFrench(first, table, unknown) + gap + inFrench(rest, table, unknown);
}
