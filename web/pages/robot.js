// The robot partner: how it treats this client, and the stories that it sends on a click.

import { html, render } from "/vendor/lit-html.js";
import { get, post } from "./api.js";
import { command, empty } from "./parts.js";
import { say, text, told } from "./texts.js";

const BEHAVIOURS = {
  answers: [["Il répond", "It answers"], ["Il acquitte, accepte vos demandes, puis envoie ses véhicules et leurs statuts.", "It acknowledges, accepts your requests, then sends its vehicles and their statuses."]],
  refuses: [["Il refuse", "It refuses"], ["Son acquittement dit « refusé ». Votre opérateur le voit-il ?", "Its acknowledgement says “refused”. Does your dispatcher see it?"]],
  silent: [["Il se tait", "It stays silent"], ["Il lit et n'acquitte rien. Pour un dossier, le hub vous avertit à l'échéance.", "It reads and acknowledges nothing. For a case, the hub tells you when the time is over."]],
  twice: [["Il envoie tout deux fois", "It sends everything twice"], ["Le même distributionID, la seconde fois marqué doublon possible.", "The same distributionID, marked as a possible duplicate the second time."]],
};

export async function show(main, { client, of }) {
  const address = `/api/c/${encodeURIComponent(client.name)}/robot`;
  let [state, groups] = await Promise.all([get(address), get("/api/stories")]);
  let sent = null, wrong = "", from = state.robots[0]?.id;
  const cases = new Map(); // by robot and group: its next story continues the case

  const attempt = async (work) => {
    try {
      wrong = "";
      await work();
    } catch (error) {
      wrong = error.message;
    }
    draw();
  };
  const behave = (behaviour) => attempt(async () => { state = await post(address, JSON.stringify({ behaviour })); });
  const send = (group, story) => attempt(async () => {
    const key = `${from} ${group.name}`, continued = story === group.stories[0] ? "" : cases.get(key) ?? "";
    sent = { ...(await post(`${address}/send`, JSON.stringify({ story: story.name, from, case: continued }))), story };
    cases.set(key, sent.case);
  });

  function draw() {
    const robot = state.robots.find((each) => each.id === from);
    const back = html`<a href=${of(client.name)}>← ${text("exchanges")}</a>`;
    if (!robot) {
      const advice = say("L'équipe du hub peut en nommer un dans ihm.robots.", "The hub's team can name one in ihm.robots.");
      return render(empty(say("Pas de robot sur ce vhost", "No robot on this vhost"), advice, back), main);
    }
    const cards = (group) => group.stories.filter((story) => robot.stories.includes(story.name));
    render(html`<div class="stack robot">${back}
        <h1>${say("Un partenaire qui répond", "A partner that answers")}</h1>
        <p class="quiet">${say("Écrivez-lui comme à un autre centre :", "Write to it as to another control room:")}
          ${state.robots.map((each, at) => html`${at ? " · " : ""}<code>${each.id}</code> (${each.is_health ? "SAMU" : "SDIS"})`)}</p>
        ${robot.trouble ? html`<p class="note warn">${say("Le robot n'est pas connecté :", "The robot is not connected:")} ${robot.trouble}</p>` : ""}
        <fieldset class="box cards"><legend>${say("Quand vous lui écrivez", "When you write to it")}</legend>
          ${Object.entries(BEHAVIOURS).map(([name, [title, what]]) => html`<label class="choice">
            <input type="radio" name="behaviour" .checked=${state.behaviour === name} @change=${() => behave(name)}>
            <span>${say(...title)} <span class="hint">${say(...what)}</span></span></label>`)}
        </fieldset>
        <div class="row"><h2>${say("Faites-vous envoyer un message", "One click, and it sends you")}</h2>
          ${state.robots.length > 1 ? html`<select aria-label=${say("Quel robot", "Which robot")} @change=${(event) => { from = event.target.value; draw(); }}>
            ${state.robots.map((each) => html`<option value=${each.id}>${each.id}</option>`)}</select>` : ""}</div>
        ${groups.filter((group) => cards(group).length).map((group) => html`<section><h3>${told(group.title)}</h3><div class="cards">
          ${cards(group).map((story) => html`<button @click=${() => send(group, story)}><b>${told(story.title)}</b><span class="hint">${story.model} · ${told(story.what)}</span></button>`)}
        </div></section>`)}
        <details class="box stack"><summary>${say("Depuis un script", "From a script")}</summary>
        <p>${say("TOKEN est ce qui suit # dans votre invitation.", "TOKEN is what follows # in your invitation.")}</p>
        ${[["/send", `{"story": "${robot.stories[0]}"}`], ["", '{"behaviour": "silent"}']].map(([path, body]) =>
          command(`curl -H "Authorization: Bearer $TOKEN" -d '${body}' ${location.origin}/api/c/${client.name}/robot${path}`))}</details>
        <div class="outcome" role="status">${wrong ? html`<p class="note bad">${wrong}</p>` : sent ? html`<p class="note good">✓ ${say("Envoyé :", "Sent:")}
          <a href=${of(client.name, `m/${encodeURIComponent(sent.id)}`)}>${told(sent.story.title)}</a></p>` : ""}</div>
      </div>`, main);
  }
  draw();
}
