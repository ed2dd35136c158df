"""Says where a machine looks for the images of a registry, according to its config.toml."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubette.oci import hosts
from kubette.oci.credentials import Credentials
from kubette.stdx import go_urls


@dataclass(frozen=True, slots=True)
class Registries:
    """The mirrors and logins of registries.

    `mirrors` lists URLs by registry, where `*` is every other one. `logins` goes by the name of a host.
    """

    directories: Sequence[Path] = hosts.FOLDERS
    mirrors: Mapping[str, Sequence[str]] = field(default_factory=dict)
    logins: Mapping[str, Credentials] = field(default_factory=dict)

    def hosts_of(self, registry: str) -> list[hosts.Host]:
        """Return the hosts in order, or an empty list if the registry is not configured. Raises ImageError."""
        urls = self.mirrors.get(registry, self.mirrors.get("*"))
        if not urls:
            return hosts.configured(registry, self.directories)
        found = [_mirror(url) for url in urls]
        is_listed = any(host.name == registry for host in found)
        return found if is_listed else [*found, hosts.default(registry)]


def _mirror(url: str) -> hosts.Host:
    if "://" not in url:
        return hosts.default(url)
    url = url.rstrip("/")
    return hosts.Host(url if go_urls.parse_or_empty(url).path else f"{url}/v2")
