// Copies selected rows for a spreadsheet. A browser's own copy would put each cell on a line of its
// own, and "7 800" would be text.

import { locale } from "../texts.js";

/** The start of a text that a spreadsheet would compute, as in validators/spreadsheets.py. */
const FORMULA = /^'*\s*[=+\-@＝＋－＠]/;
const PLAIN = new Intl.NumberFormat(locale(), { useGrouping: false, maximumFractionDigits: 6 });
/** A spreadsheet counts the days from this one. */
const DAY_ZERO_MS = Date.UTC(1899, 11, 30);
const DAY_MS = 86_400_000;

/**
 * Handles a `copy` event if several cells are selected. Rows are copied whole. A table of which all
 * shown rows are selected is first unfolded, or its sums would be wrong.
 */
export function copyTables(event, main, unfold) {
  const isSelected = selectionTest();
  const selected = (query) => [...main.querySelectorAll(query)].filter(isSelected);
  const cells = main.querySelectorAll("th, td").values();
  if (cells.filter(isSelected).take(2).toArray().length < 2) {
    return;
  }
  const rows = selected("h1, h2, p, table").flatMap((part) => {
    if (!part.matches("table")) {
      return [[textCell(part.textContent)]];
    }
    const isWhole = [...part.tBodies[0].rows].every(isSelected);
    if (isWhole) {
      unfold(part.dataset.name);
    }
    const own = [...part.rows].filter((row) => isWhole || isSelected(row));
    return own.map((row) => [...row.cells].map(cellOf));
  });
  event.clipboardData.setData("text/plain", asText(rows));
  event.clipboardData.setData("text/html", asHtml(rows));
  event.preventDefault();
}

/** Returns a test of whether some text of an element is selected. */
function selectionTest() {
  const selection = getSelection();
  // Firefox has a range for each cell.
  const ranges = Array.from({ length: selection.rangeCount }, (_, at) => selection.getRangeAt(at));
  function hasText(range, element) {
    const common = range.cloneRange();
    if (!element.contains(range.startContainer)) {
      common.setStart(element, 0);
    }
    if (!element.contains(range.endContainer)) {
      common.setEnd(element, element.childNodes.length);
    }
    return common.toString().trim() !== "";
  }
  // A triple click also selects the empty start of the next cell.
  const isEdge = (range, element) =>
    element.contains(range.startContainer) || element.contains(range.endContainer);
  return (element) =>
    ranges.some(
      (range) =>
        range.intersectsNode(element) && (!isEdge(range, element) || hasText(range, element)),
    );
}

/** Returns a cell's `words`, its `format` in a spreadsheet, and its `value` if it is no text. */
function cellOf(cell) {
  const figure = cell.querySelector("data");
  if (figure) {
    return { words: PLAIN.format(figure.value), format: "General", value: figure.value };
  }
  const time = cell.querySelector("time");
  if (time) {
    const inParis = time.dateTime.slice(0, "2026-12-31T23:59:59".length);
    const hasHour = inParis.includes("T");
    return {
      words: inParis.replace("T", " "),
      format: hasHour ? "YYYY-MM-DD HH:MM:SS" : "YYYY-MM-DD",
      value: (Date.parse(hasHour ? `${inParis}Z` : inParis) - DAY_ZERO_MS) / DAY_MS,
    };
  }
  const { unit } = cell.dataset;
  return textCell(unit ? `${cell.textContent} (${unit})` : cell.textContent);
}

function textCell(content) {
  const words = content.replace(/\s+/g, " ").trim();
  return { words: FORMULA.test(words) ? `'${words}` : words, format: "@" };
}

function asText(rows) {
  const quoted = ({ words }) => (/[";]/.test(words) ? `"${words.replaceAll('"', '""')}"` : words);
  return rows.map((row) => `${row.map(quoted).join("\t")}\n`).join("");
}

/** LibreOffice reads `sdval` and `sdnum`, whatever its language is. 1033 stands for English. */
function asHtml(rows) {
  const table = document.createElement("table");
  const body = table.createTBody();
  for (const row of rows) {
    const line = body.appendChild(document.createElement("tr"));
    for (const { words, format, value } of row) {
      const cell = line.insertCell();
      cell.textContent = words;
      cell.setAttribute("sdnum", `1033;1033;${format}`);
      if (value !== undefined) {
        cell.setAttribute("sdval", value);
      }
    }
  }
  return `<meta charset="utf-8">${table.outerHTML}`;
}
