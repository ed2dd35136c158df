// The small parts that all views share. Text is only ever put into the page as text.

import { lineOf, perform } from "./commands.js";
import { setBench, store, tell } from "./store.js";
import { html, useEffect, useState } from "./vendor/preact.js";

// Each state has a shape of its own: no colour says anything alone.
const ICONS = {
  ok: "M3.5 8.5l3 3 6-7",
  done: "M4 4h8v8H4z",
  failing: "M4 4l8 8M12 4l-8 8",
  waiting: "M8 2.5a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11M8 5v3l2 1.5",
  paused: "M5.5 3.5v9M10.5 3.5v9",
  live: "M8 5a3 3 0 1 0 0 6 3 3 0 0 0 0-6",
  restart: "M13 8a5 5 0 1 1-1.6-3.7M12 1.5v3.3H8.7",
  planned: "M3 3.5h10v10H3zM3 6.5h10M5.5 2v2M10.5 2v2",
  stale: "M5.5 6a2.5 2.5 0 1 1 3.5 2.3c-.7.4-1 .8-1 1.7M8 12.8v.1",
  leader: "M8 2l1.8 3.9 4.2.5-3.1 2.9.8 4.2L8 11.4l-3.7 2.1.8-4.2L2 6.4l4.2-.5z",
  cut: "M5.3 10.7L13 2.5M10.7 10.7L3 2.5M4 10a2 2 0 1 0 0 4 2 2 0 0 0 0-4M12 10a2 2 0 1 0 0 4 2 2 0 0 0 0-4",
  fault: "M9 1.5L3.5 9H8l-1 5.5L12.5 7H8z",
  eviction: "M7 3H3v10h4M6.5 8H14M11 5l3 3-3 3",
  rollout: "M8 13V3M4 7l4-4 4 4",
  copy: "M6 6h7.5v7.5H6zM10 3.5v-1H2.5V10h1",
  back: "M10 3L5 8l5 5",
  forth: "M6 3l5 5-5 5",
  theme: "M13.5 9.5A6 6 0 0 1 6.5 2.5a6 6 0 1 0 7 7z",
};

export const pathOf = (name) => ICONS[name];
export const Icon = ({ name }) => html`<svg class="icon ${name}" viewBox="0 0 16 16" aria-hidden="true"><path d=${ICONS[name]} /></svg>`;
export const Badge = ({ health, children }) => html`<span class="badge ${health}"><${Icon} name=${health} />${children}</span>`;

// toLocaleString would make a formatter for each call, which is most of a large picture's time.
const TIMES = new Intl.DateTimeFormat([], { timeStyle: "medium", hourCycle: "h23" });
const NUMBERS = new Intl.NumberFormat("en");

export const clockTime = (seconds) => TIMES.format(seconds * 1000);
export const count = (number, noun) => `${NUMBERS.format(number)} ${noun}${number === 1 ? "" : "s"}`;

/** Returns a key such as `deployment/shop/web` in words: deployment shop/web. */
export const named = (key) => key.replace("/", " ");

/** A duration in the manner of kubectl's column AGE. */
export function age(seconds) {
  const whole = Math.max(0, Math.round(seconds));
  if (whole < 120) return `${whole}s`;
  if (whole < 2 * 3600) return `${Math.floor(whole / 60)}m`;
  return whole < 2 * 86400 ? `${Math.floor(whole / 3600)}h` : `${Math.floor(whole / 86400)}d`;
}

export const byName = (a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);

export function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.has(key)) groups.get(key).push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/** A command line, to copy. */
export function Line({ text }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  };
  return html`<div class="line">
    <code>${text.split(" ").map((word, index) => html`${index > 0 && " "}<span>${word}</span>`)}</code>
    <button class="plain" onClick=${copy} title="Copy" aria-label=${isCopied ? "Copied" : `Copy: ${text}`}><${Icon} name=${isCopied ? "ok" : "copy"} /></button>
  </div>`;
}

/** A button with the command that it stands for. With `bench` its output opens below the picture. The past can be looked at, not changed. */
export function Action({ label, action, values = {}, bench, isHarmful, isDisabled, children }) {
  const click = () => (bench ? setBench({ kind: bench, action, values, title: label }) : perform(action, values));
  const isOff = isDisabled || !store.isConnected || (store.past && action !== "get-at");
  return html`<div class="action">
    <div class="controls"><button class=${isHarmful ? "harmful" : ""} disabled=${isOff} onClick=${click}>${label}</button>${children}</div>
    <${Line} text=${lineOf(action, values)} />
  </div>`;
}

export const Share = ({ label, value, max, children }) => html`<progress aria-label=${label} value=${value} max=${max}></progress><span class="number">${children}</span>`;

export const Text = ({ label, children }) => html`<pre tabindex="0" role="group" aria-label=${label}>${children}</pre>`;

/** Ends one of the server's runs. */
export const Stop = ({ run }) => html`<button class="harmful" disabled=${!store.isConnected || store.past} onClick=${() => tell({ stop: run })}>Stop</button>`;

function stateOfCommand({ code, stoppedBy }, failure) {
  if (code === null) return ["waiting", "running"];
  if (stoppedBy) return ["paused", `stopped by ${stoppedBy}`];
  return code ? failure : ["ok", "done"];
}

export function Outcome({ command, failure = ["failing", `exit code ${command.code}`] }) {
  const [health, word] = stateOfCommand(command, failure);
  return html`<div class="outcome">
    <div class="said"><${Badge} health=${health}>${word}<//>${command.key && command.code === null && html`<${Stop} run=${command.key} />`}<${Line} text=${command.line} /></div>
    ${command.output && html`<${Text} label="Output">${command.output.trimEnd()}<//>`}
  </div>`;
}

/** `{value}` or `{error}` of `load`, which is called anew when one of `inputs` changes; the last answer stays meanwhile. */
export function useAnswer(load, inputs) {
  const [answer, setAnswer] = useState({});
  useEffect(() => {
    const cleanups = [];
    let isWanted = true;
    load((cleanup) => cleanups.push(cleanup)).then(
      (value) => isWanted && setAnswer({ value }),
      (error) => isWanted && setAnswer({ error: error.message }),
    );
    return () => {
      isWanted = false;
      cleanups.forEach((cleanup) => cleanup());
    };
  }, inputs);
  return answer;
}

export const Awaited = ({ answer, show }) =>
  answer.error ? html`<p class="trouble" role="alert">${answer.error}</p>` : answer.value === undefined ? html`<p class="quiet">Asking…</p>` : show(answer.value);
