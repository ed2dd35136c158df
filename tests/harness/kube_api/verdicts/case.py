"""Pure: one request, with the rights and the objects that exist when it is sent."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from kubette.api.kinds import KINDS, Kind
from kubette.apimachinery import codec
from kubette.apimachinery.merge_patch import merge_patch
from kubette.apimachinery.objects import Object

NAMESPACE = "team"
FINALIZER = "example.com/held"


@dataclass(frozen=True)
class Case:
    """`way` is a verb or a kind of patch. An update or a patch merges `change` into `target`."""

    who: str
    way: str
    target: Object
    change: Object = field(default_factory=dict)
    state: str = "exists"  # or `missing`, `deleting`, or `permanent` for one of `objects.permanent`
    subresource: str = ""
    query: str = ""
    headers: Sequence[tuple[str, str]] = ()
    beside: Sequence[Object] = ()
    # The identities `robot`, `guest` and `node-with-rules` have these, in the cluster and in the namespace.
    rules: Sequence[Object] = ()
    local_rules: Sequence[Object] = ()


@dataclass(frozen=True)
class Verdict:
    status: int
    message: str
    response: Any  # only of reviews, which store nothing
    stored: Object | None


def kind_of(name: str) -> Kind:
    return next(kind for kind in KINDS if kind.kind == name and kind.version == "v1")


def new(kind_name: str, name: str = "a", **fields: Any) -> Object:
    kind = kind_of(kind_name)
    metadata = {"name": name, "namespace": NAMESPACE} if kind.namespaced else {"name": name}
    return merged({"apiVersion": kind.api_version, "kind": kind_name, "metadata": metadata}, fields)


def merged(obj: Object, change: Object) -> Object:
    return merge_patch(codec.clone(obj), codec.clone(change))


def collection_of(obj: Object, *, everywhere: bool = False) -> str:
    kind = kind_of(obj["kind"])
    root = f"/apis/{kind.api_version}" if kind.group else "/api/v1"
    if kind.namespaced and not everywhere:
        root += f"/namespaces/{obj['metadata']['namespace']}"
    return f"{root}/{kind.resource}"


def path_of(obj: Object) -> str:
    return f"{collection_of(obj)}/{obj['metadata']['name']}"


def uid_of(kind: str, name: str) -> str:
    """Return the placeholder for a UID, which differs between servers."""
    return f"uid({kind}/{name})"


def rule(verbs: str, resources: str, *names: str, group: str = "*") -> Object:
    made = {"verbs": verbs.split(), "apiGroups": [group], "resources": resources.split()}
    return made | {"resourceNames": list(names)} if names else made
