// Writing a message: a story, a file or nothing to begin with; then the form and the text, always in step.

import { html, render } from "/vendor/lit-html.js";
import { get, getText, post, postText } from "./api.js";
import { causeList } from "./cause.js";
import { marks, summary } from "./check.js";
import { synchronise } from "./controls.js";
import { form, fresh, idOf, isObject, newMemory } from "./form.js";
import { contentOf, guided, labelsOf, manifest, rootOf } from "./model.js";
import { learnNames, short } from "./names.js";
import { place } from "./places.js";
import { preview, withModel } from "./preview.js";
import { language, text, told } from "./texts.js";
import { isXml } from "./editor.js";

const PAUSE_MS = 250, LEFT_MS = 600;
const STATUSES = ["Exercise", "Actual", "Test", "System"];
const MADE_ELSEWHERE = ["RC-DE", "RC-REF", "RS-ERROR"]; // the header that others have, acknowledgements, error reports

const isBareXml = (written) => isXml(written) && new DOMParser().parseFromString(written.trimStart(), "text/xml").documentElement.localName !== "edxlDistribution";

export async function show(main, { client, of }) {
  main.className = "";
  const address = `/api/c/${encodeURIComponent(client.name)}`, kept = `draft ${client.name}`;
  const asked = new URLSearchParams(location.search), about = asked.get("case") ?? "";
  const [peers, groups, { use_cases }] = await Promise.all([get(`${address}/peers`), get("/api/stories"), manifest(client.pack)]);
  await learnNames([...peers, asked.get("to")]);
  let to = asked.get("to") ?? peers[0] ?? "", message = null, root = "", known = null, verdict = null, problem = "", sending = false;
  let timer = 0, number = 0, memory = newMemory(), outcome = null;
  let isPatient = false; // while the form alone is used, a missing field is no error until it was left

  render(html`<div class="writing"><div class="tools"></div><div class="form"></div><div class="text"><hub-editor></hub-editor></div><div class="verdict"></div></div>`, main);
  const frame = main.firstElementChild, [tools, left, right, below] = frame.children, editor = right.firstElementChild;

  // ---- the text is the truth; the form shows what it parses to ----
  const inside = () => contentOf(message);
  async function typed() {
    const written = editor.value;
    sessionStorage.setItem(kept, written);
    if (location.search && written.trim()) history.replaceState(null, "", location.pathname); // so that a reload keeps the text
    clearTimeout(timer);
    timer = setTimeout(check, PAUSE_MS);
    if (isXml(written)) {
      message = null;
      problem = "";
      return draw();
    }
    try {
      message = JSON.parse(written);
      problem = "";
    } catch (error) {
      // The last good form stays.
      const at = /position (\d+)/.exec(error.message);
      problem = written.trim() ? `${text("brokenText")} ${editor.lineOf(at ? Number(at[1]) : written.length)}` : "";
      return draw();
    }
    const [only, ...others] = isObject(message) ? Object.keys(message) : [];
    if (!others.length && use_cases.some((each) => each.root === only)) return wrap(only, written);
    to = String(message?.descriptor?.explicitAddress?.explicitAddressValue ?? to);
    await findModel();
    draw();
  }
  /** Puts a bare use case into an envelope. */
  async function wrap(name, written) {
    const envelope = JSON.parse(await draft({ root: name }));
    if (editor.value !== written) return; // typed on meanwhile
    contentOf(envelope)[name] = JSON.parse(written)[name];
    await begin(JSON.stringify(envelope));
  }
  async function findModel() {
    const found = rootOf(message);
    if (found === root && known) return;
    const loaded = found ? await guided(client.pack, found) : null;
    if (found === rootOf(message)) [root, known, memory] = [found, loaded, newMemory()];
  }
  function changed(really) {
    if (really) {
      editor.value = JSON.stringify(message, null, 2);
      typed();
    } else draw();
  }
  async function check() {
    const written = editor.value, mine = ++number;
    if (!written.trim()) verdict = outcome = null;
    else {
      try {
        const answer = await post(`/check?pack=${client.pack}&lang=${language()}&only=models`, written);
        if (answer.valid && isBareXml(written) && editor.value === written) return begin(postText(`/convert?pack=${client.pack}`, written));
        const decided = answer.valid ? await withModel(await post(`${address}/preview`, written)) : null;
        if (mine !== number) return;
        [verdict, outcome] = [answer, decided];
      } catch (error) {
        if (mine !== number) return;
        [verdict, outcome, problem] = [null, null, error.message]; // an earlier "Valide" is not about this text
      }
    }
    mark();
  }
  function mark() {
    editor.marks = marks(editor.value, due());
    draw();
  }

  // ---- beginning, and the envelope ----
  const draft = (query) => getText(`${address}/draft?${new URLSearchParams({ to, status: asked.get("status") ?? "", ...query })}`);
  async function begin(coming) {
    try {
      const written = await coming;
      editor.value = isXml(written) ? written : JSON.stringify(JSON.parse(written), null, 2);
      await typed();
    } catch (error) {
      problem = error.message;
      draw();
    }
  }
  /** A story in the case that is answered, else in its group's: the first one opens it, the others go on with it, whichever
   * client's page they are on. */
  async function tell(group, story) {
    const key = `case ${group.name}`, goesOn = story !== group.stories[0];
    isPatient = true;
    await begin(draft({ story: story.name, case: about || (goesOn && localStorage.getItem(key)) || "" }));
    const id = inside()?.[root]?.caseId;
    if (id) localStorage.setItem(key, id);
    left.querySelector("input, select")?.focus(); // the card that had the focus is gone
  }
  async function blank(chosen) {
    isPatient = true;
    await begin(draft({ root: chosen }));
    if (!known || root !== chosen) return;
    const body = (inside()[root] = fresh(known, known.schema, root, client.id));
    if (about && known.schema.properties?.caseId) body.caseId = about;
    await begin(JSON.stringify(message));
    left.querySelector("input, select")?.focus();
  }
  function readdress(id) {
    to = id;
    if (!message) return draw();
    const explicit = message.descriptor?.explicitAddress;
    if (explicit) explicit.explicitAddressValue = id;
    if (Array.isArray(inside()?.recipient)) inside().recipient = [{ name: id.split(".").at(-1), URI: `hubex:${id}` }];
    changed(true);
  }
  function setStatus(status) {
    message.distributionStatus = status;
    if (inside()?.status) inside().status = status;
    changed(true);
  }
  async function send() {
    if (sending || !editor.value.trim()) return;
    if (isPatient) {
      await check(); // of the last change
      const [first] = verdict?.errors.filter(waits) ?? [];
      isPatient = false;
      if (first) { // shows what is missing; a second click sends it as it is
        mark();
        return lead(first);
      }
    }
    if (sending) return;
    sending = true;
    problem = "";
    draw();
    try {
      const { id } = await post(`${address}/messages`, editor.value);
      sessionStorage.removeItem(kept);
      location.href = of(client.name, `m/${encodeURIComponent(id)}`);
    } catch (error) {
      problem = error.message; // what was typed stays
    }
    sending = false;
    draw();
  }

  // ---- drawing ----
  const waits = (fault) => isPatient && fault.rule === "required" && !memory.left.has(fault.path);
  const due = () => ({ errors: verdict?.errors.filter((fault) => !waits(fault)) ?? [], warnings: verdict?.warnings ?? [] });
  const named = (fault) => labelsOf(known, fault.path) || fault.path.split(".").at(-1);
  function status() {
    const waiting = verdict.errors.filter(waits);
    if (outcome?.refused) return html`<div class="bad faults" role="status" tabindex="0"><b>${text("wouldBeRefused")}</b>${causeList(outcome.refused, known)}</div>`;
    if (!waiting.length || due().errors.length) return html`<b class=${verdict.valid ? "good" : "bad"} role="status">${summary(due())}</b>`;
    return html`<span role="status">${text("stillToFill")} <button class="plain" @click=${() => lead(waiting[0])}>${named(waiting[0])}</button>${waiting.length > 1 ? `(+${waiting.length - 1})` : ""}</span>`;
  }
  function draw() {
    const started = Boolean(editor.value.trim());
    render(html`<div class="row">
        <label>${text("to")} <select @change=${(event) => readdress(event.target.value)}>${[...new Set([...peers, to])].map((id) => html`<option value=${id} .selected=${id === to} title=${id}>${short(id)}</option>`)}</select></label>
        ${peers.length ? "" : html`<span class="warn">${text("noOne")}</span>`}
        ${message?.distributionStatus ? html`<select aria-label=${text("exercise")} @change=${(event) => setStatus(event.target.value)}>${STATUSES.map((status) => html`<option .selected=${status === message.distributionStatus}>${status}</option>`)}</select>` : ""}
        <label class="file ${started ? "wide-only" : ""}">${text("file")}<input type="file" accept=".json,.xml" @change=${async (event) => { editor.value = await event.target.files[0].text(); edited(); }}></label>
        ${started ? html`<button @click=${() => { editor.value = ""; message = null; root = ""; verdict = outcome = null; typed(); }}>${text("emptyOne")}</button>` : ""}
      </div>`, tools);
    render(started ? fields() : cards(), left);
    synchronise(left);
    const wrong = due().errors;
    render(html`
      ${preview(outcome, known, to, draw)}
      ${verdict ? status() : ""}
      ${wrong.length ? html`<div class="faults">${wrong.map((fault) => html`<button class="plain fault" @click=${() => lead(fault)}>${named(fault)} : ${fault.message}</button>`)}</div>` : ""}
      ${problem ? html`<span class="bad" role="alert">${problem}</span>` : ""}
      <button class="main push" ?disabled=${sending || !started} title="Ctrl+Enter" @click=${send}>${text("send")}</button>`, below);
  }
  function fields() {
    if (isXml(editor.value)) return verdict?.valid ? html`<button @click=${() => begin(postText(`/convert?pack=${client.pack}`, editor.value))}>${text("otherForm")}</button>` : "";
    const content_ = inside();
    if (!known || !content_ || typeof content_[root] !== "object" || content_[root] === null) return "";
    const path = `$.content[0].jsonContent.embeddedJsonContent.message.${root}`;
    return html`<h1>${known.name} ${told(known.guide.get(""))}</h1>
      ${form(content_[root], known, { path, faults: due(), changed, memory, author: client.id })}`;
  }
  function cards() {
    const bothHealth = [client.id, to].every((id) => id.startsWith("fr.health."));
    const fitting = groups.map((group) => [group, group.stories.filter((each) => each.packs.includes(client.pack))]);
    const offered = fitting.map(([group, some]) => [group, some.filter((each) => bothHealth || !each.health_only)]);
    return html`<h1>${text("story")}</h1>${about ? html`<p>${text("case")} <span class="code">${about}</span></p>` : ""}
      ${offered.filter(([, some]) => some.length).map(([group, some]) => html`<h2>${told(group.title)}</h2><div class="cards">
          ${some.map((each) => html`<button @click=${() => tell(group, each)}><b>${told(each.title)}</b><span class="quiet">${each.model}</span><span>${told(each.what)}</span></button>`)}
        </div>`)}
      ${bothHealth ? "" : html`<p class="quiet">${text("healthOnly")}</p>`}
      <h2>${text("emptyOne")}</h2>
      <div class="row">${use_cases.filter(({ model: name }) => !MADE_ELSEWHERE.includes(name)).map((each) => html`<button @click=${() => blank(each.root)}>${each.model}</button>`)}</div>`;
  }
  /** To the field of a fault, in the form where it has one, else in the text. */
  function lead(fault) {
    const input = left.querySelector(`#${idOf(fault.path)}`);
    input?.closest("details")?.setAttribute("open", "");
    if (input) input.focus();
    else editor.show(place(editor.value, fault.path).from);
  }

  function edited() {
    isPatient = false;
    typed();
  }

  editor.addEventListener("input", edited);
  left.addEventListener("focusout", ({ target }) => {
    const path = target.closest(".field")?.dataset.path;
    // Later, so that an error's line moves nothing under a click, and the verdict is of what was just typed.
    if (path) setTimeout(() => {
      const isMissing = verdict?.errors.some((fault) => fault.path === path && waits(fault));
      memory.left.add(path);
      if (isMissing) mark();
    }, LEFT_MS);
  });
  addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      event.preventDefault();
      document.activeElement?.blur(); // a field's last change counts
      send();
    }
  });
  if (asked.get("again")) await begin(draft({ again: asked.get("again"), to: "" }));
  else if (!asked.size && sessionStorage.getItem(kept)) {
    editor.value = sessionStorage.getItem(kept);
    await typed();
  } else draw();
}
