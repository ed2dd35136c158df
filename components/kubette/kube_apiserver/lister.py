"""How the server's own parts read what is stored: never through HTTP. `catalogue/cache_lister.py` does it."""

from typing import Any, Protocol


class Lister(Protocol):
    """Read access to what is stored, from the watch cache (a moment old at most). The objects are shared: copy before
    change.

    `version` changes whenever any object of the resource does: what is derived from a list can be kept until then.
    """

    async def get(self, group: str, resource: str, namespace: str, name: str) -> dict[str, Any] | None: ...

    async def list(self, group: str, resource: str, namespace: str = "") -> list[dict[str, Any]]: ...

    async def version(self, group: str, resource: str) -> int: ...
