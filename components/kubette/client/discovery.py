"""Finds a server's resources, each in its most preferred version (client-go's discovery client and restmapper)."""

from dataclasses import dataclass, field
from typing import Any

from kubette.client.resources import Discovered, Resource
from kubette.client.rest import Client
from kubette.stdx.mappings import get_in

_AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"


@dataclass(slots=True)
class Discovery:
    """The discovered resources, and the group-versions that failed, such as those of a dead aggregated API."""

    resources: list[Discovered] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)

    def by_kind(self, api_version: str, kind: str) -> Resource | None:
        """Return the resource an owner reference means. Another version of its group will do: storage is the same."""
        group = api_version.partition("/")[0] if "/" in api_version else ""
        candidates = [d.resource for d in self.resources if d.resource.group == group and d.resource.kind == kind]
        return next((r for r in candidates if r.api_version == api_version), candidates[0] if candidates else None)

    def by_name(self, group_resource: str) -> Discovered | None:
        return next((one for one in self.resources if one.resource.group_resource == group_resource), None)


async def discover(client: Client) -> Discovery:
    """Discover the server's resources. Raises an error if even the list of groups cannot be fetched."""
    found = Discovery()
    for path in ("/api", "/apis"):
        for group in (await client.request("GET", path, accept=_AGGREGATED)).get("items") or ():
            _add_group(found, group)
    return found


def _add_group(found: Discovery, group: dict[str, Any]) -> None:
    """Add a group's resources. Its versions come in order of preference, and may have different kinds."""
    name = get_in(group, "metadata", "name", default="")
    seen: set[str] = set()
    for version in group.get("versions") or ():
        if version.get("freshness") == "Stale":
            group_version = f"{name}/{version['version']}"
            found.failed[group_version] = f"stale GroupVersion discovery: {group_version}"
            continue
        for one in version.get("resources") or ():
            kind = get_in(one, "responseKind", "kind")  # absent if only subresources are served
            if kind and one["resource"] not in seen:
                seen.add(one["resource"])
                resource = Resource(name, version["version"], one["resource"], kind, one.get("scope") == "Namespaced")
                found.resources.append(Discovered(resource, frozenset(one.get("verbs") or ())))
