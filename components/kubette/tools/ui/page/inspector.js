// What is selected, and all that can be done to it. With nothing selected: the faults in force, and what has happened.

import { Chip, Pods } from "./chips.js";
import { BudgetFacts, Facts, NodeFacts, PodFacts, ageOf } from "./facts.js";
import { ofBudget, ofMachine, ofNode, ofPod, ofProcess, ofWorkload, pauseOf } from "./states.js";
import { deselect, store, tell } from "./store.js";
import { MARK_ICONS } from "./timeline.js";
import { html, useEffect, useMemo, useRef, useState } from "./vendor/preact.js";
import { WhyPod } from "./why.js";
import { Action, Badge, Icon, age, clockTime } from "./widgets.js";

const MARKS_LISTED = 40;

function Head({ title, kind, state }) {
  const heading = useRef();
  useEffect(() => {
    if (store.isFocusDue) heading.current.focus();
    store.isFocusDue = false;
  });
  return html`<header class="head">
    <div><p class="kind">${kind}</p><h2 ref=${heading} tabindex="-1">${title}</h2></div>
    ${state && html`<${Badge} health=${state[0]}>${state[1]}<//>`}
    <button class="plain" aria-label="Close" onClick=${deselect}><${Icon} name="failing" /></button>
  </header>`;
}

export function Yaml({ kind, name, namespace }) {
  const values = { kind, name, namespace };
  if (store.past?.revision === 0) return html`<p class="quiet">etcd has been rolled back or restored since, so it no longer has the YAML of this moment.</p>`;
  if (store.past) return html`<${Action} label="YAML then" action="get-at" values=${{ ...values, revision: store.past.revision }} bench="text" />`;
  return html`<${Action} label="Edit YAML" action="get" values=${values} bench="editor" />`;
}

/** Of a component: a container's log is read on its machine, so that no API server is needed. */
export function ProcessLog({ process }) {
  const { machine, unit } = process;
  if (!process.pod) return html`<${Action} label="Log" action="journal" values=${{ machine, unit: process.name }} bench="text" />`;
  return html`<${Action} label="Log" action="container-logs" values=${{ machine, id: unit.slice(4, 17) }} bench="text" />`;
}

function Faults({ faults }) {
  return faults.map((fault) => html`<div class="fault" key=${fault.key}>
    <p class="harm"><${Icon} name="fault" />${fault.command.replace("kubette chaos ", "")}</p>
    <p class="quiet">${fault.proof}</p>
    <${Action} label="Heal" action="heal" values=${{ id: fault.name }} />
  </div>`);
}

function NodePart({ node }) {
  const all = store.things.list("pod");
  const pods = useMemo(() => all.filter((pod) => pod.node === node.name), [all]);
  return html`<h3>Node</h3>
    <${NodeFacts} node=${node}>
      ${node.cordoned && html`<${Action} label="Uncordon" action="uncordon" values=${{ name: node.name }} />`}
      <${Action} label="Drain" action="drain" values=${{ name: node.name }} isHarmful />
      <${Yaml} ...${node} />
      ${pods.length > 0 && html`<h3>Pods</h3><${Pods} pods=${pods} />`}
    <//>`;
}

function MachineView({ thing }) {
  const { things } = store;
  const [peers, setPeers] = useState("");
  const [machine, node] = [thing.name, things.get(`node/${thing.node}`)];
  const faults = things.list("fault").filter((fault) => fault.machines.includes(machine));
  const others = things.list("machine").filter((other) => other !== thing);
  const isSwitchedByHand = !faults.some((fault) => ["kill", "pause"].includes(fault.fault));
  return html`<${Head} kind="machine, ${thing.role}" title=${machine} state=${ofMachine(things, thing)} />
    <${Facts} rows=${{ Address: thing.address, Reason: thing.reason }} />
    <${Faults} faults=${faults} />
    ${thing.state === "off" && isSwitchedByHand && html`<${Action} label="Start" action="start" values=${{ machine }} />`}
    ${thing.state === "paused" && isSwitchedByHand && html`<${Action} label="Resume" action="resume" values=${{ machine }} />`}
    ${thing.state === "running" && html`
      <${Action} label="Shell" action="ssh" values=${{ machine }} bench="terminal" />
      <${Action} label="Kill" action="kill" values=${{ target: machine }} isHarmful />
      <${Action} label="Pause" action="pause" values=${{ target: machine }} isHarmful />
      <${Action} label="Partition" action="partition" values=${{ machine, peers }} isHarmful>
        <select aria-label="From whom" value=${peers} onChange=${(event) => setPeers(event.target.value)}>
          <option value="">from all others</option>
          ${others.map((other) => html`<option value=${other.name}>from ${other.name}</option>`)}
        </select>
      <//>`}
    <${Action} label="Journal" action="journal" values=${{ machine }} bench="text" />
    ${node && html`<${NodePart} node=${node} />`}`;
}

function ProcessView({ thing }) {
  const { things } = store;
  const state = ofProcess(things, thing);
  const values = { target: thing.name, machine: thing.machine };
  const member = thing.name === "etcd" ? things.get(`member/${thing.machine}`) : null;
  const pod = things.get(`pod/kube-system/${thing.pod}`);
  const faults = things.list("fault").filter((fault) => fault.component === thing.name && fault.machines.includes(thing.machine));
  const expired = things.get(`expired/${thing.name}`);
  const lease = expired && `It has expired. Its last renewal was ${age(store.moment - expired.since)} ago.`;
  const rows = { Program: thing.program, PID: thing.pid || "", Ended: thing.ended, Restarts: thing.restarts, Lease: lease, Role: member?.role, Term: member?.term, Commit: member?.commit, Revision: member?.revision };
  return html`<${Head} kind="process on ${thing.machine}" title=${thing.name} state=${state} />
    <${Facts} rows=${{ ...rows, Pod: pod && html`<${Chip} thing=${pod} state=${ofPod(things, pod)} />` }} />
    <${Faults} faults=${faults} />
    <${Action} label="Kill" action="kill" values=${values} isHarmful isDisabled=${thing.state === "dead"} />
    <${Action} label="Pause" action="pause" values=${values} isHarmful isDisabled=${thing.state === "dead" || pauseOf(things, thing)} />
    <${ProcessLog} process=${thing} />`;
}

function PodView({ thing }) {
  const [chosen, setContainer] = useState("");
  const container = thing.containers.length > 1 ? chosen || thing.container : "";
  const { kind, name, namespace } = thing;
  const choice = html`<select aria-label="Container" value=${container} onChange=${(event) => setContainer(event.target.value)}>
    ${thing.containers.map((each) => html`<option>${each}</option>`)}
  </select>`;
  return html`<${Head} kind="pod in ${namespace}" title=${name} state=${ofPod(store.things, thing)} />
    ${!store.past && ["failing", "waiting"].includes(thing.health) && html`<${WhyPod} pod=${thing} />`}
    <${PodFacts} pod=${thing} choice=${thing.containers.length > 1 && choice}>
      ${!store.hello.isCopy && html`
        <${Action} label="Logs" action="logs" values=${{ name, namespace, container }} bench="text" />
        <${Action} label="Exec" action="exec" values=${{ name, namespace, container }} bench="terminal" />`}
      <${Yaml} ...${thing} />
      <${Action} label="Delete" action="delete" values=${{ kind, name, namespace }} isHarmful />
    <//>`;
}

function WorkloadView({ thing }) {
  const [replicas, setReplicas] = useState(String(thing.wanted));
  useEffect(() => setReplicas(String(thing.wanted)), [thing.wanted]);
  const values = { kind: thing.kind, name: thing.name, namespace: thing.namespace };
  const pods = store.things.list("pod").filter((pod) => store.things.workloadOf(pod) === thing.key);
  return html`<${Head} kind="${thing.kind} in ${thing.namespace}" title=${thing.name} state=${ofWorkload(store.things, thing)} />
    <${Facts} rows=${{ Images: thing.images.join(", "), Age: ageOf(thing.created) }} />
    ${thing.kind !== "daemonset" && html`<${Action} label="Scale" action="scale" values=${{ ...values, replicas }} isDisabled=${!/^\d+$/.test(replicas)}>
      <input type="number" min="0" aria-label="Replicas" value=${replicas} onInput=${(event) => setReplicas(event.target.value)} />
    <//>`}
    <${Action} label="Restart" action="restart" values=${values} />
    <${Yaml} ...${thing} />
    <${Action} label="Delete" action="delete" values=${values} isHarmful />
    ${pods.length > 0 && html`<h3>Pods</h3><${Pods} pods=${pods} />`}`;
}

const BudgetView = ({ thing }) => html`<${Head} kind="disruption budget in ${thing.namespace}" title=${thing.name} state=${ofBudget(store.things, thing)} />
  <${BudgetFacts} budget=${thing} />
  <${Yaml} ...${thing} />`;

const ServiceView = ({ thing }) => html`<${Head} kind="service in ${thing.namespace}" title=${thing.name} />
  <${Facts} rows=${{ Type: thing.type, Address: thing.address, Ports: thing.ports.join(", ") }} />
  <${Yaml} ...${thing} />
  <${Action} label="Delete" action="delete" values=${{ kind: "service", name: thing.name, namespace: thing.namespace }} isHarmful />`;

const NodeView = ({ thing }) => html`<${Head} kind="node" title=${thing.name} state=${ofNode(store.things, thing)} /><${NodePart} node=${thing} />`;

function Overview() {
  const faults = store.things.list("fault");
  const marks = store.marks.slice(-MARKS_LISTED).reverse();
  return html`<h2>This cluster</h2>
    <p class="quiet">Choose a machine, a process or a pod to inspect it or to break it. Every button shows the command that it runs.</p>
    <${Action} label="New object" action="apply" bench="editor" />
    ${faults.length > 0 && html`<h3>Faults in force</h3><${Faults} faults=${faults} />`}
    <h3>What has happened</h3>
    ${marks.length === 0 && html`<p class="quiet">No fault, election, eviction or rollout since ${clockTime(store.begins)}.</p>`}
    <ul class="happened">
      ${marks.map((mark) => html`<li key=${mark.id}><button class="plain mark-${mark.kind}" onClick=${() => tell({ at: mark.time })}>
        <time>${clockTime(mark.time)}</time><${Icon} name=${MARK_ICONS[mark.kind]} /><span>${mark.text}</span>
      </button></li>`)}
    </ul>`;
}

const VIEWS = { machine: MachineView, process: ProcessView, pod: PodView, service: ServiceView, node: NodeView, poddisruptionbudget: BudgetView };

export function Inspector() {
  const { selected, things } = store;
  if (!selected) return html`<${Overview} />`;
  const thing = things.get(selected);
  if (!thing) return html`<${Head} kind=${selected.split("/")[0]} title=${selected.split("/").at(-1)} /><p class="quiet">${store.past ? "It was not there then." : "It is gone."}</p>`;
  return html`<${VIEWS[thing.kind] ?? WorkloadView} key=${selected} thing=${thing} />`;
}
