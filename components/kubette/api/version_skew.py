"""Pure: finds the components whose releases are too far apart (upstream: the version skew policy)."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kubette.api import releases
from kubette.api.releases import Release

API_SERVER = "kube-apiserver"
_OF_NODES = ("kubelet", "kube-proxy")


class Running(NamedTuple):
    """A component of Kubernetes on a node."""

    component: str
    node: str
    release: Release


class Violation(NamedTuple):
    """A component that breaks the policy. `text` names it, and says which rule it breaks."""

    running: Running
    text: str


def violations(servers: Sequence[Release], others: Sequence[Running]) -> Iterator[Violation]:
    """Check the API servers against each other, and the other components against all of them. Any may respond."""
    oldest = min(servers)
    newest = max(servers)
    if newest.minor - oldest.minor > 1:
        text = f"the kube-apiservers are more than one minor version apart: {oldest} and {newest}"
        yield Violation(Running(API_SERVER, "", oldest), text)
    for one in others:
        if against := _against(one, oldest, newest):
            yield Violation(one, f"{one.component} {one.release} on {one.node} {against}")


def _against(one: Running, oldest: Release, newest: Release) -> str:
    if one.component not in _OF_NODES:
        return releases.component_skew(one.release, oldest) or releases.component_skew(one.release, newest)
    if one.release < releases.oldest_kubelet(newest):
        return f"is too old for kube-apiserver {newest}"
    if releases.is_newer_line(one.release, oldest):
        return f"must not be newer than kube-apiserver {oldest}"
    return ""
