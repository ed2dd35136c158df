"""Keeps a finalizer on a claim while a pod uses it, and on a volume while it is bound (KEP-498, KEP-499).

As upstream, the claims' controller also maintains their condition `Unused`.
"""

from kubette.api import volumes
from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Kind
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.persistent_volumes.controller import by_claim
from kubette.kube_controller_manager.pods import is_terminal

CLAIM_FINALIZER = "kubernetes.io/pvc-protection"
VOLUME_FINALIZER = "kubernetes.io/pv-protection"


def with_finalizer(obj: Kind, finalizer: str, wanted: bool) -> Kind:
    """Pure: return the object with the finalizer added or removed."""
    left = [one for one in meta.finalizers(obj) if one != finalizer]
    return objects.with_metadata(obj, {"finalizers": [*left, finalizer] if wanted else left})


def keeps(pod: k8s.Pod, claim: k8s.PersistentVolumeClaim) -> bool:
    """Pure: whether a pod keeps a claim from being deleted.

    A pod that has shut down lets go of its ephemeral claims. Otherwise its deletion in the foreground would wait for a
    claim that waits for the pod.
    """
    name = meta.name(claim)
    if not objects.spec(pod).get("nodeName") or name not in volumes.claims_of(pod):
        return False
    if name not in volumes.ephemeral_claims(pod):
        return True
    return meta.is_controlled_by(claim, pod) and not _has_shut_down(pod)


def _has_shut_down(pod: k8s.Pod) -> bool:
    return meta.is_being_deleted(pod) and pod["metadata"].get("deletionGracePeriodSeconds") == 0


def _needs(pod: k8s.Pod, claim: k8s.PersistentVolumeClaim) -> bool:
    """Return whether a pod that names the claim may still use it. Here a pod counts before it is scheduled."""
    if meta.name(claim) in volumes.ephemeral_claims(pod) and not meta.is_controlled_by(claim, pod):
        return False
    return not is_terminal(pod)


def _unused_condition(is_needed: bool, now: float) -> k8s.PersistentVolumeClaimCondition:
    condition: k8s.PersistentVolumeClaimCondition = {
        "type": "Unused",
        "lastTransitionTime": timestamps.format_time(now),
    }
    if is_needed:
        message = "A pod is currently referencing this PVC"
        return condition | {"status": "False", "reason": "PodUsingPVC", "message": message}
    message = "No pods are currently referencing this PVC"
    return condition | {"status": "True", "reason": "NoPodsUsingPVC", "message": message}


class ClaimProtection(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("pvc-protection-controller")
        self._claims = context.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._pods = context.informer(resources.PODS, {"claim": by_claim})
        self._controller = context.controller("pvcprotection", self.reconcile, (self._claims, self._pods))
        enqueue = self._controller.enqueue
        self._claims.add_handler(Handler(enqueue, lambda _, new: enqueue(new)))
        self._pods.add_handler(Handler(on_update=self._pod_updated, on_delete=self._enqueue_claims))
        self._clock = context.clock
        self._reports_use = context.features["PersistentVolumeClaimUnusedSinceTime"]
        if self._reports_use:
            self._pods.on_change(self._enqueue_claims)

    def _pod_updated(self, old: k8s.Pod, new: k8s.Pod) -> None:
        if _has_shut_down(new) or meta.uid(old) != meta.uid(new):
            self._enqueue_claims(old)

    def _enqueue_claims(self, pod: k8s.Pod) -> None:
        for key in by_claim(pod):
            self._controller.enqueue_key(key)

    async def reconcile(self, key: str) -> Result:
        claim = self._claims.get(key)
        if claim is None:
            return DONE
        protected = CLAIM_FINALIZER in meta.finalizers(claim)
        if meta.is_being_deleted(claim):
            if protected and not await self._is_used(claim):
                await self._client.update(
                    resources.PERSISTENTVOLUMECLAIMS, with_finalizer(claim, CLAIM_FINALIZER, False)
                )
        elif not protected:
            await self._client.update(resources.PERSISTENTVOLUMECLAIMS, with_finalizer(claim, CLAIM_FINALIZER, True))
        # The binder writes the status until the claim is bound.
        elif self._reports_use and objects.status(claim).get("phase") == "Bound":
            await self._report_use(claim)
        return DONE

    async def _report_use(self, claim: k8s.PersistentVolumeClaim) -> None:
        is_needed = any(_needs(pod, claim) for pod in self._pods.store.by_index("claim", meta.key(claim)))
        before = claim["status"].get("conditions") or []
        conditions = objects.set_condition(before, _unused_condition(is_needed, self._clock.wall()))
        if conditions != before:
            changed = objects.with_status(claim, {**claim["status"], "conditions": conditions})
            await self._client.update(resources.PERSISTENTVOLUMECLAIMS, changed, "status")

    async def _is_used(self, claim: k8s.PersistentVolumeClaim) -> bool:
        """Return whether a scheduled pod uses the claim. The cache may be stale, so the API server confirms a no.

        Other pods do not count, because no kubelet starts a pod whose claim is being deleted.
        """
        key = meta.key(claim)
        if any(keeps(pod, claim) for pod in self._pods.store.by_index("claim", key)):
            return True
        pods, _ = await self._client.list_all(resources.PODS, meta.namespace(claim))
        return any(keeps(pod, claim) for pod in pods)


class VolumeProtection(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("pv-protection-controller")
        self._volumes = context.informer(resources.PERSISTENTVOLUMES)
        self._controller = context.controller("pvprotection", self.reconcile, (self._volumes,))
        enqueue = self._controller.enqueue
        self._volumes.add_handler(Handler(enqueue, lambda _, new: enqueue(new)))

    async def reconcile(self, name: str) -> Result:
        volume = self._volumes.get(name)
        if volume is None:
            return DONE
        protected = VOLUME_FINALIZER in meta.finalizers(volume)
        if meta.is_being_deleted(volume):
            if protected and objects.status(volume).get("phase") != "Bound":
                await self._client.update(resources.PERSISTENTVOLUMES, with_finalizer(volume, VOLUME_FINALIZER, False))
        elif not protected:
            await self._client.update(resources.PERSISTENTVOLUMES, with_finalizer(volume, VOLUME_FINALIZER, True))
        return DONE
