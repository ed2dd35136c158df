"""Carries out the plans for DaemonSets."""

from dataclasses import dataclass

from kubette.apimachinery import k8s, meta, selectors
from kubette.apimachinery.meta import key as key_of
from kubette.apimachinery.objects import Kind
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, Informer
from kubette.client.store import by_namespace
from kubette.kube_controller_manager import (
    expectations,
    objects,
    owners,
    pod_control,
    pods,
    revision_control,
    revisions,
)
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.daemonset import nodes, plan
from kubette.kube_controller_manager.owners import NAMESPACE, OWNER
from kubette.kube_controller_manager.pod_batches import PodBatches
from kubette.stdx import derived
from kubette.stdx.backoff import Backoff

FAILED_POD_BACKOFF = Backoff(base_s=1.0, cap_s=900.0)


@dataclass(frozen=True, slots=True)
class _Failures:
    """How often the pod of one set has failed on one node, and when the next failed pod may be deleted."""

    count: int = 0
    allowed_at: float = 0.0


class DaemonSetController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("daemon-set-controller")
        self._recorder = context.recorder("daemonset-controller", self._client)
        self._clock = context.clock
        self._expectations = expectations.Expectations()
        self._batches = PodBatches(
            pod_control.PodControl(self._client, self._recorder), self._expectations, self._clock
        )
        self._failures: dict[str, _Failures] = {}
        self._sets = context.informer(resources.DAEMONSETS, {NAMESPACE: by_namespace})
        self._pods = context.informer(resources.PODS, {OWNER: owners.by_owner})
        self._nodes = context.informer(resources.NODES)
        self._revisions = context.informer(resources.CONTROLLERREVISIONS, {OWNER: owners.by_owner})
        caches = (self._sets, self._pods, self._nodes, self._revisions)
        self._controller = context.controller(
            "daemonset", self.reconcile, caches, context.options.concurrent_daemonset_syncs
        )
        self._sets.on_change(self._enqueue_soon)
        self._sets.add_handler(Handler(on_delete=lambda daemon_set: self._expectations.forget(key_of(daemon_set))))
        self._pods.add_handler(owners.expecting_handler(self._sets, self._expectations, self._child_changed))
        self._revisions.on_change(self._child_changed)
        self._nodes.add_handler(Handler(self._node_added, self._node_updated, lambda _: self._enqueue_all()))
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        self._failures.clear()

    def _child_changed(self, child: k8s.KubeObject) -> None:
        for daemon_set in owners.concerned(self._sets, child):
            self._enqueue_soon(daemon_set)

    def _enqueue_soon(self, daemon_set: k8s.DaemonSet) -> None:
        self._controller.enqueue_after(key_of(daemon_set), pod_control.settling_s(len(self._nodes.store)))

    def _enqueue_all(self) -> None:
        for daemon_set in self._sets.list():
            self._enqueue_soon(daemon_set)

    def _node_added(self, node: k8s.Node) -> None:
        for daemon_set in self._sets.list():
            if nodes.should_run(daemon_set, node)[0]:
                self._enqueue_soon(daemon_set)

    def _node_updated(self, old: k8s.Node, new: k8s.Node) -> None:
        # Heartbeats change neither labels nor taints, and come all the time.
        if meta.labels(old) == meta.labels(new) and objects.spec(old).get("taints") == objects.spec(new).get("taints"):
            return
        for daemon_set in self._sets.list():
            if nodes.should_run(daemon_set, old) != nodes.should_run(daemon_set, new):
                self._enqueue_soon(daemon_set)

    async def reconcile(self, key: str) -> Result:
        daemon_set = self._sets.get(key)
        if daemon_set is None:
            self._expectations.forget(key)
            return DONE
        daemon_set = {"apiVersion": "apps/v1", "kind": "DaemonSet", **daemon_set}
        selector = selectors.from_label_selector(objects.spec(daemon_set).get("selector"))
        if selector.empty:
            message = "This daemon set is selecting all pods. A non-empty selector is required."
            self._recorder.event(daemon_set, events.WARNING, "SelectingAll", message)
            return DONE
        if meta.is_being_deleted(daemon_set):
            return DONE
        known = await self._claim(daemon_set, selector, self._revisions)
        data = plan.template_data(daemon_set)
        current = await revision_control.current_revision(self._client, resources.DAEMONSETS, daemon_set, data, known)
        revision_hash = revisions.hash_of(current)
        # Check this before reading the pods. Otherwise an event in between would make a stale list look complete.
        is_trusted = self._expectations.satisfied(key, self._clock.monotonic())
        owned = await self._claim(daemon_set, selector, self._pods)
        equal = revisions.find_equal(known, data)
        if len(equal) > 1:
            await self._merge_revisions(equal[:-1], revision_hash, owned)
            return DONE  # The deletion of the duplicates brings the next sync.
        error = None
        if is_trusted:
            error = await self._sync_pods(daemon_set, owned, revision_hash)
            old = [revision for revision in known if meta.name(revision) != meta.name(current)]
            await revision_control.forget(self._client, plan.surplus_history(daemon_set, old, owned))
        await self._write_status(daemon_set, owned, revision_hash, is_trusted)
        if error is not None:
            raise error
        min_ready_s = objects.spec(daemon_set).get("minReadySeconds") or 0
        return Result(pods.next_available_in_s(owned, min_ready_s, self._clock.wall()))

    async def _claim(
        self, daemon_set: k8s.DaemonSet, selector: selectors.Selector, children: Informer[Kind]
    ) -> list[Kind]:
        resource = children.resource
        candidates = owners.candidates(children, daemon_set)
        return await pod_control.claim(self._client, resource, resources.DAEMONSETS, daemon_set, selector, candidates)

    async def _merge_revisions(
        self, duplicates: list[k8s.ControllerRevision], revision_hash: str, owned: list[k8s.Pod]
    ) -> None:
        """Delete duplicate revisions of the current template. Relabel their pods, so that none of them restarts."""
        hashes = {revisions.hash_of(revision) for revision in duplicates}
        patch = {"metadata": {"labels": {revisions.HASH_LABEL: revision_hash}}}
        for pod in owned:
            if meta.labels(pod).get(revisions.HASH_LABEL) in hashes:
                await self._client.patch(resources.PODS, meta.namespace(pod), meta.name(pod), patch)
        await revision_control.forget(self._client, duplicates)

    async def _sync_pods(
        self, daemon_set: k8s.DaemonSet, owned: list[k8s.Pod], revision_hash: str
    ) -> BaseException | None:
        """Create and delete daemon pods. An update only proceeds once every node has the pods that it should have."""
        all_nodes = self._nodes.list()
        now = self._clock.wall()
        decided = plan.plan_manage(daemon_set, all_nodes, owned, revision_hash, now)
        self._hold_back_failing(daemon_set, decided)
        for pod in decided.succeeded:
            message = f"Found succeeded daemon pod {key_of(pod)} on node {nodes.node_of(pod)}, will try to delete it"
            self._recorder.event(daemon_set, events.NORMAL, "SucceededDaemonPod", message)
        if not decided.create and not decided.delete:
            decided = plan.plan_update(daemon_set, all_nodes, owned, revision_hash, now)
        new_pods = [nodes.new_pod(daemon_set, name, revision_hash) for name in decided.create[: plan.BURST_REPLICAS]]
        outcome = await self._batches.write(daemon_set, new_pods, decided.delete[: plan.BURST_REPLICAS])
        return outcome.error

    def _hold_back_failing(self, daemon_set: k8s.DaemonSet, decided: plan.Plan) -> None:
        """Delay the deletion of failed pods, so that they do not restart in a loop. A new generation starts afresh."""
        if not decided.failed:
            return
        now = self._clock.monotonic()
        forgotten_before = now - FAILED_POD_BACKOFF.cap_s
        self._failures = {
            key: failures for key, failures in self._failures.items() if failures.allowed_at > forgotten_before
        }
        generation = objects.status(daemon_set).get("observedGeneration")
        for pod in decided.failed:
            node = nodes.node_of(pod)
            key = f"{meta.uid(daemon_set)}/{generation}/{node}"
            failures = self._failures.get(key, _Failures())
            if now < failures.allowed_at:
                decided.delete.remove(pod)
                self._controller.enqueue_after(key_of(daemon_set), failures.allowed_at - now)
                continue
            self._failures[key] = _Failures(failures.count + 1, now + FAILED_POD_BACKOFF.delay(failures.count))
            message = f"Found failed daemon pod {key_of(pod)} on node {node}, will try to kill it"
            self._recorder.event(daemon_set, events.WARNING, "FailedDaemonPod", message)

    async def _write_status(
        self, daemon_set: k8s.DaemonSet, owned: list[k8s.Pod], revision_hash: str, has_acted: bool
    ) -> None:
        found = plan.new_status(daemon_set, self._nodes.list(), owned, revision_hash, self._clock.wall())
        if not has_acted:
            found["observedGeneration"] = objects.status(daemon_set).get("observedGeneration", 0)
        if not plan.same_status(daemon_set, found):
            shown = objects.without_zeros(
                found, "updatedNumberScheduled", "numberAvailable", "numberUnavailable", "observedGeneration"
            )
            await self._client.update(resources.DAEMONSETS, objects.with_status(daemon_set, shown), "status")
