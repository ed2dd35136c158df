// The network: machines on a ring, etcd's leader feeding its followers, and a cut where a partition is.

import { NETWORK_FAULTS, across, ofMachine } from "./states.js";
import { html } from "./vendor/preact.js";
import { pathOf } from "./widgets.js";

const DRAWN_MAX = 8;
const [WIDTH, HALF_HEIGHT, LETTER_WIDTH] = [320, 11, 5.9];

export function Ring({ things, machines }) {
  const faults = things.list("fault").filter((fault) => NETWORK_FAULTS.includes(fault.fault));
  const matters = (machine) => things.get(`member/${machine.name}`) || faults.some((fault) => fault.machines.includes(machine.name));
  const drawn = [...machines.filter(matters), ...machines.filter((machine) => !matters(machine))].slice(0, DRAWN_MAX);
  const ring = machines.filter((machine) => drawn.includes(machine));
  const height = ring.length > 2 ? 156 : 64;
  const members = things.list("member");
  const places = ring.map((machine, index) => {
    const atTheTop = ring.length === 2 ? 0.5 : (members.length - 1) / 2;
    const angle = ((index - atTheTop) / ring.length) * 2 * Math.PI;
    return { machine, x: WIDTH / 2 + Math.sin(angle) * (WIDTH / 2 - 50), y: height / 2 + 3 - Math.cos(angle) * (height / 2 - 23) };
  });
  const leader = members.filter((member) => member.role === "leader").sort((a, b) => b.term - a.term)[0];
  const links = places.flatMap((a, index) => places.slice(index + 1).map((b) => linkOf(a, b)));

  function linkOf(a, b) {
    const [from, to] = b.machine.name === leader?.name ? [b, a] : [a, b];
    const fault = faults.find((each) => across(each, a.machine.name).includes(b.machine.name));
    const feeds = from.machine.name === leader?.name && ["follower", "learner"].includes(things.get(`member/${to.machine.name}`)?.role);
    return { from, to, kind: fault ? { partition: "cut", link: "bad" }[fault.fault] : feeds ? "raft" : "idle" };
  }

  const cuts = links.filter((link) => link.kind === "cut");
  const told = cuts.length ? `cut between ${cuts.map(({ from, to }) => `${from.machine.name} and ${to.machine.name}`).join(", ")}` : "no link is cut";
  return html`<svg class="ring" viewBox="0 0 ${WIDTH} ${height}" role="img" aria-label="The network of ${machines.length} machines: ${told}">
    ${links.map(({ from, to, kind }) => html`<line class=${kind} x1=${from.x} y1=${from.y} x2=${to.x} y2=${to.y} />`)}
    ${cuts.map(
      ({ from, to }) => html`<g class="scissors" transform="translate(${(from.x + to.x) / 2 - 8} ${(from.y + to.y) / 2 - 8})">
        <circle cx="8" cy="8" r="10" /><path d=${pathOf("cut")} />
      </g>`,
    )}
    ${places.map(({ machine, x, y }) => {
      const [health] = ofMachine(things, machine);
      const sign = machine.name === leader?.name ? "leader" : health === "ok" ? "" : health;
      const half = (machine.name.length * LETTER_WIDTH) / 2 + 8;
      return html`<g class="host ${sign}" transform="translate(${x} ${y})">
        <rect x=${-half} y=${-HALF_HEIGHT} width=${2 * half} height=${2 * HALF_HEIGHT} rx=${HALF_HEIGHT} /><text y="3.5">${machine.name}</text>
        ${sign && html`<g class="sign" transform="translate(${half - 9} -20) scale(.85)"><circle cx="8" cy="8" r="9" /><path d=${pathOf(sign)} /></g>`}
      </g>`;
    })}
  </svg>`;
}
