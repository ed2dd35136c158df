"""Pure: parses API paths, as far as is needed to serve an earlier revision."""

from dataclasses import dataclass
from urllib.parse import unquote


@dataclass(frozen=True, slots=True)
class Target:
    collection: str  # its path
    group_resource: str
    name: str = ""
    subresource: str = ""


def parse(path: str) -> Target | None:
    """Return the resource that a path names, or None for discovery, OpenAPI and health."""
    parts = path.strip("/").split("/")
    start = {"api": 2, "apis": 3}.get(parts[0], len(parts))
    if len(parts) <= start:
        return None
    group = parts[1] if parts[0] == "apis" else ""
    if parts[start] == "namespaces" and len(parts) > start + 2 and parts[start + 2] not in ("status", "finalize"):
        start += 2
    resource, *rest = parts[start:]
    return Target(
        "/" + "/".join(parts[: start + 1]),
        f"{resource}.{group}".rstrip("."),
        unquote("".join(rest[:1])),
        "/".join(rest[1:]),
    )


def describes_the_api(path: str) -> bool:
    """Return whether a client reads this path to learn what the API serves."""
    return path.strip("/").partition("/")[0] in ("api", "apis", "openapi", "version")
