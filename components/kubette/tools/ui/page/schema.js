// What the API's OpenAPI document says of the place in a YAML text where the cursor is. It reads indentation, so it works in a text that is half typed.

const KEY = /^(\s*(?:- +)*)([\w./-]+):(?:\s|$)/;

export function typeOfText(text) {
  const [apiVersion, kind] = ["apiVersion", "kind"].map((name) => text.match(new RegExp(`^${name}: *["']?([\\w./-]+)`, "m"))?.[1]);
  return { apiVersion, kind };
}

/** The keys that lead to the last of `lines`, without its own. */
export function parentsOf(lines) {
  const path = [];
  let column = lines.at(-1).match(/^\s*(?:- +)*/)[0].length;
  for (const line of lines.slice(0, -1).reverse()) {
    const key = line.match(KEY);
    if (key && key[1].length < column) {
      path.unshift(key[2]);
      column = key[1].length;
    }
  }
  return path;
}

export const keyOf = (line) => line.match(KEY)?.[2];

export class Schema {
  constructor(document, kind) {
    this.schemas = document.components?.schemas ?? {};
    this.root = Object.values(this.schemas).find((schema) => schema["x-kubernetes-group-version-kind"]?.some((each) => each.kind === kind));
  }

  /** With what it refers to filled in. */
  whole(schema) {
    const reference = schema?.$ref ?? schema?.allOf?.[0]?.$ref;
    return reference ? { ...this.schemas[reference.split("/").at(-1)], ...schema } : schema;
  }

  /** The schema of an object, or of the objects of a list. */
  inside(schema) {
    return schema?.type === "array" ? this.whole(schema.items) : schema;
  }

  at(path) {
    return path.reduce((schema, key) => this.whole(this.inside(schema)?.properties?.[key] ?? this.inside(schema)?.additionalProperties), this.root);
  }

  fieldsAt(path) {
    return Object.entries(this.inside(this.at(path))?.properties ?? {}).map(([name, schema]) => [name, this.whole(schema)]);
  }
}
