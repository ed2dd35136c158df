// The timed exam: its start, its clock, its tasks and its result.

import { Login, Prose, Said, Verb, lab } from "./lab-parts.js";
import { html, useEffect, useState } from "./vendor/preact.js";
import { Badge, Share, Text } from "./widgets.js";

const HURRY_S = 600;

export function ExamOffer({ usual }) {
  const [values, setValues] = useState(usual);
  const field = (name) => html`<label><input type="number" min="1" value=${values[name]} onInput=${({ target }) => setValues({ ...values, [name]: target.value })} /> ${name}</label>`;
  return html`<div class="controls wrapping"><${Verb} verb="exam" values=${values}>Start an exam<//>${field("tasks")}${field("minutes")}</div>`;
}

/** The clock stands while a task is being opened, because that time is given back. */
export function ExamClock({ exam }) {
  const [now, setNow] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => lab.isBusy || setNow(Date.now()), 500);
    return () => clearInterval(timer);
  }, []);
  const passed = Math.max(0, now - lab.askedAt) / 1000;
  const left = Math.max(0, exam.secondsLeft - passed);
  const text = new Date(left * 1000).toISOString().slice(11, 19).replace(/^0/, "");
  return html`<time role="timer" aria-label="Time left in the exam"><${Badge} health=${left < HURRY_S ? "failing" : "waiting"}>${text} left<//></time>`;
}

export function Exam({ exam }) {
  const [chosen, setChosen] = useState(0);
  const [isEnding, setEnding] = useState(false);
  const number = chosen || exam.open || 1;
  const { topic, task, state } = exam.tasks[number - 1];
  const isOpen = number === exam.open;
  return html`<h2>Exam</h2>
    <div class="controls wrapping numbers" role="group" aria-label="Tasks">
      ${exam.tasks.map((each, index) => html`<button class=${index + 1 === exam.open ? "primary" : each.state === "visited" ? "visited" : ""} aria-label="Task ${index + 1}" aria-current=${index + 1 === number} onClick=${() => setChosen(index + 1)}>${index + 1}</button>`)}
    </div>
    <h3>Task ${number} of ${exam.tasks.length} · ${topic} · ${isOpen ? "open" : state}</h3>
    <${Prose} text=${task} />
    ${isOpen
      ? html`<${Login} />`
      : html`<div class="controls"><${Verb} verb="start" values=${{ exercise: number }} kind="primary">Open this task<//><span class="quiet">Your work on the other tasks is kept.</span></div>`}
    <div class="controls wrapping ending">
      ${isEnding
        ? html`<${Verb} verb="finish" kind="harmful">Finish and show my score<//><button onClick=${() => setEnding(false)}>Keep working</button>`
        : html`<button onClick=${() => setEnding(true)}>Finish the exam</button>`}
    </div>
    <${Said} />`;
}

export function Result({ result }) {
  return html`<h2>Your result</h2>
    <p role="status">${result.verdict}</p>
    <ul class="shares" aria-label="Domains">
      ${result.domains.map(({ topic, weight, score }) => html`<li><span>${topic} <span class="quiet">(weight ${weight})</span></span><${Share} label=${topic} value=${score} max="100">${score}%<//></li>`)}
    </ul>
    <h3>Solutions</h3>
    ${result.tasks.map(({ title, score, missing, solution, explanation }, index) => html`<details class="trouble-kind">
      <summary><${Badge} health=${score === "100%" ? "ok" : "failing"}>${score}<//>${index + 1}. ${title}</summary>
      ${missing.map((text) => html`<p class="trouble">${text}</p>`)}
      <${Prose} text=${explanation} />
      ${solution ? html`<${Text} label="Solution">${solution}<//>` : html`<p class="quiet">You have not worked on this task, so its solution stays hidden.</p>`}
    </details>`)}
    <div class="controls"><${Verb} verb="reset" kind="primary">Back to the course<//><span class="quiet">This undoes the exam's changes.</span></div>
    ${lab.verb === "reset" && html`<${Said} />`}`;
}
