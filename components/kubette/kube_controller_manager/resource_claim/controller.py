"""The resourceclaim controller: one queue for pods that need claims, and one for claims that may be unused."""

from collections import Counter
from collections.abc import Iterable

from kubette.api import changes, device_claims
from kubette.apimachinery import k8s, meta, status
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.rest import FAILURES, PatchType
from kubette.client.store import by_controller_uid
from kubette.component_base import version
from kubette.component_base.monitoring.metrics import Table
from kubette.kube_controller_manager.absence import get_if_present
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.resource_claim import plan
from kubette.stdx import derived
from kubette.stdx.tasks import together

_CLAIMS = resources.RESOURCECLAIMS
_SHARED_CREATES = "dynamic_resource_allocation_resourceclaim_creates_total"


def by_resource_claim(pod: k8s.Pod) -> Iterable[str]:
    return [f"{meta.namespace(pod)}/{name}" for name in device_claims.known_names(pod)]


def _by_template(pod: k8s.Pod) -> Iterable[str]:
    names = [entry.get("resourceClaimTemplateName") for entry in device_claims.entries(pod)]
    return [f"{meta.namespace(pod)}/{name}" for name in names if name]


def _by_consumer(claim: k8s.ResourceClaim) -> Iterable[str]:
    return [consumer["uid"] for consumer in device_claims.reservations(claim)]


class ResourceClaimController:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("resource-claim-controller")
        self._recorder = context.recorder("resource_claim", self._client)
        self._pods = context.informer(resources.PODS, {"resource claim": by_resource_claim, "template": _by_template})
        self._claims = context.informer(_CLAIMS, {"controller": by_controller_uid, "consumer": _by_consumer})
        self._templates = context.informer(resources.RESOURCECLAIMTEMPLATES)
        caches = (self._pods, self._claims, self._templates)
        self._pod_queue = context.controller("resource_claim", self._reconcile_pod, caches)
        self._claim_queue = context.controller("resource_claim_release", self._reconcile_claim, caches)
        # Claims that were created and that the cache does not show yet, by key.
        self._unseen = derived.Dict[str, k8s.ResourceClaim]()
        self._pods.on_change(self._pod_changed)
        self._claims.on_change(self._claim_changed)
        self._templates.on_change(self._template_changed)
        is_shared = changes.SHARES_CLAIM_METRICS.is_in(version.minor())
        self._owner_labels = {"owner_api_group": "", "owner_api_kind": "Pod"} if is_shared else {}
        self._creates = context.registry.counter(
            _SHARED_CREATES if is_shared else "resourceclaim_controller_creates_total",
            "[ALPHA] Number of requests to create a ResourceClaim, by admin access and outcome.",
            ("admin_access", *self._owner_labels, "status"),
        )
        subsystem = "dynamic_resource_allocation" if is_shared else "resourceclaim_controller"
        context.registry.add(
            Table(
                f"{subsystem}_resource_claims",
                "[ALPHA] Number of ResourceClaims, by admin access, allocation and source.",
                ("admin_access", "allocated", "source"),
                "gauge",
                lambda: Counter(map(plan.metric_labels, self._claims.list())),
            )
        )

    def _pod_changed(self, pod: k8s.Pod) -> None:
        if device_claims.entries(pod):
            self._pod_queue.enqueue(pod)
        for index in ("consumer", "controller"):
            for claim in self._claims.store.by_index(index, meta.uid(pod)):
                self._claim_queue.enqueue(claim)

    def _claim_changed(self, claim: k8s.ResourceClaim) -> None:
        self._unseen.pop(meta.key(claim), None)
        self._claim_queue.enqueue(claim)
        for pod in self._pods.store.by_index("resource claim", meta.key(claim)):
            self._pod_queue.enqueue(pod)

    def _template_changed(self, template: k8s.ResourceClaimTemplate) -> None:
        for pod in self._pods.store.by_index("template", meta.key(template)):
            self._pod_queue.enqueue(pod)

    async def run(self) -> None:
        await together([self._pod_queue.run(), self._claim_queue.run()])

    async def _reconcile_pod(self, key: str) -> Result:
        pod = self._pods.get(key)
        if pod is None or meta.is_being_deleted(pod) or plan.is_done(pod):
            return DONE
        statuses = []
        for entry in device_claims.entries(pod):
            try:
                if self._lacks_claim(pod, entry):
                    statuses.append({"name": entry["name"], "resourceClaimName": await self._provide(pod, entry)})
            except (device_claims.ClaimError, status.ApiError) as error:
                subject = {**pod, "apiVersion": "v1", "kind": "Pod"}
                message = f"PodResourceClaim {entry['name']}: {error}"
                self._recorder.event(subject, events.WARNING, "FailedResourceClaimCreation", message)
                if isinstance(error, status.ApiError):
                    raise
                return DONE  # The template's arrival queues the pod again.
        if statuses:
            patch = {"metadata": {"uid": meta.uid(pod)}, "status": {"resourceClaimStatuses": statuses}}
            await self._client.patch(
                resources.PODS, meta.namespace(pod), meta.name(pod), patch, PatchType.STRATEGIC, "status"
            )
        elif pod["spec"].get("nodeName"):
            await self._reserve(pod)
        return DONE

    def _lacks_claim(self, pod: k8s.Pod, entry: k8s.PodResourceClaim) -> bool:
        if not entry.get("resourceClaimTemplateName"):
            return False
        try:
            name = device_claims.name_of(pod, entry)
        except device_claims.NotCreated:
            return True
        if name is None:
            return False
        key = f"{meta.namespace(pod)}/{name}"
        claim = self._claims.get(key) or self._unseen.get(key)
        return claim is None or not meta.is_controlled_by(claim, pod)

    async def _provide(self, pod: k8s.Pod, entry: k8s.PodResourceClaim) -> str:
        """Return the name of the entry's claim. An earlier attempt may have created it without telling the pod."""
        for claim in [*self._claims.store.by_index("controller", meta.uid(pod)), *self._unseen.values()]:
            is_for_entry = meta.annotations(claim).get(device_claims.POD_CLAIM_NAME) == entry["name"]
            if is_for_entry and meta.is_controlled_by(claim, pod):
                return meta.name(claim)
        name = entry["resourceClaimTemplateName"]
        template = self._templates.get(f"{meta.namespace(pod)}/{name}")
        if template is None:
            missing = status.not_found("resourceclaimtemplate.resource.k8s.io", name)
            raise device_claims.ClaimError(f'resource claim template "{name}": {missing}')
        body = plan.claim_for(pod, entry, template, version.minor())
        try:
            claim = await self._client.create(_CLAIMS, meta.namespace(pod), body)
        except FAILURES:
            self._creates.inc(plan.admin_access_label(body), *self._owner_labels.values(), "failure")
            raise
        self._creates.inc(plan.admin_access_label(body), *self._owner_labels.values(), "success")
        if self._claims.get(meta.key(claim)) is None:
            self._unseen[meta.key(claim)] = claim
        return meta.name(claim)

    async def _reserve(self, pod: k8s.Pod) -> None:
        """Reserve the pod's claims. The scheduler does this too, but never sees a pod created with a node name."""
        for key in by_resource_claim(pod):
            claim = self._claims.get(key)
            if claim is None or device_claims.allocation(claim) is None or device_claims.is_reserved_for(claim, pod):
                continue
            if len(device_claims.reservations(claim)) < device_claims.RESERVATIONS_MAX:
                await self._client.update(_CLAIMS, device_claims.reserved_for(claim, pod), "status")

    async def _reconcile_claim(self, key: str) -> Result:
        claim = self._claims.get(key)
        if claim is None:
            return DONE
        consumers = device_claims.reservations(claim)
        remaining = [one for one in consumers if await self._is_active(meta.namespace(claim), one)]
        # The finalizer shows that the scheduler has allocated the claim. What others allocated is theirs to free.
        is_ours = device_claims.FINALIZER in meta.finalizers(claim)
        if is_ours and not remaining and (consumers or meta.is_being_deleted(claim)):
            claim = await self._client.update(_CLAIMS, device_claims.deallocated(claim), "status")
            await self._client.update(_CLAIMS, device_claims.with_finalizer(claim, False))
        elif remaining != consumers:
            await self._client.update(_CLAIMS, device_claims.with_status(claim, reservedFor=remaining), "status")
        elif not remaining and not meta.is_being_deleted(claim) and self._has_outlived_pod(claim):
            await self._client.delete(_CLAIMS, meta.namespace(claim), meta.name(claim), uid=meta.uid(claim))
        return DONE

    async def _is_active(self, namespace: str, consumer: k8s.ResourceClaimConsumerReference) -> bool:
        if consumer.get("apiGroup") or consumer["resource"] != "pods":
            return True
        pod = self._pods.get(f"{namespace}/{consumer['name']}")
        if pod is None or meta.uid(pod) != consumer["uid"]:
            # The cache may be behind, and a device must not be taken from a pod that exists.
            pod = await get_if_present(self._client, resources.PODS, namespace, consumer["name"])
        return pod is not None and meta.uid(pod) == consumer["uid"] and not plan.is_done(pod)

    def _has_outlived_pod(self, claim: k8s.ResourceClaim) -> bool:
        """Return whether the claim's pod has ended. The garbage collector deletes only the claims of deleted pods."""
        owner = meta.controller_of(claim)
        if owner is None or (owner["apiVersion"], owner["kind"]) != ("v1", "Pod"):
            return False
        pod = self._pods.get(f"{meta.namespace(claim)}/{owner['name']}")
        return pod is not None and meta.uid(pod) == owner["uid"] and plan.is_done(pod)
