// A terminal on a machine or in a pod.

import { begin } from "./commands.js";
import { html, useEffect, useRef } from "./vendor/preact.js";
import { FitAddon, Terminal } from "./vendor/terminal.js";

const THEME = { background: "#11141c", foreground: "#e3e7f0" };

export function Shell({ action, values }) {
  const parent = useRef();
  useEffect(() => {
    const fontFamily = getComputedStyle(document.body).getPropertyValue("--mono");
    const terminal = new Terminal({ fontSize: 13, fontFamily, theme: THEME, screenReaderMode: true, minimumContrastRatio: 4.5 });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(parent.current);
    fit.fit();
    // A shell wants Tab for itself; Shift-Tab leads out of it.
    terminal.attachCustomKeyEventHandler((event) => !(event.key === "Tab" && event.shiftKey));
    const command = begin(action, values, (bytes) => terminal.write(bytes), { size: [terminal.rows, terminal.cols] });
    let isShown = true;
    command.ended.then(({ code }) => isShown && terminal.write(`\r\n[ended with exit code ${code}]`));
    terminal.onData((keys) => command.send(new TextEncoder().encode(keys)));
    terminal.onResize(({ rows, cols }) => command.send(JSON.stringify({ size: [rows, cols] })));
    const observer = new ResizeObserver(() => fit.fit());
    observer.observe(parent.current);
    terminal.focus();
    return () => {
      isShown = false;
      observer.disconnect();
      command.stop();
      terminal.dispose();
    };
  }, []);
  return html`<div class="shell"><div ref=${parent}></div></div>`;
}
