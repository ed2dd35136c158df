// Why something does not run: of one pod, and of the whole cluster with one line for each kind of trouble.

import { follow, jsonOf, lineOf } from "./commands.js";
import { Chip, Pods } from "./picture.js";
import { ofMachine, ofProcess } from "./states.js";
import { ask, store } from "./store.js";
import { html, useMemo, useState } from "./vendor/preact.js";
import { Awaited, Badge, Icon, Line, Text, count, groupBy, useAnswer } from "./widgets.js";

const NAMED_MAX = 8; // nodes of one reason
const SAME_TROUBLE = { ErrImagePull: "ImagePullBackOff", Error: "CrashLoopBackOff" }; // each is followed by the other, for ever

const useJson = (action, values, inputs) =>
  useAnswer((onCleanup) => {
    const command = follow(action, values);
    onCleanup(command.stop);
    return jsonOf(command);
  }, inputs);

function NodeByNode({ pod }) {
  const values = { name: pod.name, namespace: pod.namespace };
  const show = ({ nodes, schedulingGates, preemption }) => {
    const groups = groupBy(nodes, (node) => (node.scores ? "" : `${node.reasons.join(", ")} (${node.refusedBy})`));
    return html`<p>${groups.get("")?.length ?? 0} of ${count(nodes.length, "node")} fit.</p>
      ${schedulingGates.length > 0 && html`<p>It waits for its scheduling gates: ${schedulingGates.join(", ")}.</p>`}
      <ul class="refusals">
        ${[...groups].map(([reason, some]) => html`<li>
          <${Icon} name=${reason ? "failing" : "ok"} />
          <div><b>${some.slice(0, NAMED_MAX).map((node) => node.name).join(", ")}${some.length > NAMED_MAX && ` and ${some.length - NAMED_MAX} more`}</b>${reason || "fits"}</div>
        </li>`)}
      </ul>
      ${preemption && html`<p>Preemption makes room on ${preemption.node} by evicting ${preemption.victims.join(", ")}.</p>`}`;
  };
  return html`<h4>Node by node</h4>
    <${Awaited} answer=${useJson("why", values, [pod.message])} show=${show} />
    <${Line} text=${lineOf("why", values).replace(" -o json", "")} />`;
}

/** What is wrong below the pod. */
function Beneath({ pod }) {
  const { things } = store;
  const machine = things.get(`machine/${pod.node}`);
  const needed = things.list("process").filter((each) => (pod.node ? each.machine === pod.node && ["kubelet", "containerd"].includes(each.name) : each.name === "kube-scheduler"));
  const states = [...(machine ? [[machine, ofMachine(things, machine)]] : []), ...needed.map((process) => [process, ofProcess(things, process)])];
  const broken = states.filter(([, [health]]) => ["failing", "paused"].includes(health));
  return broken.length > 0 && html`<h4>Beneath it</h4><div class="chips">${broken.map(([thing, state]) => html`<${Chip} thing=${thing} state=${state} note=${state[1]} />`)}</div>`;
}

export function WhyPod({ pod }) {
  // Events come after the status that they explain, and some causes are known only when a pod has waited for a while.
  const answer = useAnswer(() => ask(`why/${pod.namespace}/${pod.name}`), [pod.status, pod.message, pod.restarts, Math.floor(store.now / 5)]);
  const show = ({ events, log, causes }) => html`
    ${causes.map((cause) => html`<h4>Cause</h4><p class="cause">${cause.why}</p><p class="quiet">What to do: <code>${cause.remedy}</code></p>`)}
    ${events.length > 0 && html`<h4>Events</h4>`}
    ${events.map((event) => html`<p><b>${event.reason}</b>${event.count > 1 && ` ×${event.count}`}: ${event.message}</p>`)}
    ${log && html`<h4>Last lines of ${log.container}</h4><${Text} label="Last lines of the log">${log.text.trimEnd()}<//>`}
    ${!causes.length && !events.length && !log && html`<p class="quiet">${pod.message || "Nothing has gone wrong so far."}</p>`}`;
  return html`<section class="why" aria-label="Why">
    <h3>Why</h3>
    <${Awaited} answer=${answer} show=${show} />
    <${Beneath} pod=${pod} />
    ${!pod.node && html`<${NodeByNode} pod=${pod} />`}
  </section>`;
}

function Doctor({ round }) {
  const listed = (findings) => {
    if (!findings.length) return html`<p><${Badge} health="ok">No failure found<//></p>`;
    return [...groupBy(findings, (finding) => finding.id)].map(([id, some]) => html`<details class="trouble-kind" key=${id}>
      <summary><${Icon} name=${some[0].severity === "error" ? "failing" : "waiting"} /><span><b>${id}</b> ${some.length > 1 ? `×${some.length}` : some[0].where}</span></summary>
      ${[...groupBy(some, (finding) => finding.why).values()].slice(0, NAMED_MAX).map(([first, ...alike]) => html`<dl>
        <dt>Where</dt><dd>${first.where}${alike.length > 0 && ` and ${alike.length} more`}</dd>
        <dt>Seen</dt><dd>${first.what}</dd><dt>Why</dt><dd>${first.why}</dd><dt>Do</dt><dd><code>${first.remedy}</code></dd>
        ${first.cure && html`<dt>On</dt><dd>${first.cure.commands[0].machine || "your computer"}</dd>`}
        ${first.cure?.caution && html`<dt>Note</dt><dd>${first.cure.caution}</dd>`}
      </dl>`)}
    </details>`);
  };
  const show = ({ evidence, findings }) => html`
    ${evidence.length > 0 && html`<${Text} label="What the doctor has seen">${evidence.join("\n")}<//>`}
    ${listed(findings)}`;
  return html`<${Awaited} answer=${useJson("doctor", {}, [round])} show=${show} />`;
}

/** The failing pods by their kind of trouble. */
export function useTroubles() {
  const pods = store.things.list("pod");
  return useMemo(() => groupBy(pods.filter((pod) => pod.health === "failing"), (pod) => SAME_TROUBLE[pod.status] ?? pod.status), [pods]);
}

export function Why() {
  const [round, setRound] = useState(0);
  const troubles = useTroubles();
  return html`<h2>What is wrong, and why</h2>
    <h3>Pods</h3>
    ${troubles.size === 0 && html`<p><${Badge} health="ok">No pod fails<//></p>`}
    ${[...troubles].map(([status, pods]) => html`<details class="trouble-kind" key=${status}>
      <summary><${Icon} name="failing" /><span><b>${status}</b> ${count(pods.length, "pod")}</span></summary>
      <p class="quiet">${pods[0].message}</p>
      <${Pods} pods=${pods} />
    </details>`)}
    <h3>Current findings of the doctor</h3>
    <${Doctor} key=${round} round=${round} />
    <div class="action"><div class="controls"><button onClick=${() => setRound(round + 1)}>Ask again</button></div><${Line} text=${lineOf("doctor").replace(" -o json", "")} /></div>`;
}
