// The course of `kubette lab`, beside the picture.

import { lineOf } from "./commands.js";
import { Exam, ExamOffer, Result } from "./exam.js";
import { Login, Prose, Said, Verb, lab } from "./lab-parts.js";
import { html, useState } from "./vendor/preact.js";
import { Awaited, Badge, Line, Share, groupBy } from "./widgets.js";

const countDone = (exercises) => exercises.filter((each) => each.state).length;

function Attempt({ attempt }) {
  const { title, topic, difficulty, task, hints, givenHints, step, steps, isBeingSetUp, hasPassed, explanation, following } = attempt;
  return html`<h2>${title}</h2>
    <p class="quiet">${topic} · ${difficulty}${steps > 1 && ` · step ${step} of ${steps}`} ${hasPassed && html`<${Badge} health="ok">passed<//>`}${isBeingSetUp && html`<${Badge} health="waiting">being set up<//>`}</p>
    <${Prose} text=${task} />
    ${givenHints.map((hint, index) => html`<h3>Hint ${index + 1} of ${hints}</h3><${Prose} text=${hint} />`)}
    <${Login} />
    <div class="controls wrapping">
      ${hasPassed && following && html`<${Verb} verb="start" values=${{ exercise: following }} kind="primary">Next exercise<//>`}
      <${Verb} verb="check" kind=${hasPassed ? "" : "primary"}>Check<//>
      ${!hasPassed && givenHints.length < hints && html`<${Verb} verb="hint">Hint<//>`}
      ${!hasPassed && html`<${Verb} verb="solve">Solve<//>`}
      <${Verb} verb="reset">Reset<//>
    </div>
    ${explanation && html`<section aria-label="Explanation"><h3>Explanation</h3><${Prose} text=${explanation} /></section>`}
    <${Said} />`;
}

function Entry({ exercise, isOpen, toggle }) {
  const { name, title, topic, difficulty, state, task, refusal } = exercise;
  return html`<li>
    <button class="plain" aria-expanded=${isOpen} onClick=${toggle}>
      <span>${title}</span>${state ? html`<${Badge} health="ok">${state}<//>` : html`<span class="quiet">${topic} · ${difficulty}</span>`}
    </button>
    ${isOpen && html`<div class="opened">
      <${Prose} text=${task} />
      ${refusal
        ? html`<p class="trouble">Not for this cluster: ${refusal}.</p>`
        : html`<div class="action"><${Verb} verb="start" values=${{ exercise: name }} kind="primary">Start<//><${Line} text=${lineOf("lab", { verb: "start", exercise: name })} /></div>`}
      ${lab.last?.line.endsWith(` start ${name}`) && html`<${Said} />`}
    </div>`}
  </li>`;
}

function Course({ exercises, outages, usualExam }) {
  const [chosen, setChosen] = useState("");
  const [topic, setTopic] = useState("");
  const topics = groupBy(exercises, (each) => each.topic);
  const next = exercises.find((each) => !each.state && !each.refusal);
  const entries = (some) => some.map((each) => html`<${Entry} key=${each.name} exercise=${each} isOpen=${chosen === each.name} toggle=${() => setChosen(chosen === each.name ? "" : each.name)} />`);
  return html`<h2>Exercises</h2>
    <p class="quiet">Each exercise sets up a problem in this cluster, and grades your solution. You have done ${countDone(exercises)} of ${exercises.length}.</p>
    <ul class="shares" aria-label="Topics">
      ${[...topics].map(([name, its]) => html`<li>
        <button class="plain" aria-pressed=${topic === name} onClick=${() => setTopic(topic === name ? "" : name)}>${name}</button>
        <${Share} label=${name} value=${countDone(its)} max=${its.length}>${countDone(its)} of ${its.length}<//>
      </li>`)}
    </ul>
    ${next && html`<div class="controls"><${Verb} verb="start" kind="primary">Next exercise<//><span>${next.title}</span></div>`}
    <${ExamOffer} usual=${usualExam} />
    ${!lab.last?.line.endsWith(` start ${chosen}`) && html`<${Said} />`}
    ${!topic && html`<h3>Famous outages</h3>
      <p class="quiet">Each one puts you on call during an outage that a company has described. You get its task when it has begun.</p>
      <ul class="exercises" aria-label="Famous outages">${entries(outages)}</ul>`}
    <h3>${topic || "The whole course"}</h3>
    <ul class="exercises">${entries(topics.get(topic) ?? exercises)}</ul>`;
}

function show(view) {
  if (view.refusal) return html`<h2>Exercises</h2><p>${view.refusal}</p>`;
  if (view.exam) return html`<${Exam} exam=${view.exam} />`;
  if (view.result) return html`<${Result} result=${view.result} />`;
  return view.attempt ? html`<${Attempt} attempt=${view.attempt} />` : html`<${Course} ...${view} />`;
}

export const Lab = () => html`<${Awaited} answer=${lab.answer} show=${show} />`;
