// What is open below the picture: a log, a terminal or the editor. The last two bring large libraries, which are loaded when they are first wanted.

import { follow, lineOf } from "./commands.js";
import { setBench, store } from "./store.js";
import { html, useEffect, useMemo, useRef } from "./vendor/preact.js";
import { Awaited, Icon, Line, useAnswer } from "./widgets.js";

function Output({ action, values }) {
  const command = useMemo(() => follow(action, values), []);
  const [element, isAtEnd] = [useRef(), useRef(action !== "get-at")];
  useEffect(() => {
    element.current.focus();
    return command.stop;
  }, []);
  useEffect(() => {
    if (isAtEnd.current) element.current.scrollTop = element.current.scrollHeight;
  }, [command.output]);
  const scrolled = ({ target }) => (isAtEnd.current = target.scrollHeight - target.scrollTop - target.clientHeight < 40);
  const text = command.output || (command.code === null ? "Nothing so far." : "Nothing.");
  return html`<pre class="log" ref=${element} tabindex="0" role="group" aria-label="Output" onScroll=${scrolled}>${text}</pre>`;
}

const TOOLS = {
  text: async () => Output,
  terminal: async () => (await import("./terminal.js")).Shell,
  editor: async () => (await import("./editor.js")).Editor,
};

export function Bench() {
  const { kind, action, values, title } = store.bench;
  const opener = useMemo(() => document.activeElement, []);
  const close = () => setBench(null) && opener?.focus();
  return html`<section class="bench" aria-label=${title}>
    <header>
      <h2>${title}</h2>
      <${Line} text=${lineOf(action, values)} />
      ${kind === "terminal" && html`<span class="quiet">Shift-Tab leaves it</span>`}
      <button class="plain" aria-label="Close ${title}" onClick=${close}><${Icon} name="failing" /></button>
    </header>
    <${Awaited} answer=${useAnswer(TOOLS[kind], [])} show=${(Tool) => html`<${Tool} action=${action} values=${values} />`} />
  </section>`;
}
