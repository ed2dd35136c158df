"""Creating, deleting, adopting pods in the name of a controller, with upstream's events (RealPodControl)."""

import asyncio
from collections.abc import Awaitable, Iterable
from typing import TypeVar

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Kind
from kubette.apimachinery.selectors import Selector
from kubette.apimachinery.status import is_namespace_terminating
from kubette.client import events, resources
from kubette.client.controller import NotYetError
from kubette.client.resources import Resource
from kubette.client.rest import FAILURES, Client, PatchType
from kubette.kube_controller_manager import ownership
from kubette.kube_controller_manager.absence import ignoring_not_found

# This limit is per controller. Each request holds a connection, so a burst of 500 would only slow down the API server
# and the other controllers.
WRITES_MAX = 32
T = TypeVar("T")


def settling_s(pods: int) -> float:
    """Return how long an owner collects pod events before a sync. A sync reads all pods, so more pods wait longer."""
    return pods // 100 * 0.03


class PodControl:
    """Creates and deletes the pods of controllers. An `owner` must have its `apiVersion` and `kind`."""

    def __init__(self, client: Client, recorder: events.Recorder) -> None:
        self._client = client
        self._recorder = recorder
        self._writing = asyncio.Semaphore(WRITES_MAX)

    async def create(self, owner: k8s.KubeObject, namespace: str, pod: k8s.Pod) -> k8s.Pod:
        """Create the pod. A failure is recorded as an event and then raised."""
        try:
            async with self._writing:
                created = await self._client.create(resources.PODS, namespace, pod)
        except FAILURES as error:
            # This failure is expected in a terminating namespace.
            if not is_namespace_terminating(error):
                self._recorder.event(owner, events.WARNING, "FailedCreate", f"Error creating: {error}")
            raise
        self._recorder.event(owner, events.NORMAL, "SuccessfulCreate", f"Created pod: {meta.name(created)}")
        return created

    async def delete(self, owner: k8s.KubeObject, pod: k8s.Pod) -> bool:
        """Delete the pod. Return False if it was already gone."""
        try:
            async with self._writing:
                await self._client.delete(resources.PODS, meta.namespace(pod), meta.name(pod), uid=meta.uid(pod))
        except FAILURES as error:
            if status.is_not_found(error):
                return False
            self._recorder.event(owner, events.WARNING, "FailedDelete", f"Error deleting: {error}")
            raise
        self._recorder.event(owner, events.NORMAL, "SuccessfulDelete", f"Deleted pod: {meta.name(pod)}")
        return True


async def claim(
    client: Client,
    resource: Resource[Kind],
    owner_resource: Resource,
    owner: k8s.KubeObject,
    selector: Selector,
    candidates: Iterable[Kind],
    finalizers: tuple[str, ...] = (),
) -> list[Kind]:
    """Adopt the matching orphans, release the children that no longer match, and return the owner's children.

    Before the first adoption the owner is read from the server, because a cached owner may have been deleted (and
    recreated) meanwhile. Then NotYetError is raised, because a sync without the orphans would replace them.
    `finalizers` are added on adoption and removed on release.
    """
    claims = ownership.claim(owner, selector, candidates)
    owned = list(claims.owned)
    for child in claims.release:
        try:
            patch = ownership.release_patch(owner, child, finalizers)
            await client.patch(resource, meta.namespace(child), meta.name(child), patch, PatchType.STRATEGIC)
        except status.ApiError as error:
            if error.code not in (404, 422):  # gone, or another object of that name
                raise
    if claims.adopt:
        fresh = await client.get(owner_resource, meta.namespace(owner), meta.name(owner))
        if meta.uid(fresh) != meta.uid(owner) or meta.is_being_deleted(fresh):
            raise NotYetError(f"cannot adopt for {owner_resource.kind} {meta.key(owner)}: it has just been deleted")
        for child in claims.adopt:
            patch = ownership.adoption_patch(owner, owner_resource.api_version, owner_resource.kind, child, finalizers)
            with ignoring_not_found():
                owned.append(
                    await client.patch(resource, meta.namespace(child), meta.name(child), patch, PatchType.STRATEGIC)
                )
    return owned


async def gather(work: Iterable[Awaitable[T]]) -> list[BaseException | T]:
    """Run everything at once, and return the results and exceptions in order."""
    return await asyncio.gather(*work, return_exceptions=True)
