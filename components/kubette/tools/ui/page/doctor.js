// The doctor's report, laid out as a page: first the findings, then the evidence.

import { html } from "./vendor/preact.js";
import { Badge, Icon, Line, groupBy } from "./widgets.js";

const CASES_MAX = 8; // of one condition
const LINES_MAX = 5; // of one section, until it is opened

// The names of programs keep their small letter.
const sentence = (text) => `${text.replace(/^(?!etcd|kube|containerd)./, (letter) => letter.toUpperCase())}${/[.?]$/.test(text) ? "" : "."}`;

function Advice({ finding: { remedy, cure } }) {
  if (!cure) return html`<p><span class="quiet">What to do:</span> ${remedy}</p>`;
  return html`<p class="quiet">Type this on ${cure.commands[0].machine || "your computer"}:</p>
    <${Line} text=${remedy} />
    ${cure.caution && html`<p>${sentence(cure.caution)}</p>`}`;
}

/** The cases of one condition. Those with the same cause share a paragraph. */
function Finding({ cases, isOpen }) {
  const [{ severity, title, where }] = cases;
  return html`<details class="trouble-kind" open=${isOpen}>
    <summary><${Icon} name=${{ error: "failing", warning: "waiting" }[severity] ?? "done"} /><span><b>${sentence(title)}</b> <span class="quiet">${where}${cases.length > 1 && ` and ${cases.length - 1} more`}</span></span></summary>
    ${[...groupBy(cases, (each) => each.why).values()].slice(0, CASES_MAX).map(([first, ...alike]) => html`<div class="case">
      ${cases.length > alike.length + 1 && html`<h4>${first.where}${alike.length > 0 && ` and ${alike.length} more`}</h4>`}
      <p><span class="quiet">Seen:</span> ${first.what}</p>
      ${first.why && html`<p><span class="quiet">Why:</span> ${first.why}</p>`}
      ${first.remedy && html`<${Advice} finding=${first} />`}
    </div>`)}
  </details>`;
}

/** An indented line quotes a changed file. */
const Lines = ({ lines }) => html`<ul class="evidence">${lines.map((line) => html`<li>${line.startsWith(" ") ? html`<code>${line.trim()}</code>` : line}</li>`)}</ul>`;

function Section({ heading, lines }) {
  if (lines.length === 0) return html`<p class="quiet">${heading}</p>`;
  const rest = lines.slice(LINES_MAX);
  return html`<h4>${heading}</h4>
    <${Lines} lines=${lines.slice(0, LINES_MAX)} />
    ${rest.length > 0 && html`<details><summary class="quiet">${rest.length} more</summary><${Lines} lines=${rest} /></details>`}`;
}

export function Report({ report: { findings, notes, sections } }) {
  const listed = (some) => [...groupBy(some, (finding) => finding.id)].map(([id, cases], index) => html`<${Finding} key=${id} cases=${cases} isOpen=${some === findings && index === 0} />`);
  return html`${findings.length === 0 && html`<p><${Badge} health="ok">The doctor has found no failure<//></p>`}
    ${sections.filter((section) => section.id === "cause").map((section) => html`<${Section} ...${section} />`)}
    ${listed(findings)}
    ${sections.filter((section) => section.id !== "cause").map((section) => html`<${Section} ...${section} />`)}
    ${notes.length > 0 && html`<h4>Notes</h4>${listed(notes)}`}`;
}
