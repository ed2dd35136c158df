"""Runs the pods of a copy. A pod gets a `Book` only when something happens to it."""

import math
from dataclasses import dataclass

from kubette.api import caveats
from kubette.api.copies import record
from kubette.api.copies.record import Original
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError, is_not_found
from kubette.client import resources
from kubette.client.controller import Controller, Result
from kubette.client.events import CaveatRecorder
from kubette.client.informer import Handler, InformerFactory
from kubette.client.rest import Client
from kubette.client.store import by_namespace
from kubette.component_base import version
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.decisions import admission
from kubette.kubelet.hollow import pod_writes
from kubette.kubelet.hollow.adopted import behaviour, needs
from kubette.kubelet.hollow.adopted.attachments import Attachments
from kubette.kubelet.hollow.adopted.nodes import ANNOTATIONS, AdoptedNode, Nodes
from kubette.kubelet.hollow.book import Book
from kubette.kubelet.hollow.nodes import RETRIES
from kubette.kubelet.hollow.pods import WRITES_MAX
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import WARNING
from kubette.kubelet.status import pod_status
from kubette.kubelet.status.container_statuses import Inputs
from kubette.stdx import derived
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

_NEEDS_RETRY_S = 10.0
_NEEDED: dict[str, resources.Resource] = {"configmaps": resources.CONFIGMAPS, "secrets": resources.SECRETS}


@dataclass(slots=True)
class _Entry:
    book: Book
    has_all_it_needs: bool
    due: float = math.inf
    written: str = ""  # the resourceVersion of our last write, whose watch event we ignore
    is_stale: bool = False  # Something has changed that the pod may be waiting for.
    told: tuple[str, ...] = ()  # the messages of the warnings that still hold


class Pods:
    def __init__(
        self,
        client: Client,
        informers: InformerFactory,
        nodes: Nodes,
        attachments: Attachments,
        original: Original,
        recorder: CaveatRecorder,
        common: Config,
        clock: Clock,
        pace: behaviour.Pace,
    ) -> None:
        self._pace = pace
        self._client = client
        self._informer = informers.informer(resources.PODS)
        self._budgets = informers.informer(resources.PODDISRUPTIONBUDGETS, indexers={"namespace": by_namespace})
        self._nodes = nodes
        self._attachments = attachments
        self._original = original
        self._caveats = recorder
        self._common = common
        self._clock = clock
        # By uid. After a rollback, each `Book` resumes from the status that has come back.
        self._entries = derived.Dict[str, _Entry]()
        caches = (self._informer, self._budgets, nodes.informer, *attachments.caches)
        self.controller = Controller("pods", self._reconcile, caches, WRITES_MAX, RETRIES, on_cluster_time=True)
        self._informer.add_handler(Handler(self._changed, lambda _, new: self._changed(new), self._deleted))
        nodes.informer.add_handler(Handler(on_update=self._node_updated))
        self._budgets.add_handler(Handler(on_update=self._budget_updated))
        nodes.on_resume(self._look_at_node)

    def _changed(self, pod: k8s.Pod) -> None:
        if pod["spec"].get("nodeName"):
            self.controller.enqueue(pod)

    def _deleted(self, pod: k8s.Pod) -> None:
        self._entries.pop(meta.uid(pod), None)

    def _node_updated(self, old: k8s.Node, new: k8s.Node) -> None:
        if get_in(old, "status", "volumesAttached") != get_in(new, "status", "volumesAttached"):
            self._look_at_node(meta.name(new))

    def _budget_updated(self, old: k8s.PodDisruptionBudget, _: k8s.PodDisruptionBudget) -> None:
        for name in behaviour.disrupted_pods(old):
            if pod := self._informer.get(f"{meta.namespace(old)}/{name}"):
                self._look_again(pod)

    def _look_at_node(self, name: str) -> None:
        for pod in self._informer.store.by_index("node", name):
            self._look_again(pod)

    def _look_again(self, pod: k8s.Pod) -> None:
        """Sync a pod although it has not changed itself."""
        if entry := self._entries.get(meta.uid(pod)):
            entry.is_stale = True
        self.controller.enqueue(pod)

    async def _reconcile(self, key: str) -> Result | None:
        pod = self._informer.get(key)
        name = get_in(pod, "spec", "nodeName", default="")
        node = self._nodes.working(name)
        shown = self._nodes.informer.get(name)
        if pod is None or node is None or shown is None:
            return None
        if pod_spec.is_finished(pod["status"]):
            await self._end(pod)
            return None
        entry = self._entries.get(meta.uid(pod)) or self._wake(pod)
        if entry is None:
            return None
        if entry.is_stale or meta.resource_version(pod) != entry.written or entry.due <= self._clock.wall():
            entry.is_stale = False
            entry.written = ""
            await self._sync(pod, entry, node, shown)
            self._nodes.send_events(name)
        return Result(max(0.0, entry.due - self._clock.wall())) if entry.due < math.inf else None

    def _wake(self, pod: k8s.Pod) -> _Entry | None:
        """Give a pod its entry, unless its status can stay."""
        now = self._clock.wall()
        annotated = ANNOTATIONS.of_pod(pod, now)
        is_annotated = annotated.settings or annotated.mistakes
        conduct = behaviour.conduct_of(self._original, pod)
        if not is_annotated and behaviour.keeps_status(self._original, pod, conduct):
            return None
        has_started = any(one.get("containerID") for one in pod["status"].get("containerStatuses") or ())
        entry = _Entry(Book(behaviour.for_resuming(pod), now), has_all_it_needs=has_started)
        self._entries[meta.uid(pod)] = entry
        return entry

    async def _end(self, pod: k8s.Pod) -> None:
        if not pod_spec.is_deleted(pod) or meta.uid(pod) in self._original["undeletable"]:
            return
        await pod_writes.write(self._client, pod, pod["status"])
        foreign = behaviour.foreign_finalizers(pod)
        if foreign and self._is_operated(pod):
            kept = [name for name in meta.finalizers(pod) if name not in foreign]
            patch = {"metadata": {"finalizers": kept, "uid": meta.uid(pod)}}
            await self._client.patch(resources.PODS, meta.namespace(pod), meta.name(pod), patch)

    def _is_operated(self, pod: k8s.Pod) -> bool:
        return behaviour.workload(pod)["uid"] in self._original["operated"]

    async def _sync(self, pod: k8s.Pod, entry: _Entry, node: AdoptedNode, shown: k8s.Node) -> None:
        now = self._clock.wall()
        features = self._common.features
        inputs = Inputs(
            now,
            version.major_minor(),
            features["PodObservedGenerationTracking"],
            host_ips=behaviour.host_addresses(shown),
            shows_pod_resources=features["InPlacePodLevelResourcesVerticalScaling"],
        )
        if rejection := self._rejection(pod, shown):
            node.recorder.pod(pod, WARNING, rejection.reason, rejection.message)
            await pod_writes.write(
                self._client, pod, pod_status.rejected_status(pod, rejection.reason, rejection.message, inputs)
            )
            return
        conduct = behaviour.conduct_of(self._original, pod)
        annotated = ANNOTATIONS.of_pod(pod, now)
        budgets = self._budgets.store.by_index("namespace", meta.namespace(pod))
        settings = behaviour.settings(self._original, pod, annotated.settings, budgets, self._pace.stop_s)
        warnings = dict.fromkeys(annotated.mistakes, "InvalidAnnotation")
        if not entry.has_all_it_needs and not pod_spec.is_deleted(pod):
            entry.book.ip = entry.book.ip or behaviour.address(pod, shown, self._addresses_on(meta.name(shown)))
            entry.has_all_it_needs = await self._check_needs(pod, shown, settings, warnings)
        self._record_doubts(pod)
        gates = behaviour.gates_to_open(pod, conduct, now) if entry.has_all_it_needs else []
        status = entry.book.sync(_with_conditions(pod, gates), settings, inputs)
        for message in warnings.keys() - set(entry.told):
            node.recorder.pod(pod, WARNING, warnings[message], message)
        entry.told = tuple(warnings)
        while entry.book.events:
            node.recorder.pod(pod, *entry.book.events.pop(0))
        entry.due = entry.book.due if entry.has_all_it_needs else min(entry.book.due, now + _NEEDS_RETRY_S)
        if not (self._pace.repeats_crashes or pod_spec.is_deleted(pod)) and behaviour.is_backing_off(status):
            entry.due = math.inf
        entry.written = await pod_writes.write(self._client, pod, status, gates)

    def _rejection(self, pod: k8s.Pod, shown: k8s.Node) -> admission.Rejection | None:
        """Check a pod that has bypassed the scheduler. The original's kubelets may allow more than ours would."""
        if pod["status"].get("conditions") or pod_spec.is_deleted(pod) or pod_spec.is_mirror(pod):
            return None
        here = self._informer.store.by_index("node", meta.name(shown))
        active = [one for one in here if one["status"].get("startTime") and not pod_spec.is_finished(one["status"])]
        return admission.admit(pod, active, shown, get_in(shown, "status", "allocatable") or {})

    def _addresses_on(self, node: str) -> set[str]:
        taken = set()
        for pod in self._informer.store.by_index("node", node):
            entry = self._entries.get(meta.uid(pod))
            taken.add(entry.book.ip if entry else pod["status"].get("podIP", ""))
        return taken

    async def _check_needs(self, pod: k8s.Pod, shown: k8s.Node, settings: Object, warnings: dict[str, str]) -> bool:
        """Return whether a pod has all that it needs. If not, add what holds it to `settings` and `warnings`."""
        if not self._attachments.are_attached(pod, shown):
            settings["start-delay"] = math.inf
            return False
        for need in needs.of(pod):
            if need.resource in self._original["lacks"]:
                continue
            failure = needs.failure(need, await self._find(need, meta.namespace(pod)), meta.namespace(pod))
            if failure and need.volume:
                settings["start-delay"] = math.inf
                warnings[f'MountVolume.SetUp failed for volume "{need.volume}" : {failure}'] = "FailedMount"
            elif failure:
                waiting = {need.container: {"waiting": ("CreateContainerConfigError", failure)}}
                settings["containers"] = settings.get("containers", {}) | waiting
            if failure:
                return False
        return True

    async def _find(self, need: needs.Need, namespace: str) -> Object | None:
        try:
            found: Object = await self._client.get(_NEEDED[need.resource], namespace, need.name)
        except ApiError as error:
            if not is_not_found(error):
                raise
            return None
        return found

    def _record_doubts(self, pod: k8s.Pod) -> None:
        if pod_spec.is_deleted(pod):
            reason = caveats.Reason.STOP_GUESSED
            doubts = behaviour.stop_doubts(pod, self._is_operated(pod))
        elif not pod["status"].get("startTime"):
            reason = caveats.Reason.REPLACEMENT_GUESSED
            doubts = (record.model_of(self._original, pod, meta.namespace(pod)) or {}).get("doubts", [])
        else:
            return
        if doubts:
            self._caveats.caveat(behaviour.workload(pod), reason, " ".join(doubts))


def _with_conditions(pod: k8s.Pod, added: list[k8s.PodCondition]) -> k8s.Pod:
    kinds = {one["type"] for one in added}
    kept = [one for one in pod["status"].get("conditions") or () if one["type"] not in kinds]
    return pod | {"status": pod["status"] | {"conditions": [*kept, *added]}}
