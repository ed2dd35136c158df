// The cluster: etcd and the network, machines with their processes and pods, nodes without machines in groups, workloads.

import { Ring } from "./ring.js";
import { NETWORK_FAULTS, across, ofMachine, ofMember, ofNode, ofPod, ofProcess, ofWorkload } from "./states.js";
import { select, store, update } from "./store.js";
import { html, useMemo, useState } from "./vendor/preact.js";
import { Badge, Icon, byName, count, groupBy } from "./widgets.js";

const CHIPS_MAX = 30; // of one list, until more are asked for
const NODE_CARDS_MAX = 12; // A larger copy shows its nodes as a pool.
const SHORT = {
  etcd: "etcd",
  "kube-apiserver": "apiserver",
  "kube-controller-manager": "controllers",
  "kube-scheduler": "scheduler",
  kubelet: "kubelet",
  containerd: "runtime",
  "kube-proxy": "proxy",
};
const WORST_FIRST = { failing: 0, unknown: 1, paused: 2, waiting: 2, ok: 3, done: 4 };
const ROLES = ["control-plane", "etcd", "worker"];

export function Chip({ thing, state: [health, word], label = thing.name, note, name = thing.name }) {
  const classes = ["chip", thing.kind, health, store.lit === thing.key && "lit", thing.namespace === "kube-system" && "system"];
  return html`<button class=${classes.filter(Boolean).join(" ")} aria-current=${store.selected === thing.key} title="${name}: ${word}" onClick=${() => select(thing.key)}>
    <${Icon} name=${health} /><span class="label">${label}</span>${note ? html` <span class="note">${note}</span>` : html`<span class="unseen"> ${word}</span>`}
  </button>`;
}

/** A list that may be very long: what is in trouble stands first once it is cut. */
export function Chips({ items, stateOf, noteOf = (_, [health, word]) => (["ok", "unknown"].includes(health) ? "" : word), limit = CHIPS_MAX }) {
  const [more, setMore] = useState(0);
  const isCut = items.length > limit + more;
  const sorted = useMemo(() => {
    const named = [...items].sort(byName);
    return isCut ? named.sort((a, b) => WORST_FIRST[stateOf(a)[0]] - WORST_FIRST[stateOf(b)[0]]) : named;
  }, [items, isCut]);
  return html`<div class="chips">
    ${sorted.slice(0, limit + more).map((thing) => html`<${Chip} key=${thing.key} thing=${thing} state=${stateOf(thing)} note=${noteOf(thing, stateOf(thing))} />`)}
    ${isCut && html`<button class="chip more" onClick=${() => setMore(more + 100)}>${(items.length - limit - more).toLocaleString("en")} more</button>`}
  </div>`;
}

export const Pods = ({ pods }) => html`<${Chips} items=${pods} stateOf=${(pod) => ofPod(store.things, pod)} />`;

function Etcd({ things, machines }) {
  const members = [...things.list("member")].sort(byName);
  const following = members.filter((member) => ["leader", "follower"].includes(member.role));
  const hasQuorum = following.some((member) => member.role === "leader") && following.length > members.length / 2;
  return html`<section class="card etcd" aria-label="etcd and the network">
    <${Ring} things=${things} machines=${machines} />
    <div>
      <header>
        <h2>etcd</h2>
        ${members.length > 0 && html`<${Badge} health=${hasQuorum ? "ok" : "failing"}>${hasQuorum ? "quorum" : "no quorum"}: ${following.length} of ${members.length}<//>`}
      </header>
      <table>
        <thead><tr><th>Member</th><th>Role</th><th class="number">Term</th><th class="number">Commit</th></tr></thead>
        <tbody>
          ${members.map((member) => {
            const [health, word] = ofMember(member);
            return html`<tr key=${member.key}>
              <th scope="row">${member.name}</th>
              <td><${Badge} health=${health}>${word}<//></td>
              <td class="number">${member.term || "–"}</td>
              <td class="number">${member.commit || "–"}</td>
            </tr>`;
          })}
        </tbody>
      </table>
    </div>
  </section>`;
}

function Machine({ things, machine, pods }) {
  const [health, word] = ofMachine(things, machine);
  const processes = Object.keys(SHORT).flatMap((name) => things.get(`process/${machine.name}/${name}`) ?? []);
  const faults = things.list("fault").filter((fault) => fault.machines.includes(machine.name) || across(fault, machine.name).length);
  const cutFrom = new Set(faults.filter((fault) => fault.fault === "partition").flatMap((fault) => across(fault, machine.name)));
  cutFrom.delete("gateway");
  const isAlone = cutFrom.size > 1 && cutFrom.size === things.list("machine").length - 1;
  const others = faults.filter((fault) => !["partition", "kill", "pause", "restart"].includes(fault.fault) && fault.machines.includes(machine.name));
  return html`<section class="card machine ${machine.state} ${isAlone ? "alone" : ""}" aria-label=${machine.name}>
    <header>
      <h2><button class="plain" aria-current=${store.selected === machine.key} onClick=${() => select(machine.key)}>${machine.name}</button></h2>
      <${Badge} health=${health}>${word}<//>
    </header>
    ${cutFrom.size > 0 && html`<p class="harm"><${Icon} name="cut" />cut off from ${isAlone ? "all others" : [...cutFrom].join(", ")}</p>`}
    ${others.map((fault) => html`<p class="harm"><${Icon} name="fault" />${NETWORK_FAULTS.includes(fault.fault) ? "bad link" : `${fault.fault} fault`}</p>`)}
    <div class="chips">
      ${processes.map((process) => {
        const state = ofProcess(things, process);
        const note = ["failing", "paused"].includes(state[0]) && machine.state === "running" ? state[1] : "";
        return html`<${Chip} key=${process.key} thing=${process} state=${state} label=${process.owner ? `${SHORT[process.name]} · ${process.owner}` : SHORT[process.name]} note=${note} />`;
      })}
    </div>
    ${pods && html`<${Pods} pods=${pods} />`}
  </section>`;
}

/** A node of a copy, which has pods but no machine. */
function NodeCard({ node, pods }) {
  const [health, word] = ofNode(node);
  return html`<section class="card machine" aria-label=${node.name}>
    <header>
      <h2><button class="plain" aria-current=${store.selected === node.key} onClick=${() => select(node.key)}>${node.name}</button></h2>
      <${Badge} health=${health}>${word}<//>
    </header>
    ${pods && html`<${Pods} pods=${pods} />`}
  </section>`;
}

/** Nodes without a machine. */
function Pool({ name, nodes, podsOn }) {
  const { states, pods, troubled } = useMemo(() => {
    const all = nodes.flatMap((node) => podsOn.get(node.name) ?? []);
    return { states: groupBy(nodes, (node) => ofNode(node).join()), pods: all.length, troubled: all.filter((pod) => pod.health === "failing") };
  }, [nodes, podsOn]);
  const noteOf = (node, [health, word]) => (health === "ok" ? count(podsOn.get(node.name)?.length ?? 0, "pod") : word);
  return html`<section class="card pool" aria-label="Nodes of ${name}">
    <header>
      <h2>${name}</h2>
      <span class="quiet">${count(nodes.length, "node")}, ${count(pods, "pod")}</span>
      ${[...states].map(([state, some]) => html`<${Badge} health=${state.split(",")[0]}>${some.length.toLocaleString("en")} ${state.split(",")[1]}<//>`)}
    </header>
    <${Chips} items=${nodes} stateOf=${ofNode} noteOf=${noteOf} limit=${11} />
    ${troubled.length > 0 && html`<${Pods} pods=${troubled} />`}
  </section>`;
}

export function Picture() {
  const { things, filter, showsSystem } = store;
  const isShown = (thing) => (showsSystem || thing.namespace !== "kube-system") && `${thing.namespace}/${thing.name}`.includes(filter);
  const machines = [...things.list("machine")].sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role) || byName(a, b));
  const [allPods, nodes, processes] = ["pod", "node", "process"].map((kind) => things.list(kind));
  const podsOn = useMemo(() => {
    const drawnAsProcesses = new Set(processes.map((process) => `pod/kube-system/${process.pod}`));
    return groupBy(allPods.filter((pod) => !drawnAsProcesses.has(pod.key) && (isShown(pod) || (filter && pod.node.includes(filter)))), (pod) => pod.node);
  }, [allPods, processes, filter, showsSystem]);
  const pools = useMemo(() => {
    const found = nodes.filter((node) => !things.get(`machine/${node.name}`) && (node.name.includes(filter) || podsOn.has(node.name)));
    return groupBy(found, (node) => node.pool || "other nodes");
  }, [nodes, machines.length, filter && podsOn, filter]);
  const lists = ["deployment", "statefulset", "daemonset", "service"].map((kind) => things.list(kind));
  const workloads = useMemo(() => lists.flat().filter(isShown), [...lists, filter, showsSystem]);
  const cards = (isWorker) => {
    const some = machines.filter((machine) => (machine.role === "worker") === isWorker);
    return some.length > 0 && html`<div class="machines">${some.map((each) => html`<${Machine} key=${each.key} things=${things} machine=${each} pods=${podsOn.get(each.name)} />`)}</div>`;
  };
  const trouble = things.get("api/")?.trouble;
  return html`<div class="picture">
    ${trouble && html`<p class="banner" role="alert"><${Icon} name="failing" /><span><b>The API does not answer.</b> Nodes and pods are as last seen. ${trouble}</span></p>`}
    <${Etcd} things=${things} machines=${machines} />
    ${cards(false)} ${cards(true)}
    ${store.hello.isCopy && nodes.length <= NODE_CARDS_MAX
      ? html`<div class="machines">${[...pools.values()].flat().sort(byName).map((node) => html`<${NodeCard} key=${node.key} node=${node} pods=${podsOn.get(node.name)} />`)}</div>`
      : [...pools].map(([name, some]) => html`<${Pool} key=${name} name=${name} nodes=${some} podsOn=${podsOn} />`)}
    ${podsOn.has("") && html`<section class="card homeless" aria-label="Pods without a node"><header><h2>No node yet</h2></header><${Pods} pods=${podsOn.get("")} /></section>`}
    <section class="card" aria-label="Workloads and services">
      <header><h2>Workloads and services</h2></header>
      <${Chips} items=${workloads} stateOf=${(each) => (each.kind === "service" ? ["forth", each.type] : ofWorkload(each))}
        noteOf=${(each, [, word]) => (each.kind === "service" ? "service" : `${each.kind} ${word}`)} />
    </section>
  </div>`;
}

export const Filter = () => html`<div class="filter">
  <input type="search" placeholder="Find pods, nodes" aria-label="Find pods, nodes and workloads by name" value=${store.filter} onInput=${(event) => update({ filter: event.target.value })} />
  <label><input type="checkbox" checked=${store.showsSystem} onChange=${(event) => update({ showsSystem: event.target.checked })} />kube-system</label>
</div>`;
