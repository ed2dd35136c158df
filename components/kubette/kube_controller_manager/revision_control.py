"""Carrying out `revisions.py`: finding or making the revision of a template, and deleting old ones."""

from collections.abc import Sequence

from kubette.apimachinery import meta, status
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.resources import Resource
from kubette.client.rest import Client
from kubette.kube_controller_manager import objects, revisions


async def current_revision(
    client: Client, resource: Resource, owner: Object, data: Object, known: Sequence[Object]
) -> Object:
    """Return the revision of `data`: an equal one, which is renumbered if it is not the newest, or a new one."""
    number = revisions.next_number(known)
    equal = revisions.find_equal(known, data)
    if equal:
        newest = equal[-1]
        if newest is revisions.oldest_first(known)[-1]:
            return newest
        return await client.update(resources.CONTROLLERREVISIONS, {**newest, "revision": number})
    labels = meta.labels(objects.spec(owner)["template"])
    collision_count = objects.status(owner).get("collisionCount")
    if resource is resources.STATEFULSETS:
        # Its first status says 0. That must not change the name of a revision that the cache does not show yet.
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
        collided = {**objects.status(owner), "collisionCount": int(collision_count or 0) + 1}
        await client.update(resource, objects.with_status(owner, collided), "status")
        raise


async def forget(client: Client, doomed: Sequence[Object]) -> None:
    for revision in doomed:
        try:
            await client.delete(
                resources.CONTROLLERREVISIONS, meta.namespace(revision), meta.name(revision), uid=meta.uid(revision)
            )
        except status.ApiError as error:
            if not status.is_not_found(error):
                raise
