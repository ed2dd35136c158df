// A chip stands for one thing in the picture or in a panel, and selects it.

import { ofPod } from "./states.js";
import { select, store } from "./store.js";
import { html, useMemo, useState } from "./vendor/preact.js";
import { Icon, byName, count, groupBy } from "./widgets.js";

const CHIPS_MAX = 30; // of one list, until more are asked for
export const WORST_FIRST = { failing: 0, waiting: 1, paused: 2, stale: 3, ok: 4, forth: 5, done: 6 };

const sharedNames = new WeakMap(); // of each kind's list

/** Returns a thing's name, with its namespace if another namespace has such a thing too. */
export function distinctName({ kind, name, namespace }) {
  if (!namespace) return name;
  const list = store.things.list(kind);
  if (!sharedNames.has(list)) sharedNames.set(list, new Set([...groupBy(list, (each) => each.name)].filter(([, some]) => some.length > 1).map(([each]) => each)));
  return sharedNames.get(list).has(name) ? `${namespace}/${name}` : name;
}

export function Chip({ thing, state: [health, word], label = distinctName(thing), note }) {
  const classes = ["chip", thing.kind, health, store.lit === thing.key && "lit", thing.namespace === "kube-system" && "system"];
  const restarts = thing.restarts > 0 && count(thing.restarts, "restart");
  const title = `${thing.namespace ? `${thing.namespace}/` : ""}${thing.name}: ${word}${restarts ? `, ${restarts}` : ""}`;
  return html`<button class=${classes.filter(Boolean).join(" ")} aria-current=${store.selected === thing.key} title=${title} onClick=${() => select(thing.key)}>
    <${Icon} name=${health} /><span class="label">${label}</span>${note ? html` <span class="note">${note}</span>` : html`<span class="unseen"> ${word}</span>`}
    ${restarts && html`<span class="restarts"><${Icon} name="restart" /><span aria-hidden="true">${thing.restarts}</span><span class="unseen"> after ${restarts}</span></span>`}
  </button>`;
}

export const More = ({ number, onClick }) => number > 0 && html`<button class="chip more" onClick=${onClick}>${number.toLocaleString("en")} more</button>`;

/** A list that may be very long: what is in trouble stands first once it is cut. */
export function Chips({ items, stateOf, noteOf = (_, [health, word]) => (health === "ok" ? "" : word), labelOf = distinctName, limit = CHIPS_MAX }) {
  const [more, setMore] = useState(0);
  const named = useMemo(() => [...items].sort(byName), [items]);
  const rows = named.map((thing) => ({ thing, state: stateOf(thing) }));
  if (rows.length > limit) rows.sort((a, b) => WORST_FIRST[a.state[0]] - WORST_FIRST[b.state[0]]);
  return html`<div class="chips">
    ${rows.slice(0, limit + more).map(({ thing, state }) => html`<${Chip} key=${thing.key} thing=${thing} state=${state} label=${labelOf(thing)} note=${noteOf(thing, state)} />`)}
    <${More} number=${rows.length - limit - more} onClick=${() => setMore(more + 100)} />
  </div>`;
}

/** Returns the things with these keys. */
export const thingsOf = (keys) => keys.flatMap((key) => store.things.get(key) ?? []);

export const Pods = ({ pods, ...rest }) => html`<${Chips} items=${pods} stateOf=${(pod) => ofPod(store.things, pod)} ...${rest} />`;
