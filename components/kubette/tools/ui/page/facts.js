// What the panels say about a pod, a node and a budget. The events and the usage are asked for, so the past has none.

import { Chip, thingsOf } from "./chips.js";
import { amount, amounts } from "./resources.js";
import { absenceOf, occupancyOf, ofBudget, ofNode, ofWorkload } from "./states.js";
import { ask, store } from "./store.js";
import { html } from "./vendor/preact.js";
import { Awaited, Badge, Icon, Share, age, named, useAnswer } from "./widgets.js";

const ASK_EVERY_S = 5;

export const Facts = ({ rows }) => html`<dl>${Object.entries(rows).map(([name, value]) => (value || value === 0) && html`<dt>${name}</dt><dd>${value}</dd>`).filter(Boolean)}</dl>`;

/** The age of something that has a time of the cluster's clock. */
export const ageOf = (time) => (time ? age(store.moment + store.lead - time) : "");

const lines = (texts) => texts.length > 0 && texts.map((text) => html`<div>${text}</div>`);

function useDetails(path) {
  const answer = useAnswer(() => ask(path), [path, Math.floor(store.now / ASK_EVERY_S)]);
  return store.past ? {} : answer;
}

/** For a node's conditions other than Ready, True is the bad status. */
function Conditions({ conditions, isGood }) {
  return html`<div class="chips">
    ${conditions.map(([type, status, reason]) => html`<span title=${reason}><${Badge} health=${isGood(type, status) ? "ok" : "waiting"}>${type}: ${status}<//></span>`)}
  </div>`;
}

function Events({ answer }) {
  const show = ({ events }) => (events.length === 0 ? html`<p class="quiet">There are none. The API keeps an event for an hour.</p>` : html`<ul class="events">
    ${events.map((event) => html`<li class=${event.type === "Warning" ? "waiting" : "done"}>
      <time>${ageOf(event.time)}</time><span><b>${event.reason}</b>${event.count > 1 && ` ×${event.count}`} ${event.message}</span>
    </li>`)}
  </ul>`);
  return !store.past && html`<h3>Events</h3><${Awaited} answer=${answer} show=${show} />`;
}

/** Says why a node's status, and those of its pods, may be out of date. */
function Silence({ node }) {
  const silence = store.things.get(`stale/${node}`);
  if (!silence) return null;
  const last = silence.since ? `${node} last reported ${age(store.moment - silence.since)} ago` : `${node} does not report`;
  return html`<p class="notice stale"><${Icon} name="stale" /><span>${last}, and ${silence.why}. The API keeps the last status that it was given.</span></p>`;
}

function Absence({ pod }) {
  const absence = absenceOf(store.things, pod);
  if (!absence) return null;
  return html`<p class="notice failing"><${Icon} name="failing" /><span>
    <b>The API says ${pod.status}. The machine ${absence.machine} has no process of the container ${absence.containers.join(", ")}.</b>
    ${" "}Only the kubelet can correct the status, and it has not done so.
  </span></p>`;
}

function NodeChip({ name }) {
  const { things } = store;
  const node = things.get(`node/${name}`);
  return node ? html`<${Chip} thing=${node} state=${ofNode(things, node)} />` : name;
}

/** `children` come before the events. */
export function PodFacts({ pod, choice, children }) {
  const { things } = store;
  const answer = useDetails(`pod/${pod.namespace}/${pod.name}`);
  const workload = things.get(things.workloadOf(pod));
  const budgets = thingsOf(answer.value?.budgets ?? []);
  const rows = {
    Node: pod.node && html`<${NodeChip} name=${pod.node} />`,
    Owner: workload?.wanted === undefined ? named(things.workloadOf(pod)) : html`<${Chip} thing=${workload} state=${ofWorkload(things, workload)} note="${workload.kind} ${ofWorkload(things, workload)[1]}" />`,
    Budget: budgets.length > 0 && budgets.map((budget) => html`<${Chip} thing=${budget} state=${ofBudget(things, budget)} note=${ofBudget(things, budget)[1]} />`),
    Images: lines(pod.images),
    Age: ageOf(pod.created),
    Address: pod.address,
    Ready: pod.ready,
    Restarts: pod.crashedAt ? `${pod.restarts}, and it last failed ${ageOf(pod.crashedAt)} ago` : pod.restarts,
    Requests: amounts(pod.requests),
    Usage: answer.value && (answer.value.usage ? amounts(answer.value.usage) : "not measured"),
    Conditions: html`<${Conditions} conditions=${pod.conditions} isGood=${(type, status) => (status === "True") !== (type === "DisruptionTarget")} />`,
    Container: choice,
    Message: store.past && pod.message,
  };
  return html`<${Absence} pod=${pod} /><${Silence} node=${pod.node} /><${Facts} rows=${rows} />${children}<${Events} answer=${answer} />`;
}

export function NodeFacts({ node, children }) {
  const answer = useDetails(`node/${node.name}`);
  const rows = {
    Zone: node.zone || "none",
    Taints: lines(node.taints) || "none",
    Kubelet: node.version,
    Age: ageOf(node.created),
    Usage: answer.value && (answer.value.usage ? amounts(answer.value.usage) : "not measured"),
    Conditions: html`<${Conditions} conditions=${node.conditions} isGood=${(type, status) => status === (type === "Ready" ? "True" : "False")} />`,
  };
  return html`<${Silence} node=${node.name} /><${Facts} rows=${rows} />
    <h3>Requested by its pods</h3>
    <ul class="shares">
      ${occupancyOf(store.things, node).shares.map(({ name, requested, allocatable }) => html`<li>
        <span>${name}</span><${Share} label=${name} value=${requested} max=${allocatable}>${amount(name, requested)} of ${amount(name, allocatable)}<//>
      </li>`)}
    </ul>
    ${children}<${Events} answer=${answer} />`;
}

export function BudgetFacts({ budget }) {
  const { allowed, healthy, needed, expected, failure } = budget.status;
  const effect = failure ? `It cannot be worked out, so a drain has to wait: ${failure}` : allowed > 0 ? `A drain may evict ${allowed} of its pods now.` : expected ? "A drain may evict none of its healthy pods now, and has to wait." : "It selects no pod.";
  return html`<p>${effect}</p><${Facts} rows=${{ Rule: budget.rule, "Healthy pods": `${healthy} of ${expected}`, Needed: needed, Age: ageOf(budget.created) }} />`;
}
