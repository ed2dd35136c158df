// The cluster: etcd and the network, machines with their processes and pods, nodes without machines by zone, workloads.

import { Chip, Chips, Pods, distinctName } from "./chips.js";
import { Drains } from "./drain.js";
import { Ring } from "./ring.js";
import { LISTED, NothingFound, currentSearch } from "./search.js";
import { NETWORK_FAULTS, across, machineOf, ofBudget, ofMachine, ofMember, ofNode, ofProcess, ofWorkload } from "./states.js";
import { select, store } from "./store.js";
import { html, useMemo } from "./vendor/preact.js";
import { Badge, Icon, age, byName, count, groupBy } from "./widgets.js";
import { Zones } from "./zones.js";

const NODE_CARDS_MAX = 12; // A larger copy shows its nodes by zone.
const CROWDED_CHIPS_MAX = 12;
const NAMESPACES_UNNAMED_MAX = 4; // With more, a workload's name alone says too little.
const SHORT = {
  etcd: "etcd",
  "kube-apiserver": "apiserver",
  "kube-controller-manager": "controllers",
  "kube-scheduler": "scheduler",
  kubelet: "kubelet",
  containerd: "runtime",
  "kube-proxy": "proxy",
};
const ROLES = ["control-plane", "etcd", "worker"];

/** A single member has no peers to draw. */
function LoneEtcd({ member }) {
  const [health, word] = ofMember(member);
  return html`<section class="card lone" aria-label="etcd">
    <header>
      <h2>etcd</h2>
      <span class="quiet">on ${member.name}${member.term > 0 && `, term ${member.term}, commit ${member.commit}`}</span>
      <${Badge} health=${health}>${word}<//>
    </header>
  </section>`;
}

function Etcd({ things, machines }) {
  const members = [...things.list("member")].sort(byName);
  if (members.length < 2) return members.map((member) => html`<${LoneEtcd} member=${member} />`);
  const { voting, voters, holds } = things.get("quorum/");
  return html`<section class="card etcd" aria-label="etcd and the network">
    <${Ring} things=${things} machines=${machines} />
    <div>
      <header>
        <h2>etcd</h2>
        <${Badge} health=${holds ? "ok" : "failing"}>${holds ? "quorum" : "no quorum"}: ${voting} of ${voters}<//>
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
        const note = ["failing", "paused", "waiting"].includes(state[0]) && machine.state === "running" ? state[1] : "";
        return html`<${Chip} key=${process.key} thing=${process} state=${state} label=${process.owner ? `${SHORT[process.name]} · ${process.owner}` : SHORT[process.name]} note=${note} />`;
      })}
    </div>
    ${pods && html`<${Pods} pods=${pods} />`}
  </section>`;
}

/** A node of a copy, which has pods but no machine. */
function NodeCard({ things, node, pods }) {
  const [health, word] = ofNode(things, node);
  return html`<section class="card machine" aria-label=${node.name}>
    <header>
      <h2><button class="plain" aria-current=${store.selected === node.key} onClick=${() => select(node.key)}>${node.name}</button></h2>
      <span class="quiet">${node.zone}</span>
      <${Badge} health=${health}>${word}<//>
    </header>
    ${pods && html`<${Pods} pods=${pods} />`}
  </section>`;
}

function PodCard({ label, title, kind = "", pods }) {
  return pods?.length > 0 && html`<section class="card ${kind}" aria-label=${label}>
    <header><h2>${title}</h2><span class="quiet">${count(pods.length, "pod")}</span></header>
    <${Pods} pods=${pods} limit=${CROWDED_CHIPS_MAX} />
  </section>`;
}

function Workloads({ things, items }) {
  const isCrowded = useMemo(() => new Set(items.map((each) => each.namespace)).size > NAMESPACES_UNNAMED_MAX, [items]);
  const stateOf = (each) => (each.kind === "service" ? ["forth", each.type] : (each.kind === "poddisruptionbudget" ? ofBudget : ofWorkload)(things, each));
  const noteOf = (each, [, word]) => ({ service: "service", poddisruptionbudget: `budget ${word}` })[each.kind] ?? `${each.kind} ${word}`;
  return (items.length > 0 || !currentSearch().hasWords) && html`<section class="card" aria-label="Workloads and services">
    <header><h2>Workloads and services</h2></header>
    <${Chips} items=${items} limit=${isCrowded ? CROWDED_CHIPS_MAX : undefined} stateOf=${stateOf} noteOf=${noteOf} labelOf=${(each) => (isCrowded ? `${each.namespace}/${each.name}` : distinctName(each))} />
  </section>`;
}

function ApiTrouble({ api }) {
  if (api?.unready) return html`<p class="banner" role="alert"><${Icon} name="failing" /><span>The API server fails these checks of readiness: ${api.unready}</span></p>`;
  const last = api?.since ? `The API last served a read ${age(store.moment - api.since)} ago, so what it has said may be out of date.` : "The API has served no read yet, so no nodes and pods are known.";
  return api?.trouble && html`<p class="banner" role="alert"><${Icon} name="failing" /><span><b>${last}</b> ${api.trouble}</span></p>`;
}

export function Picture() {
  const { things, filter, namespace, hello } = store;
  const { isShown, isNarrowed, hasWords } = currentSearch();
  const machines = [...things.list("machine")].sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role) || byName(a, b));
  const [allPods, nodes, processes] = ["pod", "node", "process"].map((kind) => things.list(kind));
  const pods = useMemo(() => {
    const drawnAsProcesses = new Set(processes.map((process) => `pod/kube-system/${process.pod}`));
    return allPods.filter((pod) => !drawnAsProcesses.has(pod.key) && isShown(pod));
  }, [allPods, nodes, processes, filter, namespace]);
  const podsOn = useMemo(() => groupBy(pods, (pod) => pod.node), [pods]);
  const lists = LISTED.map((kind) => things.list(kind));
  const workloads = useMemo(() => lists.flat().filter(isShown), [...lists, filter, namespace]);
  const hollow = nodes.filter((node) => !machineOf(things, node.name) && (isShown(node) || podsOn.has(node.name)));
  const hasZones = hollow.length > 0 && !(hello.isCopy && nodes.length <= NODE_CARDS_MAX);
  // A square does not show its pods. So these are listed if they are in trouble, or if the user has asked for them.
  const unseen = hasZones ? pods.filter((pod) => pod.node && !machineOf(things, pod.node)) : [];
  const isFruitless = hasWords && !pods.length && !workloads.length && ![...nodes, ...machines, ...processes].some(isShown);
  const cards = (isWorker) => {
    const some = machines.filter((machine) => (machine.role === "worker") === isWorker);
    return some.length > 0 && html`<div class="machines">${some.map((each) => html`<${Machine} key=${each.key} things=${things} machine=${each} pods=${podsOn.get(each.node)} />`)}</div>`;
  };
  const servers = html`<${Etcd} things=${things} machines=${machines} />${cards(false)}${cards(true)}`;
  return html`<div class="picture">
    <${ApiTrouble} api=${things.get("api/")} />
    ${isFruitless && html`<${NothingFound} />`}
    ${!hello.isCopy && servers}
    <${Drains} things=${things} />
    ${isNarrowed
      ? html`<${PodCard} label="Pods that were found" title="Pods" pods=${unseen} />`
      : html`<${PodCard} label="Failing pods" title="Failing pods" pods=${unseen.filter((pod) => pod.health === "failing")} />`}
    <${PodCard} label="Pods without a node" title="No node yet" kind="homeless" pods=${podsOn.get("")} />
    ${hasZones
      ? html`<${Zones} things=${things} nodes=${hollow} />`
      : hollow.length > 0 && html`<div class="machines">${hollow.sort(byName).map((node) => html`<${NodeCard} key=${node.key} things=${things} node=${node} pods=${podsOn.get(node.name)} />`)}</div>`}
    <${Workloads} things=${things} items=${workloads} />
    ${hello.isCopy && servers}
  </div>`;
}
