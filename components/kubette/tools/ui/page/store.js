// All that the page knows, and its connection to the server. Whoever changes something calls `update`; the page is drawn once a frame at most.

const MARKS_MAX = 500;
const SILENCE_MS = 20000; // the server says something every five seconds
const RETRY_MS = 1000;
const REST_SHARE = 3; // News waits this many times as long as the last drawing took, which leaves time for the user.

/** The things of one moment, by key and by kind. A kind's list stays the same array until one of it changes, so that views can remember what they made of it. */
class Things {
  #kinds = new Map();
  #lists = new Map();

  get(key) {
    return key ? this.#kinds.get(key.split("/", 1)[0])?.get(key) : undefined;
  }

  list(kind) {
    if (!this.#lists.has(kind)) this.#lists.set(kind, [...(this.#kinds.get(kind)?.values() ?? [])]);
    return this.#lists.get(kind);
  }

  change(things) {
    for (const [key, thing] of Object.entries(things)) {
      const kind = key.split("/", 1)[0];
      if (!this.#kinds.has(kind)) this.#kinds.set(kind, new Map());
      if (thing) this.#kinds.get(kind).set(key, { ...thing, key });
      else this.#kinds.get(kind).delete(key);
      this.#lists.delete(kind);
    }
    return this;
  }

  /** Returns the key of the topmost controller of a pod. */
  workloadOf(pod) {
    return (pod.owner.startsWith("replicaset/") && this.get(pod.owner)?.owner) || pod.owner;
  }

  copy() {
    const made = new Things();
    made.#kinds = new Map([...this.#kinds].map(([kind, things]) => [kind, new Map(things)]));
    return made;
  }
}

export const store = {
  hello: null,
  isConnected: false,
  live: new Things(),
  past: null, // {time, revision, things}
  now: 0,
  begins: 0,
  revision: 0,
  marks: [],
  journey: { number: 0, recording: false, steps: [], note: "" },
  tab: "cluster",
  selected: "",
  isFocusDue: false, // the keyboard follows a choice, not what comes and goes by itself
  lit: "", // the process that a step of a request points at
  filter: "",
  namespace: "", // the one that is shown; all of them if it is empty
  bench: null, // what is open below the picture
  hasUnsavedText: false, // in the editor
  refused: null, // the last click's command, if the server has not run it
  cleared: new Set(), // the commands that are no longer listed
  get things() {
    return this.past?.things ?? this.live;
  },
  /** The host's time of what is shown. */
  get moment() {
    return this.past?.time ?? this.now;
  },
  /** The seconds by which the cluster's clock is ahead of the host's. */
  get lead() {
    return this.things.get("clock/")?.lead ?? 0;
  },
};

let draw = () => {};
let isDue = false;
let restsUntil = 0;
let restTimer = 0;
let socket = null;
let cameFrom = null;

export function update(changes = {}) {
  Object.assign(store, changes);
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    const began = performance.now();
    draw();
    restsUntil = performance.now() + REST_SHARE * (performance.now() - began);
  });
}

export function select(key) {
  const machine = key.startsWith("node/") && store.things.list("machine").find((each) => `node/${each.node}` === key);
  if (document.activeElement?.closest(".picture")) cameFrom = document.activeElement;
  update({ selected: machine ? machine.key : key, tab: "inspect", isFocusDue: true });
}

export function deselect() {
  update({ selected: "", tab: "cluster" });
  requestAnimationFrame(() => cameFrom?.focus());
}

/** Every way to lose the editor's text asks this first. */
export const mayDropText = () => !store.hasUnsavedText || confirm("The editor has unsaved changes. Discard them?");

/** Opens something below the picture, or with null closes what is there. Returns whether it has. */
export function setBench(bench) {
  if (!mayDropText()) return false;
  update({ bench: bench && { ...bench, opened: Date.now() }, hasUnsavedText: false });
  return true;
}

export function tell(wish) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(JSON.stringify(wish));
}

export const openSocket = (path) => new WebSocket(new URL(path, location.href).href.replace(/^http/, "ws"));

/** A JSON answer of the server; what it refuses is thrown, in its words. */
export async function ask(path) {
  const answer = await fetch(path);
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

export function start(drawing) {
  draw = drawing;
  addEventListener("beforeunload", (event) => store.hasUnsavedText && event.preventDefault());
  connect();
}

function connect() {
  const mine = (socket = openSocket("world"));
  let silence = 0;
  const giveUp = () => {
    clearTimeout(silence);
    mine.onmessage = mine.onclose = null;
    mine.close();
    update({ isConnected: false });
    setTimeout(connect, RETRY_MS);
  };
  mine.onclose = giveUp;
  mine.onmessage = ({ data }) => {
    clearTimeout(silence);
    silence = setTimeout(giveUp, SILENCE_MS);
    hear(JSON.parse(data));
  };
}

function hear({ things, marks = [], past, ...rest }) {
  if (rest.hello) Object.assign(store, { isConnected: true, live: new Things(), marks: [] });
  store.live.change(things);
  if (marks.length) store.marks = [...store.marks, ...marks].slice(-MARKS_MAX);
  if (past !== undefined) store.past = past && { ...past, things: store.live.copy().change(past.things) };
  Object.assign(store, rest);
  clearTimeout(restTimer);
  restTimer = setTimeout(update, restsUntil - performance.now());
}
