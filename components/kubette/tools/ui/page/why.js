// Why something does not run: of one pod, and of the whole cluster with one line for each kind of trouble.

import { Chip, Pods, thingsOf } from "./chips.js";
import { follow, jsonOf, lineOf } from "./commands.js";
import { Report } from "./doctor.js";
import { machineOf, ofMachine, ofProcess, problemsOf } from "./states.js";
import { ask, select, store } from "./store.js";
import { html, useState } from "./vendor/preact.js";
import { HEALTH_OF_LEVEL, textOf } from "./verdict.js";
import { Awaited, Icon, Line, Text, age, count, groupBy, named, useAnswer } from "./widgets.js";

const NAMED_MAX = 8; // nodes of one reason
const PROBLEMS_MAX = 12;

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
  const machine = machineOf(things, pod.node);
  const needed = things.list("process").filter((each) => (pod.node ? each.machine === machine?.name && ["kubelet", "containerd"].includes(each.name) : each.name === "kube-scheduler"));
  const states = [...(machine ? [[machine, ofMachine(things, machine)]] : []), ...needed.map((process) => [process, ofProcess(things, process)])];
  const broken = states.filter(([, [health]]) => ["failing", "paused", "waiting"].includes(health));
  return broken.length > 0 && html`<h4>Beneath it</h4><div class="chips">${broken.map(([thing, state]) => html`<${Chip} thing=${thing} state=${state} note=${state[1]} />`)}</div>`;
}

export function WhyPod({ pod }) {
  // Events come after the status that they explain, and some causes are known only when a pod has waited for a while.
  const answer = useAnswer(() => ask(`why/${pod.namespace}/${pod.name}`), [pod.status, pod.message, pod.restarts, Math.floor(store.now / 5)]);
  const show = ({ events, log, causes }) => html`
    ${causes.map((cause) => html`<h4>Cause</h4><p class="cause">${cause.what}</p>${cause.why && !cause.what.includes(cause.why) && html`<p class="reason">${cause.why}</p>`}${cause.remedy && html`<p class="quiet">What to do: <code>${cause.remedy}</code></p>`}`)}
    ${events.length > 0 && html`<h4>Warnings</h4>`}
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

function Examination({ values }) {
  const [began] = useState(store.now);
  const show = (report) => html`<p class="quiet">The doctor looked ${age(store.now - began)} ago.</p><${Report} report=${report} />`;
  return html`<${Awaited} answer=${useJson("doctor", values, [])} show=${show} />`;
}

/** The report that appears by itself leaves the user's programs alone. Only a click runs the whole doctor, and only once. */
function Doctor() {
  const [clicks, setClicks] = useState(0);
  return html`<${Examination} key=${clicks} values=${clicks ? { asked: true } : {}} />
    ${!clicks && html`<p class="quiet">Your own Services and webhooks have not been tried.</p>`}
    <div class="action"><div class="controls"><button onClick=${() => setClicks(clicks + 1)}>Run the whole doctor</button></div><${Line} text=${lineOf("doctor").replace(" -o json", "")} /></div>`;
}

/** The pods with one status. Each workload has its own reason. */
function Trouble({ trouble }) {
  return html`<details class="trouble-kind">
    <summary><${Icon} name=${trouble.health} /><span><b>${trouble.name}</b> ${count(trouble.count, "pod")}</span></summary>
    ${trouble.reasons.map((reason) => html`<div class="case" role="group" aria-label=${named(reason.workload)}>
      <p><b>${named(reason.workload)}</b>${reason.count > 1 && html` <span class="quiet">${count(reason.count, "pod")}</span>`}</p>
      ${reason.message && html`<p class="quiet">${reason.message}</p>`}
      <${Pods} pods=${thingsOf(reason.pods)} />
    </div>`)}
    ${trouble.unlisted > 0 && html`<p class="quiet">Other workloads have ${count(trouble.unlisted, "more such pod")}.</p>`}
  </details>`;
}

function Problem({ problem }) {
  const { level, about } = problem;
  const said = html`<${Icon} name=${HEALTH_OF_LEVEL[level]} /><span>${textOf(problem)}</span>`;
  return html`<li class=${HEALTH_OF_LEVEL[level]}>${about ? html`<button class="plain" onClick=${() => select(about)}>${said}</button>` : html`<p>${said}</p>`}</li>`;
}

export function Why() {
  const { things } = store;
  const verdict = things.get("verdict/");
  const troubles = things.list("trouble");
  const problems = problemsOf(things);
  return html`<h2>What is wrong, and why</h2>
    ${problems.length === 0 && html`<p class="quiet">${verdict?.headline}</p>`}
    <ul class="problems" aria-label="Problems">${problems.slice(0, PROBLEMS_MAX).map((problem) => html`<${Problem} problem=${problem} />`)}</ul>
    ${problems.length > PROBLEMS_MAX && html`<p class="quiet">There are ${verdict.count - PROBLEMS_MAX} more.</p>`}
    ${troubles.length > 0 && html`<h3>Pods</h3>`}
    ${troubles.map((trouble) => html`<${Trouble} key=${trouble.key} trouble=${trouble} />`)}
    <h3>The doctor's report</h3>
    <${Doctor} key="is ok: ${store.live.get("verdict/")?.level === "ok"}" />`;
}
