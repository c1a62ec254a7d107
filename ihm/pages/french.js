/**
 * A sentence of the hub in French, by a table of patterns of the English ones. What stands for `$1` is translated too where
 * it is a sentence of its own. One that is not known stays English; of several, each is looked up.
 */
export function inFrench(sentence, table) {
  const found = table.find(([english]) => english.test(sentence));
  if (found) return found[1].replace(/\$(\d)/g, (_, number) => inFrench(found[0].exec(sentence)[number] ?? "", table));
  const [, first, mark, rest] = /^(.*?)([,;]) (.*)$/.exec(sentence) ?? [];
  return mark ? `${inFrench(first, table)}${mark === ";" ? " ;" : mark} ${inFrench(rest, table)}` : sentence;
}
