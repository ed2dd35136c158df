"""Pure: parses the registry credentials of Docker's config.json and of pull secrets, and matches them to images."""

import fnmatch
from dataclasses import dataclass, field

from kubette.oci import manifests, reference
from kubette.oci.errors import ImageError
from kubette.stdx import go_base64, ip_family

_DOCKER_HUB = ("index.docker.io", "registry-1.docker.io")


@dataclass(frozen=True, slots=True)
class Credentials:
    username: str = ""
    password: str = field(default="", repr=False)
    identity_token: str = field(default="", repr=False)  # OAuth's refresh token
    registry_token: str = field(default="", repr=False)  # a bearer token, ready for use

    def __bool__(self) -> bool:
        return bool(self.username or self.password or self.identity_token or self.registry_token)


def of_entry(entry: object) -> Credentials:
    if not isinstance(entry, dict):
        raise ImageError("an entry of auths is not an object")
    username = str(entry.get("username") or "")
    password = str(entry.get("password") or "")
    joined = str(entry.get("auth") or "")
    identity = str(entry.get("identitytoken") or "")
    registry = str(entry.get("registrytoken") or "")
    if joined:
        username, password = _login(joined)
    return Credentials(username, password, identity, registry)


def _login(auth: str) -> tuple[str, str]:
    """Decode a user's name and password. As for the kubelet, the padding is optional. Raises ImageError."""
    try:
        decoded = go_base64.decode(auth, go_base64.STD if auth.rstrip().endswith("=") else go_base64.RAW_STD)
    except ValueError as error:
        raise ImageError(f"unable to parse auth field: {error}") from None
    try:
        username, password = decoded.decode().split(":", 1)
    except ValueError:
        raise ImageError("unable to parse auth field, must be formatted as base64(username:password)") from None
    return username, password


def _parts(address: str) -> tuple[list[str], str, str]:
    """Split an address into the labels of its hostname, its port and its path."""
    host, _, path = address.split("://")[-1].partition("/")
    name, port = ip_family.split_port(reference.DEFAULT_DOMAIN if host in _DOCKER_HUB else host)
    return name.strip("[]").split("."), port, path[3:] if f"{path}/".startswith(("v1/", "v2/")) else path


def covers(address: str, repository: str) -> bool:
    """Match as the kubelet's keyring does: `*` stands for one label, the ports are equal, and the path is a prefix."""
    (patterns, port, prefix) = _parts(address)
    (labels, its_port, path) = _parts(repository)
    return (
        len(patterns) == len(labels)
        and all(map(fnmatch.fnmatchcase, labels, patterns))
        and port == its_port
        and path.startswith(prefix)
    )


def matching(config: object, repository: str) -> list[Credentials]:
    """Return the entries of a config.json for a repository, the most specific first."""
    entries = manifests.member(config, "auths", dict)
    addresses = sorted((address for address in entries if covers(address, repository)), key=_parts, reverse=True)
    return [found for address in addresses if (found := of_entry(entries[address]))]
