"""Admits the pods of hollow nodes, gives each an address and a `Book`, and writes their statuses."""

import ipaddress
import math
from dataclasses import dataclass

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.client.controller import Controller, Result
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.client.store import by_node
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.decisions import admission
from kubette.kubelet.hollow import pod_writes
from kubette.kubelet.hollow.book import Book
from kubette.kubelet.hollow.nodes import RETRIES, HollowNode, Nodes
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import WARNING
from kubette.kubelet.status import pod_status
from kubette.kubelet.status.container_statuses import Inputs
from kubette.stdx.clock import Clock

WRITES_MAX = 32
_ADDRESS_RETRY_S = 10.0


@dataclass(slots=True)
class _Entry:
    book: Book
    is_admitted: bool
    due: float = math.inf
    written: str = ""  # the resourceVersion of our last write, whose watch event we ignore
    mistakes: tuple[str, ...] = ()


class Pods:
    def __init__(
        self,
        client: Client,
        informer: Informer[k8s.Pod],
        nodes: Nodes,
        plan: hollow_nodes.Plan,
        common: Config,
        clock: Clock,
    ) -> None:
        self._client = client
        self._informer = informer
        self._nodes = nodes
        self._plan = plan
        self._common = common
        self._clock = clock
        self._entries: dict[str, _Entry] = {}
        self.controller = Controller(
            "pods", self._reconcile, [informer, nodes.informer], WRITES_MAX, RETRIES, on_cluster_time=True
        )
        informer.store.add_index("node", by_node)
        informer.add_handler(Handler(self._added, lambda _, new: self.controller.enqueue(new), self._deleted))
        nodes.resumed = self._resume

    def find(self, key: str) -> tuple[k8s.Pod, Book, Object] | None:
        """Return the pod with its `Book` and its settings, or None if it is unknown."""
        pod = self._informer.get(key)
        entry = self._entries.get(key)
        return (pod, entry.book, self._plan.of_pod(pod, self._clock.wall()).settings) if pod and entry else None

    def _added(self, pod: k8s.Pod) -> None:
        if pod["spec"]["nodeName"] in self._nodes.by_name:
            self._entries[meta.key(pod)] = _Entry(
                Book(pod, self._clock.wall()), is_admitted=bool(pod["status"].get("startTime"))
            )
            self.controller.enqueue(pod)

    def _deleted(self, pod: k8s.Pod) -> None:
        self._entries.pop(meta.key(pod), None)

    def _resume(self, node: str) -> None:
        for pod in self._informer.store.by_index("node", node):
            self.controller.enqueue(pod)

    async def _reconcile(self, key: str) -> Result | None:
        pod = self._informer.get(key)
        entry = self._entries.get(key)
        if (
            pod is None
            or entry is None
            or (node := self._nodes.by_name[pod["spec"]["nodeName"]]).is_unreachable
            or not node.pod_cidr
        ):
            return None
        if meta.resource_version(pod) != entry.written or entry.due <= self._clock.wall():
            entry.written = ""
            entry.due = math.inf
            status = pod["status"] if pod_spec.is_finished(pod["status"]) else self._status(pod, entry, node)
            self._nodes.send_events(node.facts.node_name)
            entry.written = await pod_writes.write(self._client, pod, status)
        return Result(max(0.0, entry.due - self._clock.wall())) if entry.due < math.inf else None

    def _status(self, pod: k8s.Pod, entry: _Entry, node: HollowNode) -> k8s.PodStatus:
        now = self._clock.wall()
        book = entry.book
        if not pod_spec.is_deleted(pod) and (refusal := self._refusal(pod, entry, node, now)):
            return refusal
        behaviour = self._plan.of_pod(pod, now)
        inputs = Inputs(
            now,
            node.facts.release,
            self._common.features["PodObservedGenerationTracking"],
            host_ips=node.facts.addresses,
            shows_pod_resources=self._common.features["InPlacePodLevelResourcesVerticalScaling"],
        )
        status = book.sync(pod, behaviour.settings, inputs)
        for mistake in set(behaviour.mistakes) - set(entry.mistakes):
            node.recorder.pod(pod, WARNING, "InvalidAnnotation", mistake)
        while book.events:
            node.recorder.pod(pod, *book.events.pop(0))
        entry.due = min(book.due, behaviour.until)
        entry.mistakes = behaviour.mistakes
        return status

    def _refusal(self, pod: k8s.Pod, entry: _Entry, node: HollowNode, now: float) -> k8s.PodStatus | None:
        """Admit the pod and give it an address. If that fails, return the status that it gets instead."""
        if entry.is_admitted and entry.book.ip:
            return None
        name = node.facts.node_name
        here = self._informer.store.by_index("node", name)
        active = [
            one for one in here if self._entries[meta.key(one)].is_admitted and not pod_spec.is_finished(one["status"])
        ]
        shown = self._nodes.informer.get(name) or {"status": {}}
        if not entry.is_admitted and (
            rejection := admission.admit(pod, active, shown, shown["status"].get("allocatable", {}))
        ):
            node.recorder.pod(pod, WARNING, rejection.reason, rejection.message)
            inputs = Inputs(now, node.facts.release, self._common.features["PodObservedGenerationTracking"])
            return pod_status.rejected_status(pod, rejection.reason, rejection.message, inputs)
        entry.is_admitted = True
        taken = {self._entries[meta.key(one)].book.ip for one in active}
        network = ipaddress.ip_network(node.pod_cidr, strict=False)
        free = (ip for number in range(2, network.num_addresses - 1) if (ip := str(network[number])) not in taken)
        entry.book.ip = node.facts.addresses[0] if pod_spec.host_network(pod) else next(free, "")
        if entry.book.ip:
            return None
        node.recorder.pod(
            pod,
            WARNING,
            "FailedCreatePodSandBox",
            f"Failed to create pod sandbox: no IP addresses available in range set: {network}",
        )
        entry.due = now + _ADDRESS_RETRY_S
        return pod["status"].copy()
