"""Writes the status of a hollow pod, and completes its deletion."""

from collections.abc import Sequence

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError, is_not_found
from kubette.client import resources
from kubette.client.rest import Client, PatchType
from kubette.kubelet.agent import meaningful_change
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.status import status_patch


async def write(client: Client, pod: k8s.Pod, status: k8s.PodStatus, gates: Sequence[k8s.PodCondition] = ()) -> str:
    """Bring a pod to this status, with the conditions of `gates`.

    Return the resourceVersion of the write if its watch event needs no response, and otherwise an empty string.
    """
    try:
        written = await _patch(client, pod, status, gates)
        # A period of 0 without finalizers is what a deletion leaves when it is interrupted between its two writes.
        needs_deletion = pod["metadata"].get("deletionGracePeriodSeconds") or not meta.finalizers(pod)
        if pod_spec.is_deleted(pod) and pod_spec.is_finished(status) and needs_deletion:
            await client.delete(
                resources.PODS, meta.namespace(pod), meta.name(pod), grace_period_s=0, uid=meta.uid(pod)
            )
    except ApiError as error:
        if not is_not_found(error):
            raise
        return ""
    return written


async def _patch(client: Client, pod: k8s.Pod, status: k8s.PodStatus, gates: Sequence[k8s.PodCondition]) -> str:
    patch = status_patch.status_patch(pod["status"], status) or {}
    if gates:
        changed = patch.get("conditions")
        patch["conditions"] = [*(changed if isinstance(changed, list) else ()), *gates]
    if not patch:
        return ""
    body = {"metadata": {"uid": meta.uid(pod)}, "status": patch}
    stored = await client.patch(
        resources.PODS, meta.namespace(pod), meta.name(pod), body, PatchType.STRATEGIC, "status"
    )
    return "" if meaningful_change(pod, stored) else meta.resource_version(stored)
