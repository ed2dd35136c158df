"""The API as it was at one revision of etcd, for as long as etcd keeps that.

    async with rest.Client(kubeconfig.from_file(path)) as api:
        past = await Past.at(api, 1234)
        pods = await past.list(resources.PODS, "default")

The API server can serve only lists at an earlier revision (`resourceVersionMatch=Exact`). So a single object is read as
a list that is filtered by name.
"""

from collections.abc import Mapping

from kubette.apimachinery import status
from kubette.apimachinery.objects import Object
from kubette.client import resources, rest
from kubette.client.resources import Resource
from kubette.cluster.errors import CommandError
from kubette.stdx.mappings import get_in


async def newest_revision(api: rest.Client) -> int:
    return int((await api.list(resources.LEASES, limit=1))["metadata"]["resourceVersion"])


async def oldest_revision(api: rest.Client, gone: int = 0) -> int:
    """Return the first revision after `gone` that is not compacted."""
    kept = await newest_revision(api)
    while kept - gone > 1:
        middle = (gone + kept) // 2
        gone, kept = (gone, middle) if await _is_kept(api, middle) else (middle, kept)
    return kept


async def _is_kept(api: rest.Client, revision: int) -> bool:
    """Check that etcd has the revision. Leases always change, so the server's cache cannot respond in etcd's place."""
    try:
        await api.request("GET", resources.LEASES.path(), {"limit": "1", **_exactly(revision)})
    except status.ApiError as error:
        if error.code != 410:
            raise
        return False
    return True


def _exactly(revision: int) -> dict[str, str]:
    return {"resourceVersion": str(revision), "resourceVersionMatch": "Exact"}


class Past:
    """Reads the API at one revision. The methods raise the same errors as `rest.Client`."""

    def __init__(self, api: rest.Client, revision: int) -> None:
        self.api = api
        self.revision = revision

    @classmethod
    async def at(cls, api: rest.Client, revision: int) -> "Past":
        """Return the API as it was at a revision. Raises CommandError."""
        newest = await newest_revision(api)
        if revision < 1:
            raise CommandError(f"there is no revision {revision}: they count from 1, and the newest is {newest}")
        if revision > newest:
            raise CommandError(f"revision {revision} is a future revision: the newest is {newest}")
        if not await _is_kept(api, revision):
            raise CommandError(
                f"revision {revision} has been compacted: the oldest that etcd still has is "
                f"{await oldest_revision(api, revision)}"
            )
        return cls(api, revision)

    async def list(self, resource: Resource, namespace: str = "", **params: str) -> list[Object]:
        """List the objects of a resource. `params` are query parameters in upstream's spelling."""
        return items_of(await self.collection(resource.path(namespace), params))

    async def get(self, resource: Resource, namespace: str, name: str) -> Object:
        return await self.member(resource.path(namespace), resource.group_resource, name, {})

    async def collection(self, path: str, params: Mapping[str, str], accept: str = "") -> Object:
        """Return a list or a Table, or a page of one."""
        answer = await self.api.request(
            "GET", path, params if params.get("continue") else {**params, **_exactly(self.revision)}, accept=accept
        )
        # Resources that are not stored, such as metrics and component statuses, ignore the requested revision.
        if get_in(answer, "metadata", "resourceVersion") != str(self.revision):
            raise status.bad_request(
                f"{path.rpartition('/')[2]} of {path.rpartition('/')[0]} are not stored in etcd, and have no history"
            )
        return answer

    async def member(
        self, path: str, group_resource: str, name: str, params: Mapping[str, str], accept: str = ""
    ) -> Object:
        """Return one object of the collection at `path`, or the Table of it."""
        escaped = name.replace("\\", "\\\\").replace(",", "\\,").replace("=", "\\=")
        answer = await self.collection(path, {**params, "fieldSelector": f"metadata.name={escaped}"}, accept)
        if answer.get("rows"):
            return answer
        for item in items_of(answer):
            return item
        raise status.not_found(group_resource, name)


def items_of(answer: Object) -> list[Object]:
    """Return a list's items with their apiVersion and kind, which the list leaves out."""
    return [
        {"apiVersion": answer["apiVersion"], "kind": answer["kind"].removesuffix("List"), **item}
        for item in answer.get("items") or []
    ]
