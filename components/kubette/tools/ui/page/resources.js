// How much of a node its pods have requested, as the scheduler counts it. The CPU time is in millicores.

const MEMORY_UNITS = ["", "Ki", "Mi", "Gi", "Ti"];

/** Returns `{name, requested, allocatable}` for the CPU, the memory, the pods and each other resource that a pod asks for. */
export function allocation(node, pods) {
  const requested = { cpu: 0, memory: 0, pods: 0 };
  for (const pod of pods) {
    if (pod.hasEnded) continue;
    requested.pods += 1;
    for (const name in pod.requests) requested[name] = (requested[name] ?? 0) + pod.requests[name];
  }
  return Object.keys(requested).filter((name) => node.allocatable[name] > 0).map((name) => ({ name, requested: requested[name], allocatable: node.allocatable[name] }));
}

export const fullness = (node, pods) => Math.max(0, ...allocation(node, pods).map(({ requested, allocatable }) => requested / allocatable));

export function amount(name, number) {
  if (name === "cpu") return number < 1000 ? `${number}m` : String(Number((number / 1000).toFixed(1)));
  if (!/memory|storage|hugepages/.test(name)) return number.toLocaleString("en");
  const power = Math.min(MEMORY_UNITS.length - 1, Math.max(0, Math.floor(Math.log2(number) / 10)));
  return `${Number((number / 1024 ** power).toPrecision(3))}${MEMORY_UNITS[power]}`;
}

export const amounts = (resources) => Object.entries(resources).map(([name, number]) => `${name} ${amount(name, number)}`).join(", ");
