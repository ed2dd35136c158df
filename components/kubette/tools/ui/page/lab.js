// The exercises of `kubette lab`, beside the picture.

import { lineOf, perform } from "./commands.js";
import { ask, store } from "./store.js";
import { html, useState } from "./vendor/preact.js";
import { Action, Awaited, Line, Outcome, byName, useAnswer } from "./widgets.js";

const VERBS = { check: "Check", hint: "Hint", solve: "Solve", reset: "Reset" };

let last = null; // the newest command of the lab; it outlives the tab

export function Lab() {
  const [chosen, setChosen] = useState("");
  const answer = useAnswer(() => ask("lab"), [last, last?.code]);
  const isOff = last?.code === null || store.past || !store.isConnected;
  const button = (verb, label, exercise) => {
    const click = () => (last = perform("lab", { verb, exercise }));
    return html`<button class=${["start", "check"].includes(verb) ? "primary" : ""} disabled=${isOff} onClick=${click}>${label}</button>`;
  };
  const word = last && html`<section aria-label="The grader's word" aria-live="polite"><${Outcome} command=${last} /></section>`;

  const show = ({ active, exercises }) => {
    const current = exercises.find((each) => each.name === active);
    if (current) {
      const machine = store.live.list("machine").filter((each) => each.role === "control-plane").sort(byName)[0].name;
      return html`<h3>${current.title}</h3>
        <p class="task">${current.task}</p>
        <${Action} label="Shell" action="ssh" values=${{ machine }} bench="terminal" />
        <div class="controls">${Object.entries(VERBS).map(([verb, label]) => button(verb, label, active))}</div>
        ${last?.code === 0 && last.line.includes(" start ") ? null : word}`;
    }
    return html`<p class="quiet">Each exercise sets up a problem in this cluster, and grades your solution.</p>
      ${word}
      <ul class="exercises">
        ${exercises.map((each) => html`<li key=${each.name}>
          <button class="plain" aria-expanded=${chosen === each.name} onClick=${() => setChosen(chosen === each.name ? "" : each.name)}>${each.title}</button>
          ${chosen === each.name && html`<div class="opened">
            <p class="task">${each.task}</p>
            ${each.refusal
              ? html`<p class="trouble">Not for this cluster: ${each.refusal}.</p>`
              : html`<div class="action"><div class="controls">${button("start", "Start", each.name)}</div><${Line} text=${lineOf("lab", { verb: "start", exercise: each.name })} /></div>`}
          </div>`}
        </li>`)}
      </ul>`;
  };
  return html`<h2>Exercises</h2><${Awaited} answer=${answer} show=${show} />`;
}
