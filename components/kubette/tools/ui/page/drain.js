// A drain as it happens: what is still on a cordoned node, what holds it there, and where the replacements go (drain_cards.py).

import { More, Pods, thingsOf } from "./chips.js";
import { lab } from "./lab-parts.js";
import { select } from "./store.js";
import { html, useState } from "./vendor/preact.js";
import { Stop, byName, count, named } from "./widgets.js";

const [STUCK, UNDER_WAY] = [0, 1];
const CARDS_MAX = 3; // unless more are stuck or under way
const OPEN_CARDS_MAX = 12;
const DETAILED_NODES_MAX = 12;
const PODS_MAX = 5;
const OBSTACLES_MAX = 3;

function Obstacles({ obstacles, limit }) {
  const [more, setMore] = useState(0);
  return obstacles.length > 0 && html`<ul aria-label="What holds the drain">
    ${obstacles.slice(0, limit + more).map(({ subject, text, change }) => html`<li><b>${named(subject)}:</b> ${text} <span class="quiet">${change}</span></li>`)}
    ${obstacles.length > limit + more && html`<li><${More} number=${obstacles.length - limit - more} onClick=${() => setMore(obstacles.length)} /></li>`}
  </ul>`;
}

function Drain({ drain, isBrief }) {
  const { name, stage, title, run, error, total, evicted, held, left, obstacles, replacements, replaced } = drain;
  const notes = new Map(left.map(({ pod, note }) => [pod, note]));
  const isOver = left.length === 0 && replaced === replacements.length;
  const whereTo = (pod, [health, word]) => [health !== "ok" && word, pod.node && `on ${pod.node.split(".")[0]}`].filter(Boolean).join(" ");
  return html`<section class="card drain ${stage === STUCK ? "stuck" : ""}" aria-label="Drain of ${name}">
    <header>
      <h2><button class="plain" onClick=${() => select(`node/${name}`)}>${title}</button></h2>
      <span class="quiet">${evicted} of ${count(total, "pod")} evicted${held > 0 && `, ${held} held by a budget`}${isOver && `, ${replaced} replaced`}</span>
      ${run && html`<${Stop} run=${run} />`}
    </header>
    ${!lab.answer.value?.exam && html`<${Obstacles} obstacles=${obstacles} limit=${isBrief ? 1 : OBSTACLES_MAX} />`}
    ${error && !(isBrief && obstacles.length) && html`<p class="trouble">${error}</p>`}
    ${!isOver && !isBrief && html`<progress aria-label="Evicted pods" value=${evicted} max=${total}></progress>
      <div class="sides">
        ${left.length > 0 && html`<div>
          <h3>Still on the node</h3>
          <${Pods} pods=${thingsOf([...notes.keys()])} limit=${PODS_MAX} noteOf=${(pod, [health, word]) => notes.get(pod.key) || (health === "ok" ? "" : word)} />
        </div>`}
        ${replacements.length > 0 && html`<div>
          <h3>Replacements, ${replaced} of ${replacements.length} ready</h3>
          <${Pods} pods=${thingsOf(replacements)} limit=${PODS_MAX} noteOf=${whereTo} />
        </div>`}
      </div>`}
  </section>`;
}

/** The stuck drains come first, and the finished ones last. */
export function Drains({ things }) {
  const [more, setMore] = useState(0);
  const drains = [...things.list("drain")].sort((a, b) => a.stage - b.stage || b.began - a.began || byName(a, b));
  const open = drains.filter((drain) => drain.stage <= UNDER_WAY).length;
  const limit = Math.max(CARDS_MAX, Math.min(open, OPEN_CARDS_MAX)) + more;
  // In a large cluster, the zones must stay in sight.
  const isBrief = (index) => index > 0 && things.get("census/").nodes > DETAILED_NODES_MAX;
  return html`${drains.slice(0, limit).map((drain, index) => html`<${Drain} key=${drain.key} drain=${drain} isBrief=${isBrief(index)} />`)}
    ${drains.length > limit && html`<div><button onClick=${() => setMore(more + OPEN_CARDS_MAX)}>${count(drains.length - limit, "more cordoned node")}</button></div>`}`;
}
