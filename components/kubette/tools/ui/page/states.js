// How a thing is, as [health, word]: what it says of itself, and what its machine, the leases and the faults in force add to that.

import { store } from "./store.js";
import { age } from "./widgets.js";

export const NETWORK_FAULTS = ["partition", "link"];

export const machineOf = (things, node) => things.list("machine").find((machine) => machine.node === node);
export const problemsOf = (things) => things.get("verdict/")?.problems ?? [];

/** A word that was true at the host's time `since`, and that nobody has confirmed after it. */
const stale = (word, since) => ["stale", since ? `${word} ${age(store.moment - since)} ago` : `${word}, unconfirmed`];

export function ofMachine(things, machine) {
  const node = things.get(`node/${machine.node}`);
  if (machine.state !== "running") return [{ off: "failing", paused: "paused" }[machine.state] ?? "waiting", machine.state];
  if (node) return ofNode(things, node);
  return things.get("api/")?.trouble && machine.role !== "etcd" ? ["stale", "on, status unknown"] : ["ok", "running"];
}

export const occupancyOf = (things, node) => things.get(`occupancy/${node.name}`);

export function ofNode(things, node) {
  const { health, word } = occupancyOf(things, node);
  return health === "stale" ? stale(node.cordoned ? "Cordoned, Ready" : "Ready", things.get(`stale/${node.name}`).since) : [health, word];
}

export const pauseOf = (things, process) =>
  things.list("fault").find((fault) => fault.fault === "pause" && fault.component === process.name && fault.machines.includes(process.machine));

/** Returns how a running process fails to do its job, if the page can tell. */
function failureOf(things, process) {
  const api = things.get("api/");
  if (process.name === "kube-apiserver") return api?.trouble ? "unavailable" : api?.unready && "not ready";
  if (process.name === "etcd") return { silent: "silent", "no leader": "no leader" }[things.get(`member/${process.machine}`)?.role];
  if (process.name === "kubelet") return things.get(`stale/${things.get(`machine/${process.machine}`)?.node}`)?.isLate && "lease not renewed";
  return things.get(`expired/${process.name}`) && "lease expired";
}

export function ofProcess(things, process) {
  if (process.state === "dead") return ["failing", "dead"];
  if (things.get(`machine/${process.machine}`)?.state === "paused" || pauseOf(things, process)) return ["paused", "paused"];
  const failure = failureOf(things, process);
  if (failure) return ["waiting", failure];
  const isLeader =
    process.name === "etcd"
      ? things.get(`member/${process.machine}`)?.role === "leader"
      : things.get(`lease/kube-system/${process.name}`)?.machine === process.machine;
  return isLeader ? ["leader", "leader"] : ["ok", "running"];
}

export const absenceOf = (things, pod) => things.get(`absent/${pod.namespace}/${pod.name}`);

export function ofPod(things, pod) {
  const word = pod.health === "waiting" && pod.status === "Running" ? "not Ready" : pod.status;
  if (absenceOf(things, pod)) return ["failing", `${pod.status}, but no process`];
  const silence = things.get(`stale/${pod.node}`);
  return silence && ["ok", "waiting"].includes(pod.health) ? stale(word, silence.since) : [pod.health, word];
}

export const ofMember = (member) => [{ leader: "leader", "no leader": "waiting", silent: "failing" }[member.role] ?? "ok", member.role];

export function ofWorkload(things, workload) {
  const { ready, absent } = things.get(`tally/${workload.key}`);
  const word = `${ready}/${workload.wanted}${absent ? `, though the API says ${ready + absent}` : ""}`;
  const api = things.get("api/");
  if (api?.trouble) return stale(word, api.since);
  const isDown = problemsOf(things).some((problem) => problem.about === workload.key && problem.level === "failing");
  return [ready >= workload.wanted ? "ok" : isDown ? "failing" : "waiting", word];
}

/** The controller manager writes a budget's status, so that is stale while it cannot. */
export function ofBudget(things, { status }) {
  const word = `allows ${status.allowed}`;
  const api = things.get("api/");
  const silence = api?.trouble ? api : things.get("expired/kube-controller-manager");
  return silence ? stale(word, silence.since) : [status.allowed > 0 || !status.expected ? "ok" : "paused", word];
}

/** The machines on the other side of a fault of the network; none if `name` is on neither. */
export const across = (fault, name) => (fault.machines.includes(name) ? fault.peers : fault.peers.includes(name) ? fault.machines : []);
