"""Pure: says whether etcd and the API server outlive the loss of some nodes."""

from collections.abc import Collection
from dataclasses import dataclass

from kubette.apimachinery import meta
from kubette.importer.survey import Survey
from kubette.rehearsal.findings import Finding, Severity

_ROLE = "node-role.kubernetes.io/"


@dataclass(frozen=True, slots=True)
class ControlPlane:
    """The nodes that run each part. A set is empty if the input does not show where that part runs."""

    etcd: set[str]
    api_servers: set[str]

    def etcd_after(self, lost: Collection[str]) -> str:
        if not self.etcd:
            return "not seen"
        verb = "keeps" if self.keeps_quorum(lost) else "loses"
        return f"{verb} its quorum ({len(self.etcd.difference(lost))} of {len(self.etcd)})"

    def keeps_quorum(self, lost: Collection[str]) -> bool:
        return not self.etcd or len(self.etcd.difference(lost)) > len(self.etcd) // 2

    def failure(self, lost: Collection[str]) -> Finding | None:
        if not self.keeps_quorum(lost):
            text = f"etcd {self.etcd_after(lost)}, so nothing can be changed and no pod is replaced."
            change = "Run three members, of which no two are lost together."
            return Finding(Severity.FAILS, "quorum-lost", "etcd", text, change)
        if self.api_servers and self.api_servers.issubset(lost):
            text = "No API server is left, so nothing can be changed and no pod is replaced."
            return Finding(
                Severity.FAILS, "api-lost", "kube-apiserver", text, "Run a control plane somewhere else too."
            )
        return None

    def doubt(self, loses_zones: bool) -> Finding | None:
        if self.etcd:
            return None
        text = "The input does not show where etcd runs, so it is assumed to keep its quorum."
        if not self.api_servers:
            return Finding(Severity.NOTE, "etcd-not-seen", "etcd", text, "Ask whoever runs the control plane.")
        severity = Severity.UNDECIDED if loses_zones else Severity.NOTE
        return Finding(severity, "etcd-not-seen", "etcd", text, "Check that no zone has most of the members.")


def of(survey: Survey) -> ControlPlane:
    """Go by the pods, or else by the nodes' roles. k3s and k0s run their control plane without pods."""
    nodes = list(survey.objects("nodes"))

    def with_role(*roles: str) -> set[str]:
        labels = {_ROLE + role for role in roles}
        return {meta.name(node) for node in nodes if labels & meta.labels(node).keys()}

    return ControlPlane(
        _nodes_of(survey, "etcd") or with_role("etcd"),
        _nodes_of(survey, "kube-apiserver") or with_role("control-plane", "controlplane", "master"),
    )


def _nodes_of(survey: Survey, component: str) -> set[str]:
    """Return the nodes of a static pod, whose mirrors are named after them."""
    found = set()
    for entry in survey.entries("pods"):
        node = entry.name.removeprefix(f"{component}-")
        if node != entry.name and entry.object()["spec"].get("nodeName") == node:
            found.add(node)
    return found
