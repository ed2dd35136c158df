// One request's way through the cluster, drawn while it happens: a rail for each component, a stop for each step.

import { lineOf, perform } from "./commands.js";
import { ProcessLog, Yaml } from "./inspector.js";
import { ask, store, tell, update } from "./store.js";
import { html, useEffect, useState } from "./vendor/preact.js";
import { Awaited, Line, Text, useAnswer } from "./widgets.js";

const LANES = ["kubectl", "API server", "etcd", "watch", "controller", "scheduler", "kubelet", "runtime", "proxy"];
const RAIL = 9; // pixels between two
const LIT_MS = 1500;
const EXAMPLES = { "example-create": "create deployment web", "example-scale": "scale it to 3", "example-restart": "roll it out anew", "example-delete": "delete it" };

let awaited = null; // the example that runs as soon as the recording with this number has begun

const processOf = (step) => `process/${step.machine}/${step.process}`;
const since = (seconds) => (seconds < 1 ? `${(seconds * 1000).toFixed(1)} ms` : `${seconds.toFixed(2)} s`);

async function runExample(action) {
  // Without a Service the way would end at the runtime: kube-proxy would have nothing to do.
  if (action === "example-create" && !store.live.get("service/default/web")) await perform("example-service");
  awaited = { action, number: store.journey.number + 1 };
  tell({ record: true });
}

/** Goes on whichever tab is shown. */
export function useJourney() {
  const { number, steps } = store.journey;
  useEffect(() => {
    if (awaited && number >= awaited.number) {
      perform(awaited.action);
      awaited = null;
    }
  }, [number]);
  useEffect(() => {
    if (!steps.length || !store.journey.recording) return;
    update({ lit: processOf(steps.at(-1)) });
    const timer = setTimeout(() => update({ lit: "" }), LIT_MS);
    return () => clearTimeout(timer);
  }, [steps.length]);
}

function Source({ name }) {
  const show = ({ file, line, lines }) => html`<p><code>${file}:${line}</code></p>
    <${Text} label="Source">${lines.map((text, index) => `${String(line + index).padStart(4)}  ${text}`).join("\n")}<//>`;
  return html`<h4>Source</h4><div class="source"><${Awaited} answer=${useAnswer(() => ask(`source/${name}`), [name])} show=${show} /></div>`;
}

function Step({ step, previous, zero }) {
  const [isOpen, setOpen] = useState(false);
  const [lane, from] = [step, previous ?? step].map((each) => LANES.indexOf(each.lane));
  const x = (index) => 5 + index * RAIL;
  const process = store.things.get(processOf(step));
  const light = (key) => () => update({ lit: key });
  return html`<li class="lane-${lane}">
    <button class="plain step" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}
      onMouseEnter=${light(processOf(step))} onFocus=${light(processOf(step))} onMouseLeave=${light("")} onBlur=${light("")}>
      <span class="rails" aria-hidden="true">
        <svg width=${x(LANES.length - 1) + 5} height="100%">
          ${previous && html`<path d="M${x(from)} 0C${x(from)} 9 ${x(lane)} 3 ${x(lane)} 13" />`}
          <line x1=${x(lane)} x2=${x(lane)} y1="13" y2="100%" /><circle cx=${x(lane)} cy="13" r="4" />
        </svg>
      </span>
      <span class="what"><b>${step.title}</b><span class="quiet"><span class="lane">${step.lane}</span> ${step.detail}</span></span>
      <time>${since(step.time - zero)}</time>
    </button>
    ${isOpen && html`<div class="opened">
      <h4>Object</h4>
      <${Yaml} kind=${step.about.resource} name=${step.about.name} namespace=${step.about.namespace} />
      <h4>As it was logged${step.machine && `, on ${step.machine}`}</h4>
      <${Text} label="Log line">${step.record}<//>
      ${process && html`<${ProcessLog} process=${process} />`}
      <${Source} name=${step.source} />
    </div>`}
  </li>`;
}

export function Request() {
  const [example, setExample] = useState("example-create");
  const { recording, steps, note, number } = store.journey;
  const isOff = !store.isConnected || store.past;
  return html`<h2>What happens when I…</h2>
    <div class="controls">
      <select aria-label="Example" value=${example} onChange=${(event) => setExample(event.target.value)}>
        ${Object.entries(EXAMPLES).map(([action, words]) => html`<option value=${action}>${words}</option>`)}
      </select>
      <button class="primary" disabled=${isOff} onClick=${() => runExample(example)}>Run</button>
      <button class=${recording ? "recording" : "record"} disabled=${isOff} onClick=${() => tell({ record: !recording })}>${recording ? "Stop" : "Record"}</button>
    </div>
    <${Line} text=${lineOf(example)} />
    <ol class="stations" aria-label="The way of a request">
      ${LANES.map((lane, index) => {
        const isReached = steps.some((step) => step.lane === lane);
        const visit = () => document.querySelector(`.steps .lane-${index} button`).focus();
        return html`<li class="lane-${index} ${isReached ? "reached" : ""}"><button disabled=${!isReached} onClick=${visit}>${lane}</button></li>`;
      })}
    </ol>
    ${note && html`<p class="trouble">${note}</p>`}
    ${!steps.length && html`<p class="quiet" role="status">${recording
      ? "Recording. Type a kubectl command that changes something, in your own terminal."
      : "Run an example, or press Record and type in your own terminal. Each step opens to its object, its log line and its source."}</p>`}
    <ol class="steps" aria-label="Steps">
      ${steps.map((step, index) => html`<${Step} key="${number} ${step.title} ${step.record}" step=${step} previous=${steps[index - 1]} zero=${steps[0].time} />`)}
    </ol>`;
}
