// The nodes that have no machine, by zone. Those in trouble are named, and each other one is a square that fills up with its pods.

import { Chips, More } from "./chips.js";
import { occupancyOf, ofNode } from "./states.js";
import { select, store } from "./store.js";
import { html, useState } from "./vendor/preact.js";
import { Badge, byName, count, groupBy } from "./widgets.js";

const NAMED_MAX = 6;
const SQUARES_MAX = 120; // of one zone, until more are asked for

function Square({ node, occupancy: { pods, percent, worst }, state: [health, word] }) {
  const ofPods = health === "ok" && worst;
  const told = `${node.name}: ${word}, ${count(pods, "pod")}, ${percent}% full${ofPods ? `, with a ${worst} pod` : ""}`;
  return html`<button class="square ${ofPods || health}" style=${{ "--full": `${Math.min(100, percent)}%` }} title=${told} aria-label=${told}
    aria-current=${store.selected === node.key} onClick=${() => select(node.key)}></button>`;
}

/** The numbers are those of the whole zone, also if a search has left only some of its `nodes`. */
function Zone({ things, name, nodes }) {
  const [more, setMore] = useState(0);
  const group = things.get(`group/${name}`);
  const stateOf = (node) => ofNode(things, node);
  const isNamed = (node) => nodes.length <= NAMED_MAX || ["failing", "paused"].includes(stateOf(node)[0]) || things.get(`stale/${node.name}`)?.isLate;
  const named = nodes.filter(isNamed);
  const others = nodes.filter((node) => !isNamed(node)).sort(byName);
  const noteOf = (node, [health, word]) => `${health === "ok" ? "" : `${word}, `}${count(occupancyOf(things, node).pods, "pod")}`;
  return html`<section class="card zone" aria-label="Nodes of ${name}">
    <header>
      <h2>${group.isZone && "Zone "}${name}</h2>
      <span class="quiet">${count(group.nodes, "node")}, ${count(group.pods, "pod")}</span>
    </header>
    <div class="chips">${group.states.map(({ health, word, nodes: number }) => html`<${Badge} health=${health}>${number.toLocaleString("en")} ${word}<//>`)}</div>
    ${named.length > 0 && html`<${Chips} items=${named} stateOf=${stateOf} noteOf=${noteOf} limit=${NAMED_MAX} />`}
    ${others.length > 0 && html`<div class="chips squares">
      ${others.slice(0, SQUARES_MAX + more).map((node) => html`<${Square} key=${node.key} node=${node} occupancy=${occupancyOf(things, node)} state=${stateOf(node)} />`)}
      <${More} number=${others.length - SQUARES_MAX - more} onClick=${() => setMore(more + SQUARES_MAX)} />
    </div>`}
  </section>`;
}

export function Zones({ things, nodes }) {
  const zones = [...groupBy(nodes, (node) => occupancyOf(things, node).group)].sort(([a], [b]) => a.localeCompare(b));
  return html`<div class="machines">${zones.map(([name, some]) => html`<${Zone} key=${name} things=${things} name=${name} nodes=${some} />`)}</div>
    <p class="quiet legend">Each square is a node. It is filled as far as its pods have requested its scarcest resource, and has the colour of its worst pod.</p>`;
}
