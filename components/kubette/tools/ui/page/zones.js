// The nodes that have no machine, by zone. Those in trouble are named, and each other one is a square that fills up with its pods.

import { Chips, More } from "./chips.js";
import { fullness } from "./resources.js";
import { ofNode } from "./states.js";
import { select, store } from "./store.js";
import { html, useState } from "./vendor/preact.js";
import { Badge, byName, count, groupBy } from "./widgets.js";

const NAMED_MAX = 6;
const SQUARES_MAX = 120; // of one zone, until more are asked for

function Square({ node, pods, state: [health, word] }) {
  const full = Math.round(100 * fullness(node, pods));
  const worst = ["failing", "waiting"].find((each) => health === "ok" && pods.some((pod) => pod.health === each && !pod.hasEnded));
  const told = `${node.name}: ${word}, ${count(pods.length, "pod")}, ${full}% full${worst ? `, with a ${worst} pod` : ""}`;
  return html`<button class="square ${worst ?? health}" style=${{ "--full": `${Math.min(100, full)}%` }} title=${told} aria-label=${told}
    aria-current=${store.selected === node.key} onClick=${() => select(node.key)}></button>`;
}

function Zone({ things, name, nodes, podsOn }) {
  const [more, setMore] = useState(0);
  const podsOf = (node) => podsOn.get(node.name) ?? [];
  const stateOf = (node) => ofNode(things, node);
  const byHealth = groupBy(nodes, (node) => stateOf(node)[0]);
  const isNamed = (node) => nodes.length <= NAMED_MAX || ["failing", "paused"].includes(stateOf(node)[0]) || things.get(`stale/${node.name}`)?.isLate;
  const named = nodes.filter(isNamed);
  const others = nodes.filter((node) => !isNamed(node)).sort(byName);
  const noteOf = (node, [health, word]) => `${health === "ok" ? "" : `${word}, `}${count(podsOf(node).length, "pod")}`;
  const wordOf = (health, some) => (health === "stale" ? "unconfirmed" : stateOf(some[0])[1]);
  return html`<section class="card zone" aria-label="Nodes of ${name}">
    <header>
      <h2>${nodes[0].zone && "Zone "}${name}</h2>
      <span class="quiet">${count(nodes.length, "node")}, ${count(nodes.reduce((sum, node) => sum + podsOf(node).length, 0), "pod")}</span>
    </header>
    <div class="chips">${[...byHealth].sort().map(([health, some]) => html`<${Badge} health=${health}>${some.length.toLocaleString("en")} ${wordOf(health, some)}<//>`)}</div>
    ${named.length > 0 && html`<${Chips} items=${named} stateOf=${stateOf} noteOf=${noteOf} limit=${NAMED_MAX} />`}
    ${others.length > 0 && html`<div class="chips squares">
      ${others.slice(0, SQUARES_MAX + more).map((node) => html`<${Square} key=${node.key} node=${node} pods=${podsOf(node)} state=${stateOf(node)} />`)}
      <${More} number=${others.length - SQUARES_MAX - more} onClick=${() => setMore(more + SQUARES_MAX)} />
    </div>`}
  </section>`;
}

/** `podsOn` has all pods by their node, because a node is as full as it is whichever namespace is shown. */
export function Zones({ things, nodes, podsOn }) {
  const zones = [...groupBy(nodes, (node) => node.zone || node.pool || "other nodes")].sort(([a], [b]) => a.localeCompare(b));
  return html`<div class="machines">${zones.map(([name, some]) => html`<${Zone} key=${name} things=${things} name=${name} nodes=${some} podsOn=${podsOn} />`)}</div>
    <p class="quiet legend">Each square is a node. It is filled as far as its pods have requested its scarcest resource, and has the colour of its worst pod.</p>`;
}
