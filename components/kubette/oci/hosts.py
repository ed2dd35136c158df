"""Reads a registry's endpoints and TLS settings from containerd's `certs.d/HOST/hosts.toml`, or else from Docker's
certificate files.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from kubette.oci import manifests, reference
from kubette.oci.errors import ImageError
from kubette.stdx import go_addresses, go_urls, input_files, ip_family, system_errors

FOLDERS = (Path("/etc/containerd/certs.d"), Path("/etc/docker/certs.d"))
DOCKER_HUB = "registry-1.docker.io"


@dataclass(frozen=True, slots=True)
class Host:
    """A registry or a mirror of it. Certificates and keys are PEM texts: they travel from a machine to the host."""

    url: str  # up to and including /v2
    capabilities: list[str] = field(default_factory=lambda: ["pull", "resolve"])
    authorities: str = ""
    client: str = ""
    skip_verify: bool = False
    plain_too: bool = False  # The server may turn out to speak plain HTTP.
    headers: dict[str, str] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return go_urls.parse_or_empty(self.url).netloc

    def anonymous(self) -> "Host":
        """Return the same host without what tells it who we are. Any header may hold a token."""
        return replace(self, client="", headers={})


def is_loopback(hostname: str) -> bool:
    if address := go_addresses.ip_or_none(hostname):
        return address.is_loopback
    return hostname == "localhost" or hostname.endswith(".localhost")


def default(registry: str) -> Host:
    if registry == reference.DEFAULT_DOMAIN:
        return Host(f"https://{DOCKER_HUB}/v2")
    local = is_loopback(ip_family.split_port(registry)[0].strip("[]"))
    return Host(f"https://{registry}/v2", skip_verify=local, plain_too=local)


def configured(registry: str, folders: Iterable[Path]) -> list[Host]:
    """Return the mirrors in order and then the registry itself, or an empty list if no directory configures it."""
    names = [registry.replace(":", "_") + "_"] if ":" in registry else []
    for place in (folder / name for folder in folders for name in (*names, registry, "_default")):
        try:
            if (place / "hosts.toml").exists():
                return _of_file(place, registry)
            if place.is_dir():
                pairs = [[one.name, one.with_suffix(".key").name] for one in sorted(place.glob("*.cert"))]
                return [
                    _host(
                        place,
                        default(registry).url,
                        {"ca": [one.name for one in sorted(place.glob("*.crt"))], "client": pairs},
                    )
                ]
        except PermissionError:
            continue  # Only root may read these settings.
        except OSError as error:
            raise ImageError(
                f"failed to load {place}: open {error.filename}: {system_errors.of_transfer(error)}"
            ) from error
        except (ValueError, ImageError) as error:
            raise ImageError(f"failed to decode {place}/hosts.toml: {error}") from error
    return []


def _of_file(place: Path, registry: str) -> list[Host]:
    import tomllib

    settings = tomllib.loads(input_files.read(place / "hosts.toml").decode())
    mirrors = [_host(place, address, own) for address, own in manifests.member(settings, "host", dict).items()]
    if settings.keys() <= {"host"}:
        return [*mirrors, default(registry)]
    return [*mirrors, _host(place, manifests.member(settings, "server", str) or default(registry).url, settings)]


def _host(place: Path, address: str, settings: Any) -> Host:
    parts = go_urls.parse(address if "://" in address else f"https://{address}")
    path = parts.path.rstrip("/")
    if not manifests.member(settings, "override_path", bool) and not path.endswith("/v2"):
        path += "/v2"
    clients = _listed(settings.get("client"))
    name = parts.netloc.rpartition("@")[2]  # A password in the address is never sent, and errors would show it.
    return Host(
        url=f"{parts.scheme}://{DOCKER_HUB if name == reference.DEFAULT_DOMAIN else name}{path}",
        capabilities=[str(one).lower() for one in manifests.member(settings, "capabilities", list)]
        or ["pull", "resolve"],
        authorities=_contents(place, settings.get("ca")),
        client=_contents(place, clients[0]) if clients else "",
        skip_verify=manifests.member(settings, "skip_verify", bool),
        headers={
            name: ", ".join(map(str, _listed(value)))
            for name, value in manifests.member(settings, "header", dict).items()
        },
    )


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value] if value else []


def _contents(place: Path, names: Any) -> str:
    return "\n".join((place / str(name)).read_text() for name in _listed(names) if name)
