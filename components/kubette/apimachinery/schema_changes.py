"""Makes `newer_schemas.json`, which has the definitions of the releases that the package kubernetes-validate lacks.

Not used while a program runs. To follow a new release, run `python -m kubette.apimachinery.schema_changes v1.38 FILE`
with that release's `api/openapi-spec/swagger.json`.

Each release is a merge patch (RFC 7396) for the definitions of the release before it. The patch has names, types and
marks, and none of upstream's descriptions. Delete it when the package has the release.
"""

import json
import sys
from pathlib import Path
from typing import Any

from kubette.apimachinery import schema

# The package writes these in JSON Schema's way, and no release changes them.
_REWRITTEN = ("io.k8s.apimachinery.pkg.api.resource.Quantity", "io.k8s.apimachinery.pkg.util.intstr.IntOrString")


def facts(node: dict[str, Any]) -> dict[str, Any]:
    """Return a schema without its prose, and without what only the package or only a server adds to it."""
    found = {key: value for key, value in node.items() if key not in ("description", "enum")}
    if isinstance(found.get("type"), list):
        found["type"] = next(name for name in found["type"] if name != "null")
    if "$ref" in found:
        found["$ref"] = found["$ref"].replace("#/definitions/", "#/$defs/")
    if "properties" in found:
        found["properties"] = {name: facts(value) for name, value in found["properties"].items()}
    for key in ("items", "additionalProperties"):
        if isinstance(found.get(key), dict):
            found[key] = facts(found[key])
    return found


def difference(old: dict[str, Any], new: dict[str, Any]) -> dict[str, Any]:
    """Return the merge patch that makes `new` of `old`."""
    patch: dict[str, Any] = dict.fromkeys(old.keys() - new.keys())
    for key, value in new.items():
        if value == old.get(key):
            continue
        are_maps = isinstance(value, dict) and isinstance(old.get(key), dict)
        patch[key] = difference(old[key], value) if are_maps else value
    return patch


def changes(old: dict[str, Any], new: dict[str, Any]) -> dict[str, Any]:
    """Return the patch from one release's definitions to those of the next."""
    before = {name: facts(definition) for name, definition in old.items() if name not in _REWRITTEN}
    after = {name: facts(definition) for name, definition in new.items() if name not in _REWRITTEN}
    return difference(before, after)


def _one_definition_a_line(patch: dict[str, Any]) -> str:
    lines = [f"{json.dumps(name)}:{json.dumps(patch[name], sort_keys=True)}" for name in sorted(patch)]
    return "{\n" + ",\n".join(lines) + "\n}"


if __name__ == "__main__":
    line, published = sys.argv[1:]
    table = Path(__file__).with_name(schema.NEWER_SCHEMAS)
    patches = json.loads(table.read_text())
    earlier = schema.load_definitions(schema.previous_line(line))
    patches[line] = changes(earlier, json.loads(Path(published).read_text())["definitions"])
    parts = [f"{json.dumps(name)}:{_one_definition_a_line(patch)}" for name, patch in patches.items()]
    table.write_text("{\n" + ",\n".join(parts) + "\n}\n")
