"""Requests about an object that may be gone. A cache lags behind the API server, so controllers must expect that."""

import contextlib
from collections.abc import Iterator

from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Kind
from kubette.client.resources import Resource
from kubette.client.rest import Client


@contextlib.contextmanager
def ignoring_not_found() -> Iterator[None]:
    try:
        yield
    except status.ApiError as error:
        if not status.is_not_found(error):
            raise


async def get_if_present(client: Client, resource: Resource[Kind], namespace: str, name: str) -> Kind | None:
    with ignoring_not_found():
        return await client.get(resource, namespace, name)
    return None


async def delete_if_present(client: Client, resource: Resource, obj: k8s.KubeObject) -> None:
    """Delete the object by its uid, so that a newer one of the same name stays."""
    with ignoring_not_found():
        await client.delete(resource, meta.namespace(obj), meta.name(obj), uid=meta.uid(obj))
