"""Reads a volume's claim and its PersistentVolume (desired_state_of_world_populator's getPVCExtractPV)."""

from collections.abc import Mapping

from kubette.api.volumes import not_made_for
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.status import ApiError, is_not_found
from kubette.client import resources
from kubette.client.rest import FAILURES, Client, PatchType
from kubette.kubelet.volumes.payloads import UnprocessedError, VolumeError
from kubette.kubelet.volumes.persistent import Claimed
from kubette.stdx.mappings import get_in


class ClaimReader:
    """Reads claims and their volumes. It does so at every sync of a pod, because a bound claim may be lost."""

    def __init__(self, client: Client | None) -> None:
        self._client = client

    async def read(self, pod: k8s.Pod, name: str, *, is_ephemeral: bool, is_new: bool) -> Claimed:
        """Fetch a claim and its volume. `is_new` means that the pod has not used it yet. Raises UnprocessedError."""
        if self._client is None:
            raise UnprocessedError("persistent volume claims need an API server")
        key = f"{meta.namespace(pod)}/{name}"
        try:
            claim = await self._client.get(resources.PERSISTENTVOLUMECLAIMS, meta.namespace(pod), name)
            if is_ephemeral and (foreign := not_made_for(pod, claim)):
                raise UnprocessedError(foreign)
            if is_new and meta.is_being_deleted(claim):
                raise UnprocessedError(f"error processing PVC {key}: PVC is being deleted")
            volume = claim["spec"].get("volumeName")
            if not volume or get_in(claim, "status", "phase") != "Bound":
                raise UnprocessedError(f"error processing PVC {key}: PVC is not bound")
            found = await self._client.get(resources.PERSISTENTVOLUMES, "", volume)
        except ApiError as error:
            prefix = f"error processing PVC {key}: failed to fetch PVC from API server"
            raise UnprocessedError(
                f"{prefix}: {error}" if not is_not_found(error) else f"{prefix}: {error.message}"
            ) from error
        if get_in(found["spec"], "claimRef", "uid") != meta.uid(claim):
            raise UnprocessedError(
                f"error processing PVC {key}: failed to fetch PV {volume} from API server: pv's claimRef does not "
                "point to this claim"
            )
        return Claimed(claim, found)

    async def patch_status(
        self, claim: k8s.PersistentVolumeClaim, status: Mapping[str, object]
    ) -> k8s.PersistentVolumeClaim:
        """Merge `status` into the claim unless it has changed meanwhile, and return the result. Raises VolumeError."""
        assert self._client is not None, "the claim was read from an API server"
        patch = {"metadata": {"resourceVersion": meta.resource_version(claim)}, "status": status}
        name = meta.name(claim)
        try:
            return await self._client.patch(
                resources.PERSISTENTVOLUMECLAIMS, meta.namespace(claim), name, patch, PatchType.MERGE, "status"
            )
        except FAILURES as error:
            raise VolumeError(f'failed to patch PVC "{name}": {error}') from error
