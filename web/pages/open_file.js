// Choosing or dropping a file. `take` gets its bytes, which belong in the editor's `bytes`: the
// browser's own decoding would hide faults for which the hub refuses a message.

import { html } from "/vendor/lit-html.js";
import { addTexts, text } from "./texts.js";

addTexts({
  oneFile: ["Déposez un seul fichier à la fois.", "Drop one file at a time."],
  unreadableFile: ["Ce fichier ne peut pas être lu :", "This file cannot be read:"],
});

async function read([file, ...others], take) {
  if (others.length) {
    return alert(text("oneFile"));
  }
  let buffer;
  try {
    buffer = await file.arrayBuffer();
  } catch {
    return alert(`${text("unreadableFile")} ${file.name}`); // a folder, for example
  }
  take(new Uint8Array(buffer));
}

/** Draws the button that opens a file. */
export function fileButton(take, className = "") {
  async function chosen({ target }) {
    if (target.files.length) {
      await read(target.files, take);
    }
    target.value = ""; // or choosing the same file again would be no change
  }
  return html`<label class="file ${className}">
    ${text("file")}
    <input type="file" accept=".json,.xml,application/json,application/xml" @change=${chosen} />
  </label>`;
}

/** Takes the files that are dropped anywhere on the page. Call it once. */
export function takeDroppedFiles(take) {
  addEventListener("dragover", (event) => {
    if (event.dataTransfer.types.includes("Files")) {
      event.preventDefault();
    }
  });
  addEventListener("drop", (event) => {
    if (event.dataTransfer.files.length) {
      event.preventDefault();
      read(event.dataTransfer.files, take);
    }
  });
}
