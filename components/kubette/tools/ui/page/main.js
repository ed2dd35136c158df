// The page: the picture, a panel beside it, the time line below. In a narrow window the picture is one more tab.

import { Bench } from "./bench.js";
import { ExamClock } from "./exam.js";
import { Inspector } from "./inspector.js";
import { isOfLab, lab, useLab } from "./lab-parts.js";
import { Lab } from "./lab.js";
import { Picture } from "./picture.js";
import { Request, useJourney } from "./request.js";
import { Filter } from "./search.js";
import { deselect, start, store, update } from "./store.js";
import { Timeline } from "./timeline.js";
import { html, render } from "./vendor/preact.js";
import { Verdict } from "./verdict.js";
import { Why } from "./why.js";
import { Badge, Icon, Outcome, clockTime } from "./widgets.js";

const TABS = { cluster: ["Cluster", Inspector], inspect: ["Inspect", Inspector], request: ["Request", Request], why: ["Why", Why], lab: ["Lab", Lab] };

function switchTheme() {
  const { style } = document.documentElement;
  const isDark = style.colorScheme ? style.colorScheme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  style.colorScheme = isDark ? "light" : "dark";
}

function Tabs() {
  const troubles = store.things.get("verdict/")?.alarms;
  return html`<nav aria-label="Views">
    ${Object.entries(TABS).map(([tab, [label]]) => html`<button class="plain tab-${tab}" aria-current=${store.tab === tab} onClick=${() => update({ tab })}>
      ${label}${tab === "why" && troubles > 0 && html` <span class="counter">${troubles}</span>`}
    </button>`)}
  </nav>`;
}

const idOf = (run) => `${run.key} ${run.endedAt}`; // A new server counts its runs anew.

/** The commands that change the cluster. One that still runs is never out of sight. The lab shows its own. */
function Commands() {
  const runs = store.live.list("run").filter((run) => !isOfLab(run) && !store.cleared.has(idOf(run))).reverse();
  if (store.refused) runs.unshift(store.refused);
  if (runs.length === 0) return null;
  const isOpen = (run) => run === runs[0] || run.code === null;
  const earlier = runs.filter((run) => !isOpen(run));
  const ended = runs.filter((run) => run.code !== null);
  const clear = () => update({ refused: null, cleared: new Set([...store.cleared, ...ended.map(idOf)]) });
  const listed = (some) => some.map((run) => html`<${Outcome} key=${run.key} command=${run} />`);
  return html`<section class="commands" aria-label="Commands" tabindex="0">
    <div aria-live="polite">${listed(runs.filter(isOpen))}</div>
    ${ended.length > 0 && html`<button class="plain" aria-label="Clear the commands that have ended" title="Clear" onClick=${clear}><${Icon} name="failing" /></button>`}
    ${earlier.length > 0 && html`<details><summary>Earlier commands (${earlier.length})</summary>${listed(earlier)}</details>`}
  </section>`;
}

function App() {
  useJourney();
  useLab();
  const { hello, past, isConnected, tab, bench } = store;
  const [health, word] = !isConnected ? ["failing", "Reconnecting"] : past ? ["paused", `As it was at ${clockTime(past.time)}`] : ["live", "Live"];
  return html`<div class="app on-${tab} ${past ? "past" : ""}">
    <header class="top">
      <img src="icon.svg" alt="" width="26" height="26" />
      <h1>${hello.cluster}</h1>
      <span class="quiet version">${hello.isCopy && "A copy, "}Kubernetes ${hello.version}</span>
      <span role=${past ? null : "status"}><${Badge} health=${health}>${word}<//></span>
      ${lab.answer.value?.exam && html`<${ExamClock} exam=${lab.answer.value.exam} />`}
      <${Filter} />
      <button class="plain" aria-label="Light or dark" title="Light or dark" onClick=${switchTheme}><${Icon} name="theme" /></button>
    </header>
    <${Tabs} />
    <${Verdict} />
    <main>
      <div class="stage"><${Picture} /></div>
      <section class="panel" aria-label="Details" tabindex="0" onKeyDown=${(event) => event.key === "Escape" && store.selected && deselect()}><${TABS[tab][1]} /></section>
      ${bench && html`<${Bench} key=${bench.opened} />`}
      <${Commands} />
    </main>
    <${Timeline} />
    <p class="unseen" role="log">${store.marks.at(-1)?.text}</p>
  </div>`;
}

start(() => {
  if (!store.hello) return render(html`<main><h1 class="banner">kubette ui does not answer.</h1></main>`, document.body);
  document.title = `${store.hello.cluster} · kubette`;
  render(html`<${App} />`, document.body);
});
