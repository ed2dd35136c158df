"""Pure: what this server must know about a group-version that another server serves."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class RemoteAPI:
    """An aggregated API, as its APIService and the last response of its server describe it."""

    group: str
    version: str
    group_priority: int
    version_priority: int
    resources: Sequence[dict[str, Any]] = ()  # as aggregated discovery has them
    is_current: bool = False  # else its discovery is marked Stale
    openapi_v3: bytes = b""  # the document of this group-version
    openapi_v2: bytes = b""  # the server's whole document: a JSON object
