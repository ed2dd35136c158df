// The top line, which says whether the cluster works. The server decides that (verdict.py).

import { store, update } from "./store.js";
import { html } from "./vendor/preact.js";
import { Icon, age, count } from "./widgets.js";

export const HEALTH_OF_LEVEL = { ok: "ok", failing: "failing", degraded: "waiting", busy: "stale" };
const CHECKING = { level: "busy", headline: "Checking the cluster.", problems: [] };
const DISCONNECTED = { level: "busy", headline: "kubette ui does not respond.", problems: [{ text: "If it was stopped, start it again and open the address that it prints." }] };

/** What only a trial has shown may have been repaired since, so it has its age. */
export const textOf = ({ text, triedAt }) => (triedAt ? `${text.replace(/\.$/, "")} (${age(store.moment - triedAt)} ago).` : text);

function grounds(things) {
  const { nodes, readyPods } = things.get("census/");
  const trial = things.get("trial/");
  const counted = `It has ${count(nodes, "node")} and ${count(readyPods, "ready pod")}.`;
  return trial ? `${counted} The doctor tried it ${age(store.moment - trial.began)} ago.` : counted;
}

export function Verdict() {
  const { things, isConnected } = store;
  const { level, headline, problems, count: number = 0 } = isConnected ? (things.get("verdict/") ?? CHECKING) : DISCONNECTED;
  const health = HEALTH_OF_LEVEL[level];
  return html`<section class="verdict ${health}" aria-label="Whether the cluster works" data-level=${level}>
    <${Icon} name=${health} />
    <p><b aria-live="polite">${headline}</b> ${level === "ok" ? grounds(things) : problems.slice(0, 2).map(textOf).join(" ")}</p>
    ${number > 0 && html`<button class="plain" onClick=${() => update({ tab: "why" })}>${number > 2 ? `All ${number} problems` : "Details"}</button>`}
  </section>`;
}
