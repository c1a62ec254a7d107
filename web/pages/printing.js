// A page that imports this prints whole: nothing scrolls, and nothing is folded.

const href = new URL("printing.css", import.meta.url);
const sheet = { rel: "stylesheet", media: "print", href };
document.head.append(Object.assign(document.createElement("link"), sheet));

let unfolded = [];
addEventListener("beforeprint", () => {
  unfolded = document.querySelectorAll("main details:not([open])");
  unfolded.forEach((each) => each.setAttribute("open", ""));
});
addEventListener("afterprint", () => {
  unfolded.forEach((each) => each.removeAttribute("open"));
});
