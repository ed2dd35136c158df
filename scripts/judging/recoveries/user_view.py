"""Turns a cluster's objects into the rows of a timeline, in words that both clusters share. Nothing here does I/O."""

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from kubette.stdx.mappings import get_in

Object = dict[str, Any]
_LEADERS = ("kube-controller-manager", "kube-scheduler")


class UserView:
    """Replaces random names by numbers, so `web#2` is the second pod of that Deployment.

    Restarts and events count from the first look, because a cluster's start has some of its own.
    """

    def __init__(self, nodes: dict[str, str]) -> None:
        self._machines = {node: machine for machine, node in nodes.items()}
        self._identities: defaultdict[str, list[str]] = defaultdict(list)
        self._pod_names: dict[str, str] = {}
        self._first_restarts: dict[str, int] | None = None
        self._first_events: set[str] | None = None

    def rows(
        self, pod_table: Object, nodes: list[Object], slices: list[Object], leases: list[Object]
    ) -> dict[str, str]:
        """The table of pods is the one that `kubectl get` prints, with the whole objects."""
        if self._first_restarts is None:
            self._first_restarts = {_uid(row["object"]): _restarts(row["object"]) for row in pod_table["rows"]}
        rows = {"endpoints of web": _endpoints(slices)}
        for row in pod_table["rows"]:
            rows.update(self._of_pod(row["object"], row["cells"]))
        for node in nodes:
            rows.update(self._of_node(node))
        for lease in leases:
            if (name := lease["metadata"]["name"]) in _LEADERS:
                holder = lease["spec"].get("holderIdentity")
                rows[f"leader of {name}"] = self._numbered(f"{name} process", holder) if holder else "nobody"
        return rows

    def events(self, events: list[Object]) -> set[str]:
        """Return the subject and the reason of each event that has been recorded since the first look."""
        versions = {event["metadata"]["resourceVersion"]: event for event in events}
        if self._first_events is None:
            self._first_events = set(versions)
        new = [event for version, event in versions.items() if version not in self._first_events]
        return {f"{subject} {event['reason']}" for event in new if (subject := self._subject(event["involvedObject"]))}

    def _subject(self, involved: Object) -> str | None:
        name = involved.get("name", "")
        if involved.get("kind") == "Pod":
            return self._pod_names.get(name)
        if involved.get("kind") == "Node":
            return self._machines.get(name)
        if name.startswith("coredns"):
            return None
        workload = re.sub(r"^(web|spare|upgrade-health-check)-.*", r"\1", name)
        return f"{involved.get('kind')} {workload}"

    def _of_pod(self, pod: Object, cells: list[str]) -> Iterator[tuple[str, str]]:
        machine = self._machines.get(pod["spec"].get("nodeName", ""), "no node")
        if not (name := self._name_of(pod, machine)):
            return
        _, ready, status, *_ = cells
        yield name, f"{ready} {status} on {machine}"
        yield f"{name} condition Ready", _condition(pod, "Ready").get("status", "unset")
        earlier = (self._first_restarts or {}).get(_uid(pod), 0)
        # A static pod counts from zero again if its manifest was away.
        yield f"{name} restarts", str(max(0, _restarts(pod) - earlier))

    def _name_of(self, pod: Object, machine: str) -> str | None:
        """Return None for other pods, such as CoreDNS's, which may be on any node."""
        labels = pod["metadata"].get("labels", {})
        if "component" in labels:
            name = f"{labels['component']}-{machine}"
        elif labels.get("k8s-app") == "kube-proxy" and "nodeName" in pod["spec"]:
            name = f"kube-proxy-{machine}"
        elif pod["metadata"]["namespace"] == "default":
            name = self._numbered(labels["app"], _uid(pod))
        else:
            return None
        # Events name a pod without its UID's number, because a StatefulSet uses the same name again.
        self._pod_names[pod["metadata"]["name"]] = name.partition("#")[0]
        return name

    def _of_node(self, node: Object) -> Iterator[tuple[str, str]]:
        machine = self._machines[node["metadata"]["name"]]
        ready = _condition(node, "Ready")
        # The rest of a message has times and addresses.
        causes = [part.strip(" [").partition(":")[0] for part in ready.get("message", "").rstrip("]").split(", ")]
        yield f"{machine} condition Ready", f"{ready.get('status')}: {', '.join(causes)}"
        taints = [f"{taint['key']}:{taint['effect']}" for taint in node["spec"].get("taints", [])]
        yield f"{machine} taints", " ".join(sorted(taint for taint in taints if "node-role" not in taint)) or "none"

    def _numbered(self, kind: str, identity: str) -> str:
        seen = self._identities[kind]
        if identity not in seen:
            seen.append(identity)
        return f"{kind}#{seen.index(identity) + 1}"


def _uid(pod: Object) -> str:
    return str(pod["metadata"]["uid"])


def _restarts(pod: Object) -> int:
    statuses = pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", [])
    return sum(status["restartCount"] for status in statuses)


def _condition(subject: Object, kind: str) -> Object:
    return next((each for each in subject["status"].get("conditions", []) if each["type"] == kind), {})


def _endpoints(slices: list[Object]) -> str:
    endpoints = [endpoint for each in slices for endpoint in each.get("endpoints") or []]
    ready = [endpoint for endpoint in endpoints if get_in(endpoint, "conditions", "ready")]
    return f"{len(ready)} of {len(endpoints)} ready"
