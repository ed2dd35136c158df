// How a thing is, as [health, word]: what it says of itself, and what the faults in force and its machine add to that.

export const NETWORK_FAULTS = ["partition", "link"];

export function ofMachine(things, machine) {
  const node = things.get(`node/${machine.name}`);
  if (machine.state !== "running") return [{ off: "failing", paused: "paused" }[machine.state] ?? "waiting", machine.state];
  return node ? ofNode(node) : ["ok", "running"];
}

export function ofNode(node) {
  if (!node.ready) return ["failing", "NotReady"];
  return node.cordoned ? ["paused", "Cordoned"] : ["ok", "Ready"];
}

export const pauseOf = (things, process) =>
  things.list("fault").find((fault) => fault.fault === "pause" && fault.component === process.name && fault.machines.includes(process.machine));

export function ofProcess(things, process) {
  if (process.state === "dead") return ["failing", "dead"];
  if (things.get(`machine/${process.machine}`)?.state === "paused" || pauseOf(things, process)) return ["paused", "paused"];
  const isLeader =
    process.name === "etcd"
      ? things.get(`member/${process.machine}`)?.role === "leader"
      : things.get(`lease/kube-system/${process.name}`)?.machine === process.machine;
  return isLeader ? ["leader", "leader"] : ["ok", "running"];
}

export function ofPod(things, pod) {
  const state = things.get(`machine/${pod.node}`)?.state;
  if (pod.health === "ok" && (state === "off" || state === "paused")) return ["unknown", `${pod.status} says the API, but its machine is ${state}`];
  return [pod.health, pod.health === "waiting" && pod.status === "Running" ? "not Ready" : pod.status];
}

export const ofMember = (member) => [{ leader: "leader", "no leader": "waiting", silent: "failing" }[member.role] ?? "ok", member.role];
export const ofWorkload = (workload) => [workload.ready >= workload.wanted ? "ok" : "waiting", `${workload.ready}/${workload.wanted}`];

/** The machines on the other side of a fault of the network; none if `name` is on neither. */
export const across = (fault, name) => (fault.machines.includes(name) ? fault.peers : fault.peers.includes(name) ? fault.machines : []);
