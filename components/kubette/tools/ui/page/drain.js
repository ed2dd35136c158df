// A drain as it happens: what is still on a cordoned node, which budget holds it there, and where the replacements go.

import { Pods } from "./chips.js";
import { ask, select, store } from "./store.js";
import { html } from "./vendor/preact.js";
import { count, groupBy, useAnswer } from "./widgets.js";

const DRAINS_MAX = 3;
const DETAILED_NODES_MAX = 12;
const PODS_MAX = 5;

const isEvictable = (pod) => !/^(daemonset|node)\//.test(pod.owner) && !pod.hasEnded;

/** Returns the marks of the evictions since the node was last cordoned. */
function evictionsFrom(node) {
  const marks = store.marks.filter((mark) => mark.time <= store.moment);
  const cordon = marks.findLastIndex((mark) => mark.about === node.key && mark.kind === "planned");
  return marks.slice(cordon + 1).filter((mark) => mark.kind === "eviction" && mark.node === node.name);
}

/** Nothing ties a new pod to the one that it replaces. So take, for each eviction, the next pod of the same workload. */
function replacementsOf(things, node, evictions) {
  const byWorkload = groupBy(evictions.filter((mark) => mark.workload), (mark) => mark.workload);
  // A creation time has whole seconds, and follows the cluster's clock.
  const isNew = (pod) => byWorkload.has(pod.workload) && pod.node !== node.name && pod.created >= Math.floor(byWorkload.get(pod.workload)[0].time + store.lead) - 1;
  const candidates = groupBy(things.list("pod").filter(isNew), (pod) => pod.workload);
  return [...candidates].flatMap(([workload, pods]) => pods.sort((a, b) => a.created - b.created).slice(0, byWorkload.get(workload).length));
}

function Drain({ things, node, pods, evictions, isBrief }) {
  const budgetsOf = useAnswer(() => ask(`node/${node.name}`), [things.list("poddisruptionbudget").length]).value?.budgets ?? {};
  const evicted = new Set(evictions.map((mark) => mark.about));
  const left = pods.filter((pod) => !evicted.has(pod.key));
  const held = left.filter((pod) => budgetsOf[pod.key]?.some((key) => things.get(key)?.allowed === 0));
  const replacements = replacementsOf(things, node, evictions);
  const ready = replacements.filter((pod) => pod.health === "ok").length;
  const isOver = pods.length === 0 && ready === replacements.length;
  const stage = pods.length === 0 ? "drained" : evictions.length > 0 ? "being drained" : "cordoned";
  const whereTo = (pod, [health, word]) => [health !== "ok" && word, pod.node && `on ${pod.node.split(".")[0]}`].filter(Boolean).join(" ");
  return html`<section class="card drain" aria-label="Drain of ${node.name}">
    <header>
      <h2><button class="plain" onClick=${() => select(node.key)}>${node.name} is ${stage}</button></h2>
      <span class="quiet">
        ${evicted.size} of ${count(evicted.size + left.length, "pod")} evicted${held.length > 0 && `, ${held.length} held by a budget`}${isOver && `, ${ready} replaced`}
      </span>
    </header>
    ${!isOver && !isBrief && html`<progress aria-label="Evicted pods" value=${evicted.size} max=${evicted.size + left.length}></progress>
      <div class="sides">
        ${pods.length > 0 && html`<div>
          <h3>Still on the node</h3>
          <${Pods} pods=${pods} limit=${PODS_MAX} noteOf=${(pod, [health, word]) => (held.includes(pod) ? "its budget allows 0" : health === "ok" ? "" : word)} />
        </div>`}
        ${replacements.length > 0 && html`<div>
          <h3>Replacements, ${ready} of ${replacements.length} ready</h3>
          <${Pods} pods=${replacements} limit=${PODS_MAX} noteOf=${whereTo} />
        </div>`}
      </div>`}
  </section>`;
}

/** Shows the latest drains, and then the cordoned nodes that still have pods. */
export function Drains({ things, podsOn }) {
  const cordoned = things.list("node").filter((node) => node.cordoned);
  const drains = cordoned.map((node) => ({ node, pods: (podsOn.get(node.name) ?? []).filter(isEvictable), evictions: evictionsFrom(node) }));
  const begun = (drain) => drain.evictions[0]?.time ?? 0;
  const shown = drains.filter((drain) => drain.pods.length || drain.evictions.length).sort((a, b) => begun(b) - begun(a));
  // In a large cluster, the zones must stay in sight.
  const isBrief = (index) => index > 0 && things.list("node").length > DETAILED_NODES_MAX;
  return shown.slice(0, DRAINS_MAX).map((drain, index) => html`<${Drain} key=${drain.node.key} things=${things} isBrief=${isBrief(index)} ...${drain} />`);
}
