"""Carrying out `revisions.py`: finding or making the revision of a template, and deleting old ones."""

from collections.abc import Mapping, Sequence

from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.client.rest import Client
from kubette.kube_controller_manager import objects, revisions
from kubette.kube_controller_manager.absence import delete_if_present
from kubette.stdx.mappings import get_in


async def current_revision(
    client: Client,
    resource: Resource,
    owner: k8s.DaemonSet | k8s.StatefulSet,
    data: Mapping[str, object],
    known: Sequence[k8s.ControllerRevision],
) -> k8s.ControllerRevision:
    """Return the revision of `data`: an equal one, which is renumbered if it is not the newest, or a new one."""
    number = revisions.next_number(known)
    equal = revisions.find_equal(known, data)
    if equal:
        newest = equal[-1]
        if newest is revisions.oldest_first(known)[-1]:
            return newest
        return await client.update(resources.CONTROLLERREVISIONS, {**newest, "revision": number})
    labels = meta.labels(owner["spec"]["template"])
    collision_count = get_in(owner, "status", "collisionCount")
    if resource is resources.STATEFULSETS:
        # A StatefulSet's first status sets the count to 0. That must not change the name of a revision that the cache
        # does not show yet.
        collision_count = collision_count or 0
    made = revisions.new_revision(owner, resource.api_version, resource.kind, data, number, labels, collision_count)
    try:
        return await client.create(resources.CONTROLLERREVISIONS, meta.namespace(owner), made)
    except status.ApiError as error:
        if not status.is_already_exists(error):
            raise
        existing = await client.get(resources.CONTROLLERREVISIONS, meta.namespace(owner), meta.name(made))
        if revisions.find_equal([existing], data):
            return existing
        collided = {**(owner.get("status") or {}), "collisionCount": int(collision_count or 0) + 1}
        await client.update(resource, objects.with_status(owner, collided), "status")
        raise


async def forget(client: Client, doomed: Sequence[k8s.ControllerRevision]) -> None:
    for revision in doomed:
        await delete_if_present(client, resources.CONTROLLERREVISIONS, revision)
