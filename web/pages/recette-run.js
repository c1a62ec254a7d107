// One run of the acceptance book: its steps, what to do now, and the values to mark. The server keeps all state.

import { html, nothing, render, repeat } from "/vendor/lit-html.js";
import { get, post, Refused } from "./api.js";
import { duration } from "./names.js";
import { language, locale, say } from "./texts.js";

const AGAIN_MS = 3000;
const LOOKS = { conforme: ["✓", "good", "passed"], "avec réserves": ["≈", "warn", "with reservations"], "sans contrôle visuel": ["◌", "warn", "nobody has looked"], "non conforme": ["✕", "bad", "failed"], incomplet: ["○", "quiet", "not finished"] };
const MARKS = { right: ["✓", "juste", "right"], close: ["≈", "approché", "close"], wrong: ["✕", "faux", "wrong"] };

export const verdict = (name) => html`<span class=${LOOKS[name][1]}>${LOOKS[name][0]} ${say(name, LOOKS[name][2])}</span>`;
const pause = () => new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
const clock = (seconds) => new Date(1000 * seconds).toLocaleTimeString(locale());

/** Says on which of these vhosts the broker has no connection of the client. `connected` is null if nobody knows. */
export function absent(connected, vhosts) {
  const missing = connected ? vhosts.filter((vhost) => !(vhost in connected)) : [];
  return missing.length ? html`<p class="warn" role="status">${say("Votre logiciel n'est pas connecté au vhost", "Your software is not connected to the vhost")} ${missing.join(", ")}.
    ${say("Lancez-le, ou voyez « Démarrer ».", "Run it, or see “Start”.")}</p>` : "";
}

export async function watchSoftware(api, take) {
  for (;; await pause()) if (!document.hidden) await get(`${api}/software`).then(({ connected }) => take(connected), () => {});
}

export async function showRun(main, { api, home, runId, start }) {
  const address = `${api}/runs/${encodeURIComponent(runId)}?lang=${language()}`;
  const report = (form) => `${api}/report.${form}?lang=${language()}&run=${encodeURIComponent(runId)}`;
  let run = await get(address), connected = null, wrong = "", viewed = 0, queue = Promise.resolve();
  const isLive = () => run.is_attended && !run.is_closed;
  const shownAt = () => (isLive() ? run.at : viewed);
  const take = (now) => { if (now.changed_at >= run.changed_at) run = now; draw(); };

  // One after the other, so that a comment is stored before the step is left.
  const act = (asked, then = () => {}) => {
    const whole = { step: shownAt(), attempt: run.steps[shownAt()].number, ...asked };
    queue = queue.then(() => post(address, JSON.stringify(typeof asked.more === "function" ? { ...whole, ...asked.more() } : whole)))
      .then((now) => { wrong = ""; take(now); then(); }, (error) => { wrong = error.message; draw(); });
  };
  const focus = (selector) => () => main.querySelector(selector)?.focus();
  const go = (step) => {
    if (isLive()) return act({ action: "go", step }, focus("h2"));
    viewed = step;
    draw();
  };
  const latest = (value) => run.steps[run.at].values.find((each) => each.path === value.path) ?? value;
  const mark = (value, name) => act(
    { action: "mark", path: value.path, mark: name, more: () => ({ text: latest(value).comment }) },
    () => name !== "right" && [...main.querySelectorAll("input[data-path]")].find((each) => each.dataset.path === value.path)?.focus(),
  );

  const comment = (value) => (!["close", "wrong"].includes(value.mark) ? "" : isLive()
    ? html`<input class="comment" data-path=${value.path} maxlength="1000" aria-label="${say("Commentaire", "Comment")} ${value.label}" aria-invalid=${value.needs_comment}
        placeholder=${value.kind === "shown" ? say("Que montre votre logiciel ? (obligatoire)", "What does your software show? (required)") : say("Pourquoi est-ce acceptable ? (obligatoire)", "Why is this acceptable? (required)")}
        .value=${value.comment} @change=${(event) => act({ action: "mark", path: value.path, mark: value.mark, text: event.target.value })}>`
    : html`<i class="comment">« ${value.comment} »</i>`);

  const marks = (value, names) => html`<span class="marks" role="group" aria-label=${value.label}>${names.map((name) => html`
    <button class=${name} aria-pressed=${value.mark === name} ?disabled=${!isLive()} title=${say(...MARKS[name].slice(1))} aria-label=${say(...MARKS[name].slice(1))}
      @click=${() => mark(value, value.mark === name ? "" : name)}>${MARKS[name][0]}</button>`)}</span>`;

  /** Values under the names of their groups. */
  const list = (values, row) => html`<ul class="values">${repeat(values, (value) => `${shownAt()} ${value.kind} ${value.path}`, (value, at) => html`<li>
      ${value.group !== (values[at - 1]?.group ?? "") ? html`<h4>${value.group || say("Général", "General")}</h4>` : ""}${row(value)}</li>`)}</ul>`;
  const marked = ([piece, differs]) => (differs ? html`<mark>${piece}</mark>` : piece);
  const text = (words, pieces) => (words ? html`<b>${pieces.length ? pieces.map(marked) : words}</b>` : html`<i>${say("rien", "nothing")}</i>`);
  const plain = (value) => html`<span>${value.label}</span><b>${value.due_text || value.received_text}</b>`;
  const shown = (value) => html`${value.due_text ? plain(value) : html`<b class="wide">${value.label}</b>`}${marks(value, Object.keys(MARKS))}${comment(value)}`;
  const different = (value) => html`<span>${value.label}</span>
    <span class="pair">
      <span><small>${say("attendu", "due")}</small>${value.why && !value.due_text ? say("un nouvel identifiant", "a new id") : text(value.due_text, value.due_pieces)}</span>
      <span class="bad"><small>${say("reçu", "received")}</small>${text(value.received_text, value.received_pieces)} ${value.why}</span></span>
    ${marks(value, ["close"])}<code class="comment quiet">${value.path}</code>${comment(value)}`;
  const objection = (value) => html`<span>${value.label}</span>
    <span class="pair">
      ${value.due_text ? html`<span><small>${say("jusqu'ici", "so far")}</small>${text(value.due_text, value.due_pieces)}</span>` : ""}
      <span class="bad"><small>${say("reçu", "received")}</small>${text(value.received_text, value.received_pieces)}</span></span>
    ${marks(value, ["close"])}${value.why ? html`<span class="comment bad">${value.why}</span><code class="comment quiet">${value.path}</code>` : ""}${comment(value)}`;
  const folded = (values, french, english) => (values.length ? html`<details><summary>${say(french, english)} (${values.length})</summary>${list(values, plain)}</details>` : "");

  /** What to do about a mistake. A run that is closed or unattended has no buttons for it. */
  const advice = () => (isLive() ? say(" : corrigez et recommencez, ou acceptez (≈).", ": correct and start over, or let it pass (≈).") : "");

  /** What contradicts the story of the case, and the messages that no step asks for. Any kind of step may have them. */
  function objections(step) {
    const found = step.values.filter((value) => ["contradiction", "surplus"].includes(value.kind));
    return found.length ? html`<h3>${say("Contraire au déroulé du cas", "Against the story of the case")}${advice()}</h3>${list(found, objection)}` : "";
  }

  function work(step) {
    const of = (kind) => step.values.filter((value) => value.kind === kind);
    if (step.type === "receive") return html`<h3>${say("Regardez votre logiciel :", "Look at your software:")}</h3>${list(of("shown"), shown)}`;
    if (step.awaited) {
      return html`<h3>${say(`Envoyez depuis votre logiciel : un ${step.model} à ${run.partner}, nous attendons.`, `Send from your software: ${step.model} to ${run.partner}. We are waiting.`)}</h3>
        ${step.awaited.kind === "Cancel" ? html`<p>${say("C'est une annulation : son distributionKind est Cancel.", "It is a cancellation: its distributionKind is Cancel.")}</p>` : ""}
        ${step.awaited.status === "Exercise" ? html`<p>${say("C'est un exercice : envoyez-le comme tel.", "It is an exercise: send it as one.")}</p>` : ""}${list(step.awaited.values, plain)}
        <details><summary>${say("Un exemple en JSON", "An example in JSON")}</summary><pre>${JSON.stringify(step.awaited.example, null, 2)}</pre></details>`;
    }
    const count = of("different").length;
    return html`${count || step.verdict === "conforme" ? html`<h3>${count ? `${count} ${say("différence", "difference")}${count > 1 ? "s" : ""}${advice()}` : say("Tout ce que votre logiciel a envoyé est juste.", "All that your software sent is right.")}</h3>` : ""}
      ${list(of("different"), different)}${folded(of("equal"), "Valeurs justes", "Equal values")}${folded(of("extra"), "Champs en plus", "Extra fields")}`;
  }

  function events(step) {
    const fault = step.values.find((value) => value.kind === "fault"), isAnswered = step.answer_id && !fault;
    return html`<ul class="events" aria-live="polite">
      ${step.sent_at ? html`<li class="good">✓ ${step.type === "send" ? say("reçu", "received") : say("envoyé", "sent")} ${clock(step.sent_at)}${step.type === "send" ? say(", envoyé", ", sent") : ""} ${step.sent_by}</li>` : ""}
      ${isAnswered ? html`<li class="good">✓ ${say("acquitté en", "acknowledged in")} ${duration(1000 * Math.max(0, step.ended_at - step.sent_at))} ${step.answered_by}</li>` : ""}
      ${step.supplier === "page" ? html`<li class="warn">${say("La page ne compte pas : recommencez avec votre logiciel.", "The page does not count: start over with your software.")}</li>` : ""}
      ${step.began_at && !step.ended_at && !run.is_closed ? html`<li class="quiet">◐ ${step.type === "send" ? say("nous attendons votre message…", "waiting for your message…") : step.sent_at ? say("nous attendons l'acquittement…", "waiting for the acknowledgement…") : say("envoi…", "sending…")}</li>` : ""}
      ${fault ? html`<li class="bad">✕ ${fault.label} ${fault.path ? html`<code>${fault.path}: ${fault.received_text}</code>` : ""}</li>` : ""}
      ${step.remarks.map((remark) => html`<li class="warn">${clock(remark.at)} ${remark.text}</li>`)}
    </ul>`;
  }

  function draw() {
    const at = shownAt(), step = run.steps[at], isLast = at + 1 === run.steps.length;
    const hasRest = isLive() && step.values.some((value) => value.kind === "shown" && !value.mark);
    const dot = (each, index) => html`<li><button class=${LOOKS[each.verdict][1]} aria-current=${index === at ? "step" : nothing} title="${each.id} ${each.model}"
      aria-label="${say("Étape", "Step")} ${each.id}, ${each.verdict}" @click=${() => go(index)}>${each.verdict === "incomplet" && each.began_at ? "◐" : LOOKS[each.verdict][0]}</button></li>`;
    // The one click that marks the rest also goes on, unless something is still missing or wrong.
    const finish = () => act({ action: "rest" }, () => (!isLast && ["conforme", "avec réserves"].includes(run.steps[at].verdict) ? go(at + 1) : focus("[aria-invalid=true], .next")()));
    render(html`<div class="recette run">
        <div class="row top"><a href=${home}>${say("← Cas", "← Cases")}</a><h1>${run.label}</h1><ol class="dots">${run.steps.map(dot)}</ol>
          <span>${at + 1} ${say("sur", "of")} ${run.steps.length}</span><span class="push verdict-now">${verdict(run.verdict)}</span><a href=${report("html")}>${say("Rapport", "Report")}</a></div>
        <section class="stack step">
          <h2 tabindex="-1">${step.id} · ${step.type === "send" ? say("Votre logiciel envoie", "Your software sends") : say("Votre logiciel reçoit", "Your software receives")} ${step.model}</h2>
          <p>${step.description} <i>${step.strict}</i></p>
          ${run.case_id ? html`<p class="hint">${say("Dossier", "Case")} <code>${run.case_id}</code></p>` : ""}
          ${events(step)}
          ${isLive() ? absent(connected, step.answer_id || (step.type === "send" && step.sent_at) ? [] : [run.vhost]) : html`<p class="quiet">${run.is_closed ? say("Cette exécution est terminée.", "This run is closed.") : say("Cette exécution se déroule sans navigateur.", "This run is played without a browser.")}</p>`}
          ${run.hub_away && !step.ended_at ? html`<p class="warn" role="status">${say("Le hub ne transmet plus les messages : le délai est suspendu.", "The hub passes no messages; the clock is stopped.")}</p>` : ""}
          <div class="row">${isLive() ? html`${step.type === "receive" ? html`<button @click=${() => act({ action: "resend" })}>${say("Renvoyer", "Send again")}</button>` : ""}
            <button @click=${() => act({ action: "redo" })}>${say("Recommencer", "Start over")}</button>`
            : html`<button @click=${() => start(run.book.key, run.number).catch((error) => { wrong = error.message; draw(); })}>${say("Rejouer ce cas", "Play this case again")}</button>`}</div>
        </section>
        <section class="work">${objections(step)}${work(step)}
          <div class="row actions">${wrong ? html`<p class="bad" role="alert">${wrong}</p>` : ""}
            ${hasRest ? html`<button class="main" @click=${finish}>${say("Tout le reste est juste", "All the rest is right")}</button>` : ""}
            ${isLast ? html`<a class="push next" href=${report("html")}>${say("Voir le rapport", "See the report")}</a>`
              : html`<button class="push next ${step.verdict === "incomplet" ? "" : "main"}" @click=${() => go(at + 1)}>${say("Suivant", "Next")}</button>`}</div>
        </section>
        <p class="row foot"><label>${say("Logiciel et version", "Software and version")} <input maxlength="200" ?disabled=${!isLive()} .value=${run.software} @change=${(event) => act({ action: "software", text: event.target.value })}></label>
          <span class="hint">${say("Cahier", "Book")} ${run.book.origin} · ${run.vhost} · ${run.pack} · ${run.people.join(", ")}</span><a class="push" download href=${report("json")}>JSON</a><a download href=${report("xml")}>JUnit</a></p>
      </div>`, main);
  }

  draw();
  watchSoftware(api, (now) => { connected = now; draw(); });
  while (!run.is_closed) {
    try {
      take(await get(`${address}&after=${run.changed_at}`));
    } catch (error) {
      if (error instanceof Refused && error.status < 500) throw error;
      await pause();
    }
  }
}
