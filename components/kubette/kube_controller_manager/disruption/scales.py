"""How many replicas the controllers of some pods ask for (getExpectedScale and its finders)."""

from collections.abc import Sequence
from typing import Any

from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.informer import Informer
from kubette.client.rest import FAILURES, Client
from kubette.kube_controller_manager import owners
from kubette.kube_controller_manager.context import Context
from kubette.stdx.mappings import get_in

_Workload = k8s.Deployment | k8s.ReplicaSet | k8s.StatefulSet | k8s.ReplicationController


class ScaleError(Exception):
    """The scale of a pod's controller cannot be found. The message is upstream's."""


class Scales:
    def __init__(self, context: Context, client: Client) -> None:
        self._client = client
        self._kinds = context.served_kinds()
        self._deployments = context.informer(resources.DEPLOYMENTS)
        self._direct: list[Informer[Any]] = [
            context.informer(resources.REPLICASETS),
            context.informer(resources.STATEFULSETS),
            context.informer(resources.REPLICATIONCONTROLLERS),
        ]
        self.caches: list[Informer[Any]] = [self._deployments, *self._direct]

    async def total(self, managed: Sequence[k8s.Pod]) -> int:
        """Add up the replicas of the pods' controllers, each counted once. Raises ScaleError."""
        replicas: dict[str, int] = {}
        for pod in managed:
            ref = meta.controller_of(pod)
            if ref is None or ref["uid"] in replicas:
                continue
            owner = self._cached_owner(pod) or await self._scale_of(meta.namespace(pod), ref)
            if owner is None:
                raise ScaleError(f'found no controllers for pod "{meta.name(pod)}"')
            replicas[meta.uid(owner)] = get_in(owner, "spec", "replicas", default=0)
        return sum(replicas.values())

    def _cached_owner(self, pod: k8s.Pod) -> _Workload | None:
        """Return the pod's controller from a cache. A Deployment stands in for its ReplicaSets."""
        for cache in self._direct:
            owner: _Workload | None = owners.controller_of(cache, pod)
            if owner is None:
                continue
            if (meta.controller_of(owner) or {}).get("kind") == "Deployment":
                return owners.controller_of(self._deployments, owner)
            return owner
        return None

    async def _scale_of(self, namespace: str, ref: k8s.OwnerReference) -> k8s.Scale | None:
        """Ask the API server for the Scale of a controller of any other kind."""
        group = ref["apiVersion"].rpartition("/")[0]
        await self._kinds.wait_known()
        resource = self._kinds.current.by_kind(ref["apiVersion"], ref["kind"])
        if resource is None:
            raise ScaleError(f'no matches for kind "{ref["kind"]}" in version "{ref["apiVersion"]}"')
        try:
            scale = await self._client.get(resource.carrying(k8s.Scale), namespace, ref["name"], "scale")
        except FAILURES as error:
            if not status.is_not_found(error):
                raise ScaleError(str(error)) from error
            served = await self._client.request("GET", f"/apis/{resource.api_version}" if group else "/api/v1", {})
            if not any(one["name"] == f"{resource.resource}/scale" for one in served["resources"]):
                name = f"{resource.resource}.{group}".rstrip(".")
                raise ScaleError(f"{name} does not implement the scale subresource") from error
            return None
        return scale if meta.uid(scale) == ref["uid"] else None
