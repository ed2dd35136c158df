"""Pure: lets kubectl move between client-side and server-side apply, through the annotation of the former.

Upstream's counterparts are `lastAppliedManager` and `lastAppliedUpdater`.
"""

import json

from kubette.apimachinery import field_set, typed
from kubette.apimachinery.field_set import Trie
from kubette.apimachinery.object_meta import ANNOTATIONS_SIZE_MAX
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.stdx import go_escapes
from kubette.stdx.mappings import get_in

MANAGER = "kubectl"
ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"


def unchanged_fields(live: Object, schema: Schema) -> Trie:
    """Return the fields that still have the value of the last client-side apply. kubectl may take them over."""
    try:
        last = json.loads(get_in(live, "metadata", "annotations", ANNOTATION) or "")
    except (ValueError, RecursionError):
        return {}
    if not isinstance(last, dict) or last.get("apiVersion") != live.get("apiVersion") or typed.errors(last, schema):
        return {}
    fields = typed.field_set_of(last, schema)
    for differing in typed.compare(last, live, schema):
        fields = field_set.difference(fields, differing)
    return fields


def renew(metadata: Object, config: Object) -> None:
    """Put the configuration into the annotation, if there is one, so that users can go back to client-side apply."""
    if not get_in(metadata, "annotations", ANNOTATION):
        return
    annotations = metadata["annotations"] = dict(metadata["annotations"])
    annotations[ANNOTATION] = _encoded(config)
    # An object that has outgrown the annotation loses it, because server-side apply is the remedy for just that.
    size = sum(len(f"{name}{value or ''}".encode()) for name, value in annotations.items())
    if size > ANNOTATIONS_SIZE_MAX:
        del annotations[ANNOTATION]


def _encoded(config: Object) -> str:
    """Encode a configuration without the annotation itself, which an exported manifest may have."""
    metadata = dict(config.get("metadata") or {})
    annotations = metadata.pop("annotations", None)
    if annotations is not None:
        metadata["annotations"] = {name: text or "" for name, text in annotations.items() if name != ANNOTATION}
    text = json.dumps(config | {"metadata": metadata}, separators=(",", ":"), sort_keys=True, ensure_ascii=False)
    return go_escapes.escaped(text) + "\n"
