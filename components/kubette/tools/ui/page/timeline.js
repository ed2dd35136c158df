// The time line: drag back through the revisions, or go to a mark.

import { store, tell } from "./store.js";
import { html, useEffect, useRef, useState } from "./vendor/preact.js";
import { Icon, clockTime, groupBy } from "./widgets.js";

// The gravest first: it stands for the marks that are too near to each other to be told apart.
export const MARK_ICONS = { crash: "failing", fault: "fault", election: "leader", eviction: "eviction", rollout: "rollout", planned: "planned", healed: "ok" };
const MARK_PIXELS = 26;
const STOPS = 10000;
const KEYS = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1 };

function useWidth() {
  const [element, [width, setWidth]] = [useRef(), useState(600)];
  useEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(entry.contentRect.width));
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, width];
}

export function Timeline() {
  const { begins, now, past, marks } = store;
  const [track, width] = useWidth();
  const [dragged, setDragged] = useState(null); // the thumb follows the hand, not the server's answers
  const share = (time) => Math.min(1, Math.max(0, (time - begins) / (now - begins || 1)));
  const slots = Math.max(1, Math.floor(width / MARK_PIXELS) - 1);
  const piles = groupBy(marks.filter((mark) => mark.time >= begins), (mark) => Math.round(share(mark.time) * slots));
  const step = (by) => tell({ at: past?.time ?? null, step: by });
  const drag = (event) => {
    const stop = Number(event.target.value);
    setDragged(stop);
    tell({ at: stop === STOPS ? null : begins + (stop / STOPS) * (now - begins) });
  };
  const press = (event) => {
    if (!KEYS[event.key]) return;
    event.preventDefault();
    step(KEYS[event.key]);
  };
  // Each click goes to the next of a pile.
  const visit = (pile) => tell({ at: (pile.find((mark) => past && past.time >= pile[0].time && mark.time > past.time) ?? pile[0]).time });
  const latest = marks.findLast((mark) => !past || mark.time <= past.time);
  const revision = past?.revision ?? store.revision; // A moment before a rollback has none.
  const moment = `${clockTime(store.moment)}${revision ? `, revision ${revision}` : ""}`;
  return html`<footer class="timeline" aria-label="Time line">
    <div class="moment">
      <button class="plain" aria-label="One change back" onClick=${() => step(-1)}><${Icon} name="back" /></button>
      <button class="plain" aria-label="One change on" disabled=${!past} onClick=${() => step(1)}><${Icon} name="forth" /></button>
      <b>${moment}</b>
      <span class="quiet latest">${latest && `${clockTime(latest.time)} ${latest.text}`}</span>
      ${past && html`<button class="primary" onClick=${() => tell({ at: null })}>Back to now</button>`}
    </div>
    <div class="track" ref=${track}>
      ${[...piles].map(([slot, pile]) => {
        const kind = Object.keys(MARK_ICONS).find((each) => pile.some((mark) => mark.kind === each));
        const told = pile.slice(0, 8).map((mark) => `${clockTime(mark.time)} ${mark.kind}: ${mark.text}`).join("\n");
        return html`<button key=${pile[0].id} class="mark mark-${kind} ${pile.length > 1 ? "pile" : ""}" style=${{ left: `calc((100% - 24px) * ${slot / slots})` }}
          title=${told} aria-label=${told} onClick=${() => visit(pile)}><${Icon} name=${MARK_ICONS[kind]} /></button>`;
      })}
      <input type="range" min="0" max=${STOPS} value=${dragged ?? (past ? Math.round(share(past.time) * STOPS) : STOPS)} aria-label="Moment shown"
        aria-valuetext=${past ? moment : "now"} onInput=${drag} onChange=${() => setDragged(null)} onKeyDown=${press} />
    </div>
  </footer>`;
}
