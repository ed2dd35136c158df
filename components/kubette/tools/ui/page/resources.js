// Amounts of resources as text. The CPU time is in millicores.

const MEMORY_UNITS = ["", "Ki", "Mi", "Gi", "Ti"];

export function amount(name, number) {
  if (name === "cpu") return number < 1000 ? `${number}m` : String(Number((number / 1000).toFixed(1)));
  if (!/memory|storage|hugepages/.test(name)) return number.toLocaleString("en");
  const power = Math.min(MEMORY_UNITS.length - 1, Math.max(0, Math.floor(Math.log2(number) / 10)));
  return `${Number((number / 1024 ** power).toPrecision(3))}${MEMORY_UNITS[power]}`;
}

export const amounts = (resources) => Object.entries(resources).map(([name, number]) => `${name} ${amount(name, number)}`).join(", ");
