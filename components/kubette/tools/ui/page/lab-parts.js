// What the course and the exam share: the lab's state, its commands, and the text of a task.

import { follow } from "./commands.js";
import { ask, setBench, store, update } from "./store.js";
import { html, useEffect } from "./vendor/preact.js";
import { Action, Outcome, Text } from "./widgets.js";

const ASK_EVERY_MS = 3000; // a terminal, a machine or the exam's timer may change the state too
const MAY_BOOT = ["start", "reset", "exam"];

export const lab = { answer: {}, askedAt: 0, last: null, verb: "", isBusy: false };
let asked = 0;

export const isOfLab = (run) => ["lab", "exam"].includes(run.action);

/** The lab's command that is running. Another page may have begun it, or this one before a reload. */
const running = () => store.live.list("run").find((run) => isOfLab(run) && run.code === null);

const stageOf = ({ value }) => [value?.active, value?.attempt?.step, value?.attempt?.hasPassed, value?.exam?.open].join();

async function refresh() {
  const mine = ++asked;
  const answer = await ask("lab").then((value) => ({ value }), (error) => ({ error: error.message }));
  if (mine !== asked) return;
  // The learner has gone on in a shell, so what the page's last command said is out of date.
  if (!lab.isBusy && stageOf(answer) !== stageOf(lab.answer)) lab.last = null;
  Object.assign(lab, { answer, askedAt: Date.now() });
  update();
}

/** Keeps the state fresh while its tab or an exam's clock is shown. */
export function useLab() {
  const isShown = store.tab === "lab" || Boolean(lab.answer.value?.exam);
  useEffect(() => {
    refresh();
    const timer = isShown && setInterval(() => lab.isBusy || refresh(), ASK_EVERY_MS);
    return () => clearInterval(timer);
  }, [isShown, store.isConnected, running()?.key]);
}

async function run(verb, values) {
  const last = verb === "exam" ? follow("exam", values) : follow("lab", { verb, ...values });
  Object.assign(lab, { last, verb, isBusy: true });
  update();
  await last.done;
  await refresh();
  lab.isBusy = false;
  // A boot has ended the learner's shell.
  if (MAY_BOOT.includes(verb) && store.bench?.action === "ssh") setBench(store.bench);
  update();
}

export function Verb({ verb, values = {}, kind = "", children }) {
  const isOff = lab.isBusy || running() || lab.answer.value?.attempt?.isBeingSetUp || store.past || !store.isConnected;
  return html`<button class=${kind} disabled=${isOff} onClick=${() => run(verb, values)}>${children}</button>`;
}

/** The outcome of the newest command, unless the view shows all that it has said. */
export function Said() {
  const { last, verb } = lab;
  if (running()) return html`<section aria-label="The grader's word" aria-live="polite"><${Outcome} command=${running()} /></section>`;
  if (!last) return null;
  const hasNews = /^(warning:|note:|Undoing)/m.test(last.output);
  if (last.code === 0 && ["start", "hint", "exam", "finish"].includes(verb) && !hasNews) return null;
  if (last.code === 0 && verb === "check" && lab.answer.value?.attempt?.explanation) return null;
  const failure = /; still missing:$/m.test(last.output) ? ["waiting", "not finished yet"] : ["failing", "failed"];
  return html`<section aria-label="The grader's word" aria-live="polite"><${Outcome} command=${last} failure=${failure} /></section>`;
}

export const Login = () => html`<${Action} label="Shell" action="ssh" values=${{ machine: lab.answer.value.machine }} bench="terminal" />`;

function inline(text) {
  return text.split(/(\*\*.+?\*\*|`[^`]+`|https:\/\/kubernetes\.io\/[\w./#-]*[\w/])/).map((part, index) => {
    if (index % 2 === 0) return part;
    if (part.startsWith("https:")) return html`<a href=${part} target="_blank" rel="noreferrer">${part}</a>`;
    return part.startsWith("`") ? html`<code>${part.slice(1, -1)}</code>` : html`<b>${inline(part.slice(2, -2))}</b>`;
  });
}

/** A task, a hint or an explanation. It knows Markdown's code, bold text and headings, and links to Kubernetes' manual. All else stays text. */
export function Prose({ text }) {
  return text.split(/```[^\n`]*\n([^]*?)```/).map((part, index) => {
    if (index % 2) return html`<${Text} label="Code">${part.trimEnd()}<//>`;
    const prose = part.trim().replace(/^#+ (.*)/gm, (_, heading) => `**${heading.replaceAll("**", "")}**`);
    return prose && html`<p class="task">${inline(prose)}</p>`;
  });
}
