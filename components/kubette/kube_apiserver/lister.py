"""How the server's own parts read what is stored: never through HTTP. `catalogue/cache_lister.py` does it."""

from typing import Any, Protocol

from kubette.apimachinery import status


class Lister(Protocol):
    """Read access to what is stored, from the watch cache (a moment old at most). The objects are shared: copy before
    change.

    The kind follows from the resource's name, which the type checker cannot see, so the caller declares it.
    `version` changes whenever any object of the resource does: what is derived from a list can be kept until then.
    """

    async def get(self, group: str, resource: str, namespace: str, name: str) -> Any | None: ...

    async def list(self, group: str, resource: str, namespace: str = "") -> list[Any]: ...

    async def version(self, group: str, resource: str) -> int: ...


def not_found(group: str, resource: str, name: str) -> status.ApiError:
    """Return the error of upstream's listers, which name the resource in the singular."""
    singular = resource.removesuffix("s")
    return status.not_found(f"{singular}.{group}" if group else singular, name)


async def require(lister: Lister, group: str, resource: str, namespace: str, name: str) -> Any:
    """Return an object that a guard cannot decide without. Raises NotFound."""
    found = await lister.get(group, resource, namespace, name)
    if found is None:
        raise not_found(group, resource, name)
    return found
