"""Keeps the cache current, and asks plugins and extenders for a pod's node. It writes nothing (schedulePod)."""

import os
import random
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from kubette.api import changes
from kubette.apimachinery import k8s, meta, selectors
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.informer import Handler, Informer, InformerFactory
from kubette.client.store import by_namespace
from kubette.component_base import logs, version
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_scheduler import csi_watch, named_nodes, preemption, resizes
from kubette.kube_scheduler.cache import Cache
from kubette.kube_scheduler.device_watch import DeviceWatch
from kubette.kube_scheduler.extenders import Extender
from kubette.kube_scheduler.framework import (
    FitError,
    Profile,
    Rejection,
    SchedulingError,
    Snapshot,
    Storage,
    drawn,
    remaining,
)
from kubette.kube_scheduler.metrics import Metrics
from kubette.kube_scheduler.node_info import NodeInfo, is_terminal
from kubette.kube_scheduler.nominations import Nominations
from kubette.kube_scheduler.profiles import Policy
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)

T = TypeVar("T")

STORAGE = (
    resources.PERSISTENTVOLUMECLAIMS,
    resources.PERSISTENTVOLUMES,
    resources.STORAGECLASSES,
    resources.CSIDRIVERS,
    resources.CSINODES,
    resources.CSISTORAGECAPACITIES,
)
ARRAYS_FROM_NODES = 20  # with fewer, one node after another is as fast, and numpy's 15 MB are saved
_CONTROLLERS: tuple[resources.Resource, ...] = (
    resources.REPLICASETS,
    resources.STATEFULSETS,
    resources.REPLICATIONCONTROLLERS,
)
_SCORED_NODES_MIN = 100  # whatever percentageOfNodesToScore says


def storage_resources() -> tuple[resources.Resource, ...]:
    """Return the resources in the field order of `Storage`."""
    reads_attachments = changes.SCHEDULER_READS_ATTACHMENTS.is_in(version.minor())
    return (*STORAGE, resources.VOLUMEATTACHMENTS) if reads_attachments else STORAGE


class Decider:
    def __init__(
        self,
        factory: InformerFactory,
        extenders: Sequence[Extender] = (),
        devices: DeviceWatch | None = None,
        csi: csi_watch.CsiWatch | None = None,
        metrics: Metrics | None = None,
        rng: random.Random | None = None,
    ) -> None:
        """Begin to follow the nodes and the pods.

        Without `csi`, the objects of CSI drivers come from `factory` like all others.
        """
        self.devices = devices
        self.csi = csi
        self._metrics = metrics or Metrics(Registry())
        self.cache = Cache()
        self.nominations = Nominations()
        self._extenders = extenders
        self._rng = rng or random.Random()
        self._on_arrays: Callable[[Profile], Profile] | None = None
        self._namespace_labels = _mirror(factory.informer(resources.NAMESPACES), meta.labels)
        self.storage_informers = []
        for resource in storage_resources():
            source = csi.factory if csi is not None and resource in csi_watch.RESOURCES else factory
            self.storage_informers.append(source.informer(resource))
        self._storage = Storage(*(_mirror(informer, lambda one: one) for informer in self.storage_informers))
        self._budgets = factory.informer(resources.PODDISRUPTIONBUDGETS)
        self._services = factory.informer(resources.SERVICES, indexers={"namespace": by_namespace})
        self._controllers = {resource.kind: factory.informer(resource) for resource in _CONTROLLERS}
        cache = self.cache
        factory.informer(resources.NODES).add_handler(
            Handler(cache.set_node, lambda _, new: cache.set_node(new), lambda old: cache.remove_node(meta.name(old)))
        )
        factory.informer(resources.PODS).add_handler(
            Handler(lambda pod: self._pod(None, pod), self._pod, self._pod_deleted)
        )

    def _pod(self, old: k8s.Pod | None, pod: k8s.Pod) -> None:
        key = meta.key(pod)
        node = pod["spec"].get("nodeName")
        if node:
            self.cache.set_pod(pod)
        if node or is_terminal(pod) or meta.is_being_deleted(pod) or self.cache.is_assumed(key):
            self.nominations.remove(key)
        else:
            self.nominations.follow(old, pod)

    def _pod_deleted(self, pod: k8s.Pod) -> None:
        self.nominations.remove(meta.key(pod))
        self.cache.remove_pod(meta.key(pod))

    def snapshot(self) -> Snapshot:
        """Return a view of the cluster. It is not a copy, so it is valid only until the next await."""
        return Snapshot(
            self.cache.nodes(),
            self._namespace_labels,
            self._default_selector,
            self._storage,
            devices=self.devices.inventory if self.devices else None,
            now=SYSTEM_CLOCK.wall(),
        )

    def _default_selector(self, pod: k8s.Pod) -> selectors.Selector:
        """Return a selector for the pods that share this pod's Services and controller."""
        namespace = meta.namespace(pod)
        labels = meta.labels(pod).items()
        served = (
            get_in(service, "spec", "selector") for service in self._services.store.by_index("namespace", namespace)
        )
        found = [{"matchLabels": selector} for selector in served if selector and selector.items() <= labels]
        owner = meta.controller_of(pod)
        if (
            owner
            and (informer := self._controllers.get(owner["kind"]))
            and (controller := informer.get(f"{namespace}/{owner['name']}"))
        ):
            selector = controller["spec"].get("selector") or {}
            found.append({"matchLabels": selector} if owner["kind"] == "ReplicationController" else selector)
        return selectors.Selector(
            tuple(each for one in found for each in selectors.from_label_selector(one).requirements)
        )

    def profile(self, policy: Policy) -> Profile:
        if self._on_arrays is None:
            if len(self.cache.nodes()) < ARRAYS_FROM_NODES:
                return policy.profile
            # We multiply no matrices, and OpenBLAS would start a thread for each core.
            os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
            from kubette.kube_scheduler.arrays.profile import ArrayProfile
            from kubette.kube_scheduler.arrays.table import Table

            self.cache.observe(table := Table())
            self._on_arrays = lambda plain: ArrayProfile(plain.filters, plain.scorers, table)
        return self._on_arrays(policy.profile)

    def extenders_of(self, pod: k8s.Pod, verb: str) -> list[Extender]:
        return [one for one in self._extenders if one.is_asked(pod, verb)]

    def _refused_by_plugins(self, policy: Policy, pod: k8s.Pod) -> dict[str, Rejection]:
        profile = self.profile(policy)
        snapshot = self.snapshot()
        with self.nominations.seen_by(pod, self.cache.node) as has_guests:
            refused = named_nodes.rejections(profile, pod, snapshot)
        if has_guests:
            # Nominated pods may never arrive. So a pod must also fit without them, because its affinity may depend on
            # them.
            refused = named_nodes.rejections(profile, pod, snapshot) | refused
        return refused

    async def filter(self, policy: Policy, pod: k8s.Pod) -> tuple[list[NodeInfo], dict[str, Rejection]]:
        """Return the nodes that fit, and why the others do not. Raises FitError when none does, and SchedulingError."""
        refused = self._refused_by_plugins(policy, pod)
        snapshot = self.snapshot()
        for extender in self.extenders_of(pod, "filterVerb"):
            refused |= await _answer(extender.filter(pod, remaining(snapshot, refused)), extender.is_ignorable, {})
            snapshot = Snapshot([node for node in snapshot.nodes if self.cache.node(node.name) is node])
        return remaining(snapshot, refused), refused

    async def extenders_scores(self, pod: k8s.Pod, nodes: Sequence[NodeInfo]) -> dict[str, list[int]]:
        """Return each extender's scores. One that fails gives every node zero."""
        return {
            one.name: await _answer(one.prioritize(pod, nodes), True, [0] * len(nodes))
            for one in self.extenders_of(pod, "prioritizeVerb")
        }

    async def choose(self, policy: Policy, pod: k8s.Pod) -> str:
        """Return the name of the best node. Raises FitError and SchedulingError."""
        promised = self.cache.node(self.nominations.node_of(meta.key(pod)))
        if promised is None and policy.percentage_to_score >= 100 and not self._extenders:
            with self._metrics.at("Filter", policy.name):
                refused = self._refused_by_plugins(policy, pod)
            snapshot = self.snapshot()
            if len(snapshot.nodes) - len(refused) <= 1:
                return remaining(snapshot, refused)[0].name  # There is nothing to score.
            with self._metrics.at("Score", policy.name):
                return self.profile(policy).winner(pod, snapshot, refused, self._rng.random()).name
        with self._metrics.at("Filter", policy.name):
            fitting, _ = await self.filter(policy, pod)
        if promised is not None and promised in fitting:
            return promised.name
        if len(fitting) == 1:
            return fitting[0].name
        snapshot = self.snapshot()
        if len(fitting) > (enough := max(_SCORED_NODES_MIN, len(snapshot.nodes) * policy.percentage_to_score // 100)):
            fitting = self._rng.sample(fitting, enough)
        with self._metrics.at("Score", policy.name):
            totals = self.profile(policy).totals(pod, snapshot, fitting)
        for scores in (await self.extenders_scores(pod, fitting)).values():
            totals = [total + score for total, score in zip(totals, scores, strict=True)]
        return drawn(fitting, totals, self._rng.random()).name

    async def make_room(self, policy: Policy, pod: k8s.Pod, failure: FitError) -> preemption.Candidate | None:
        """Return the cheapest preemption. If there is none, add the reason to `failure`. Raises SchedulingError."""
        profile = self.profile(policy)
        snapshot = self.snapshot()
        if not snapshot.nodes or "DefaultPreemption" not in policy.enabled["postFilter"]:
            return None
        self._metrics.preemption_attempts.inc()
        promised = self.nominations.node_of(meta.key(pod))
        args = policy.arguments.get("DefaultPreemption")
        with self.nominations.seen_by(pod, self.cache.node):
            verdict = preemption.preempt(
                profile, pod, snapshot, failure, self._budgets.list(), promised, args, version.minor()
            )
        failure.post_filter = verdict.message
        failure.ends_nomination = verdict.is_hopeless
        candidates = verdict.candidates
        for extender in self.extenders_of(pod, "preemptVerb"):
            if candidates:
                candidates = await _answer(
                    extender.preempt(pod, candidates, snapshot.nodes), extender.is_ignorable, candidates
                )
        best = min(candidates, key=preemption.cost, default=None)
        if best is not None and changes.PREEMPTION_NAMES_ITS_NODE.is_in(version.minor()):
            placement = f"found a potential placement for pod on node {best.node}"
            failure.post_filter = f"preemption: {placement}, preempting {len(best.victims)} victims"
        return best

    def judge_resize(self, policy: Policy, pod: k8s.Pod) -> resizes.Shortage | None:
        """Return why a deferred resize does not fit on the pod's node, or None if it does."""
        budgets = preemption.Budgets(self._budgets.list(), version.minor())
        with self.nominations.seen_by(pod, self.cache.node):
            return resizes.judge(policy, pod, self.snapshot(), budgets)


async def _answer(asking: Awaitable[T], is_ignorable: bool, otherwise: T) -> T:
    try:
        return await asking
    except SchedulingError as error:
        if not is_ignorable:
            raise
        log.info("Skipped an extender that failed", err=error)
        return otherwise


def _mirror(informer: Informer[Kind], part: Callable[[Kind], T]) -> dict[str, T]:
    """Return a dict that always holds a part of each of the informer's objects, by key."""
    found: dict[str, T] = {}

    def changed(obj: Kind) -> None:
        key = meta.key(obj)
        if (now := informer.get(key)) is None:
            found.pop(key, None)
        else:
            found[key] = part(now)

    informer.on_change(changed)
    return found
