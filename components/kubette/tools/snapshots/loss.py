"""Pure: lists the objects that are newer than a snapshot, which a restore would lose."""

import base64
import json
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from kubette.api.kinds import KINDS
from kubette.stdx.printable import printable

Revisions = dict[str, tuple[int, int]]  # key → create_revision and mod_revision

# The cluster itself writes these all the time, so they are counted but not listed.
RESTLESS = ("events", "leases.coordination.k8s.io", "masterleases", "ranges")
_PREFIXES = sorted(
    {
        (kind.storage_prefix.strip("/"), kind.group_resource)
        for kind in KINDS
        if kind.stored and kind.stored_gv.group == kind.group
    },
    key=lambda pair: -len(pair[0]),
)


@dataclass(frozen=True, slots=True)
class Loss:
    """Objects as `deployments.apps default/web`. `restless` counts the changes that are not listed."""

    created: list[str] = field(default_factory=list)
    changed: list[str] = field(default_factory=list)
    deleted: list[str] = field(default_factory=list)
    restless: Mapping[str, int] = field(default_factory=dict)


def revisions(answer: str) -> Revisions:
    """Return what `etcdctl get --prefix --keys-only -w json` says."""
    found = json.loads(answer).get("kvs") or []
    return {
        base64.b64decode(kv["key"]).decode(errors="backslashreplace"): (kv["create_revision"], kv["mod_revision"])
        for kv in found
    }


def object_of(key: str) -> tuple[str, str]:
    """Split a key into its resource and name: `/registry/pods/default/web` gives `pods` and `default/web`.

    A key that belongs to no API object is its own name.
    """
    path = key.strip("/")
    for prefix, resource in _PREFIXES:
        if path.startswith(prefix + "/"):
            return resource, path[len(prefix) + 1 :]
    parts = path.split("/")
    if parts[0] == "registry" and len(parts) > 3 and "." in parts[1]:  # A custom resource has its group first.
        return f"{parts[2]}.{parts[1]}", "/".join(parts[3:])
    if parts[0] == "registry" and len(parts) > 2:
        return parts[1], "/".join(parts[2:])
    return "key", key


def compare(now: Mapping[str, object], then: Mapping[str, object]) -> Loss:
    """Return what a restore would lose. Both have a state for each key, and `then` is the snapshot."""
    kinds = {
        "created": now.keys() - then.keys(),
        "changed": {key for key in now.keys() & then.keys() if now[key] != then[key]},
        "deleted": then.keys() - now.keys(),
    }
    listed: dict[str, list[str]] = {}
    restless: Counter[str] = Counter()
    for what, keys in kinds.items():
        listed[what] = []
        for resource, name in sorted(map(object_of, keys)):
            if resource in RESTLESS:
                restless[resource] += 1
            else:
                listed[what].append(f"{resource} {name}")
    return Loss(**listed, restless=dict(restless))


def text(loss: Loss) -> str:
    """Describe the loss for the user."""
    parts = []
    for title, names in (
        ("Newer than the snapshot, and lost", loss.created),
        ("Changed since, and reverted", loss.changed),
        ("Deleted since, and brought back", loss.deleted),
    ):
        if names:
            parts += [f"{title} ({len(names)}):", *(f"  {name}" for name in names)]
    if loss.restless:
        counted = ", ".join(f"{count} {resource}" for resource, count in sorted(loss.restless.items()))
        parts.append(f"Also {counted}, which change all the time.")
    return printable(*parts) or "Nothing is newer than the snapshot."
