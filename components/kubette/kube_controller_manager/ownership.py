"""Pure: which children a controller owns, should adopt, or must release (controller_ref_manager.go).

A child with another controller is never touched. An orphan that matches is adopted unless one of the two is going away;
an owned child that no longer matches is released. Ownership is by uid: an owner recreated under the same name inherits
nothing by name.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Generic

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind
from kubette.apimachinery.selectors import Selector


@dataclass(slots=True)
class Claims(Generic[Kind]):
    """Lists the children that are already owned, those to adopt and those to release."""

    owned: list[Kind] = field(default_factory=list)
    adopt: list[Kind] = field(default_factory=list)
    release: list[Kind] = field(default_factory=list)


def claim(owner: k8s.KubeObject, selector: Selector, candidates: Iterable[Kind]) -> Claims[Kind]:
    """Sort candidates (children of the owner's namespace) into claims."""
    claims: Claims[Kind] = Claims()
    owner_uid = meta.uid(owner)
    going = meta.is_being_deleted(owner)
    for child in candidates:
        ref = meta.controller_of(child)
        matches = selector.matches(meta.labels(child))
        if ref is not None:
            if ref.get("uid") != owner_uid:
                continue
            if matches:
                claims.owned.append(child)
            elif not going:
                claims.release.append(child)
        elif matches and not going and not meta.is_being_deleted(child):
            claims.adopt.append(child)
    return claims


def adoption_patch(
    owner: k8s.KubeObject, api_version: str, kind: str, child: Mapping[str, object], finalizers: tuple[str, ...]
) -> dict[str, object]:
    """Return a strategic merge patch that makes `owner` the controller, valid only for this very child."""
    metadata: dict[str, object] = {
        "ownerReferences": [meta.controller_reference(owner, api_version, kind)],
        "uid": meta.uid(child),
    }
    if finalizers:
        metadata["finalizers"] = list(finalizers)
    return {"metadata": metadata}


def release_patch(owner: k8s.KubeObject, child: Mapping[str, object], finalizers: tuple[str, ...]) -> dict[str, object]:
    """Return a strategic merge patch that takes the owner's reference and its finalizers away."""
    metadata: dict[str, object] = {
        "ownerReferences": [{"$patch": "delete", "uid": meta.uid(owner)}],
        "uid": meta.uid(child),
    }
    if finalizers:
        metadata["$deleteFromPrimitiveList/finalizers"] = list(finalizers)
    return {"metadata": metadata}
