// The search box and the choice of a namespace, and what they leave in the picture.

import { store, update } from "./store.js";
import { html, useMemo } from "./vendor/preact.js";

export const LISTED = ["deployment", "statefulset", "daemonset", "poddisruptionbudget", "service"];
const NOT_THE_SYSTEM = "!kube-system";

/** Returns the text by which a thing is found. A pod is also found by its node, and by that node's zone. */
function textOf(thing) {
  const node = thing.kind === "pod" ? store.things.get(`node/${thing.node}`) : thing;
  return [`${thing.namespace}/${thing.name}`, thing.node, node?.zone, node?.pool].join(" ").toLowerCase();
}

/** A thing is shown if it has each word of the search, in any case and order. */
export function currentSearch() {
  const { filter, namespace } = store;
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  const isInNamespace = (thing) => !thing.namespace || (namespace === NOT_THE_SYSTEM ? thing.namespace !== "kube-system" : !namespace || thing.namespace === namespace);
  const hasEachWord = (text) => words.every((word) => text.includes(word));
  return {
    hasWords: words.length > 0,
    isNarrowed: words.length > 0 || (namespace && namespace !== NOT_THE_SYSTEM),
    isShown: (thing) => isInNamespace(thing) && (words.length === 0 || hasEachWord(textOf(thing))),
  };
}

export function NothingFound() {
  const { filter, namespace } = store;
  const place = namespace === NOT_THE_SYSTEM ? " outside kube-system" : namespace && ` in the namespace ${namespace}`;
  return html`<div class="card" role="status"><div class="controls wrapping">
    <span>No pod, workload, node or zone matches “${filter.trim()}”${place}.</span>
    <button onClick=${() => update({ filter: "", namespace: "" })}>Show everything</button>
  </div></div>`;
}

export function Filter() {
  const lists = ["pod", ...LISTED].map((kind) => store.things.list(kind));
  const inUse = useMemo(() => new Set(lists.flatMap((list) => list.map((thing) => thing.namespace))), lists);
  const namespaces = [...new Set([...inUse, store.namespace])].filter((name) => name && name !== NOT_THE_SYSTEM).sort();
  return html`<div class="filter">
    <input type="search" placeholder="Name or zone" aria-label="Find pods, workloads, nodes and zones by name" value=${store.filter} onInput=${(event) => update({ filter: event.target.value })} />
    <select aria-label="Namespace" value=${store.namespace} onChange=${(event) => update({ namespace: event.target.value })}>
      <option value="">All namespaces</option>
      <option value=${NOT_THE_SYSTEM}>All but kube-system</option>
      ${namespaces.map((name) => html`<option key=${name} value=${name}>${name}</option>`)}
    </select>
  </div>`;
}
