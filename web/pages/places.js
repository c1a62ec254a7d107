// Where a fault's path stands in a text: "$.content[0].jsonContent" in JSON, "/edxlDistribution/content[1]" in XML.

/** {from, to} of the value at a path, or of the nearest one above it. */
export function place(written, path) {
  const found = written.trimStart().startsWith("<") ? inXml(written, path) : inJson(written, path);
  return found ?? { from: 0, to: Math.min(1, written.length) };
}

const steps = (path) => [...path.matchAll(/([^.[\]/$]+)|\[(\d+)\]/g)].map((each) => (each[2] === undefined ? each[1] : Number(each[2])));

function inJson(written, path) {
  const wanted = steps(path);
  let at = 0, best = null;
  const blanks = () => { while (/\s/.test(written[at] ?? "")) at++; };
  const word = () => {
    const from = at++;
    while (at < written.length && written[at] !== '"') at += written[at] === "\\" ? 2 : 1;
    at++;
    return written.slice(from, at);
  };
  // Reads one value; `depth` steps of the path lead here, -1 when others do.
  function value(depth) {
    blanks();
    const from = at, opening = written[at];
    if (opening === "{" || opening === "[") {
      at++;
      for (let index = 0; at < written.length; index++) {
        blanks();
        if (written[at] === "}" || written[at] === "]") { at++; break; }
        let name = index, start = at;
        if (opening === "{") {
          if (written[at] !== '"') return;
          try { name = JSON.parse(word()); } catch { return; }
          blanks();
          if (written[at++] !== ":") return;
        }
        const inside = depth >= 0 && wanted[depth] === name ? depth + 1 : -1;
        value(inside);
        if (inside >= 0 && (!best || inside > best.depth)) best = { depth: inside, from: start, to: at };
        blanks();
        if (written[at] === ",") at++;
        else if (!"}]".includes(written[at] ?? "x")) return;
      }
    } else if (opening === '"') word();
    else while (at < written.length && !/[\s,}\]]/.test(written[at])) at++;
    if (!depth && !best) best = { depth: 0, from, to: Math.min(at, from + 1) };
  }
  value(0);
  return best;
}

function inXml(written, path) {
  const wanted = steps(path), open = [{ matched: 0, counts: {} }];
  let best = null;
  for (const tag of written.matchAll(/<!--[\s\S]*?-->|<[!?][^>]*>|<(\/?)(?:[\w.-]+:)?([\w.-]+)[^>]*?(\/?)>/g)) {
    if (!tag[2]) continue;
    if (tag[1]) {
      if (open.length > 1) open.pop();
      continue;
    }
    const above = open.at(-1), name = tag[2];
    const number = (above.counts[name] = (above.counts[name] ?? 0) + 1);
    let matched = -1;
    if (above.matched >= 0 && wanted[above.matched] === name) {
      const next = wanted[above.matched + 1];
      if (typeof next !== "number") matched = above.matched + 1;
      else if (next === number) matched = above.matched + 2;
    }
    if (matched > (best?.matched ?? 0)) best = { matched, from: tag.index, to: tag.index + tag[0].length };
    if (!tag[3]) open.push({ matched, counts: {} });
  }
  return best;
}
