// Whatever the page does is a command line of the server's table (actions.py). Here it is filled in and run.

import { openSocket, store, update } from "./store.js";

const OUTPUT_CHARACTERS_MAX = 200000;

/** Returns a value as one word for a shell, as stdx/shell_quoting.py does. A name in a cluster may contain anything. */
function quoted(value) {
  const word = String(value);
  if (/^[\w@%+=:,./-]*$/.test(word)) return word;
  if (/^[ -~]*$/.test(word)) return `'${word.replaceAll("'", `'"'"'`)}'`;
  const spelt = (byte) => `\\x${byte.toString(16).padStart(2, "0")}`;
  return `$'${Array.from(new TextEncoder().encode(word), spelt).join("")}'`;
}

export function lineOf(action, values = {}) {
  const blank = /\{(\w+)\}/g;
  const isGiven = (part) => [...part.matchAll(blank)].every(([, name]) => (values[name] ?? "") !== "");
  return store.hello.lines[action].replace(/\[([^\]]*)\]/g, (_, part) => (isGiven(part) ? part : "")).replace(blank, (_, name) => quoted(values[name] ?? ""));
}

/** Starts a command. `ended` resolves with its exit `code`, and an `error` if it was not run. `onBytes` gets all that it prints, and that error. */
export function begin(action, values, onBytes, more = {}) {
  const socket = openSocket("run");
  const say = (text) => onBytes(new TextEncoder().encode(`${text}\r\n`));
  let isOver = false;
  socket.binaryType = "arraybuffer";
  socket.onopen = () => socket.send(JSON.stringify({ action, values, ...more }));
  const ended = new Promise((resolve) => {
    socket.onmessage = ({ data }) => {
      if (typeof data !== "string") return onBytes(new Uint8Array(data));
      const { code, error } = JSON.parse(data);
      isOver = true;
      if (error) say(error);
      resolve({ code, error });
    };
    socket.onclose = () => {
      if (!isOver) say("error: the connection to kubette ui was lost");
      resolve({ code: 1 });
    };
  });
  const send = (data) => socket.readyState === WebSocket.OPEN && socket.send(data);
  const stop = () => {
    isOver = true;
    socket.close();
  };
  return { ended, send, stop };
}

/** A command whose output is text: `{line, output, code}`, which fills as it runs. The server lists it as a run if it changes the cluster. */
export function follow(action, values = {}, input = "") {
  const decoder = new TextDecoder();
  const command = { line: lineOf(action, values), output: "", code: null };
  const print = (bytes) => {
    command.output += decoder.decode(bytes, { stream: true });
    if (action.endsWith("logs") || action === "journal") command.output = command.output.slice(-OUTPUT_CHARACTERS_MAX);
    update();
  };
  const { ended, stop } = begin(action, values, print, { input });
  command.stop = stop;
  command.done = ended.then((ending) => {
    Object.assign(command, ending);
    update();
    return command;
  });
  return command;
}

/** The same for a click. A command that the server refuses never becomes a run, so the page keeps it. */
export async function perform(action, values) {
  update({ refused: null });
  const command = await follow(action, values).done;
  if (command.error) update({ refused: command });
}

/** The document that a command with `-o json` has printed; else its complaint is thrown. */
export async function jsonOf(command) {
  const { output } = await command.done;
  try {
    return JSON.parse(output.slice(output.indexOf("{\n")));
  } catch {
    throw new Error(output.trim() || "no answer");
  }
}
