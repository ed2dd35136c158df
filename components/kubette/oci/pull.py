"""Pulls an image into the store. It tries the mirrors in order, and downloads only the missing layers.

In a cluster that is offline on request, what was pulled earlier takes the place of the registries that it cannot ask.
"""

import functools
import hashlib
import os
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import astuple
from pathlib import Path
from typing import TypeVar

from kubette.oci import docker_config, hosts, index, manifests, network, registry, store, streams, transport
from kubette.oci.cluster_store import ClusterStore
from kubette.oci.credentials import Credentials
from kubette.oci.errors import Denied, ImageError, NoRoute, NotFound, Offline, Unreachable
from kubette.oci.reference import Reference
from kubette.oci.store_protocol import Outcome

STALLS_MAX = 4  # consecutive attempts that receive no data
T = TypeVar("T")


def repositories(
    image: Reference,
    way: transport.Transport,
    known: Sequence[hosts.Host],
    given: Credentials,
    logins: Mapping[str, Credentials] | None = None,
    has_host_login: bool = False,
) -> list[registry.Repository]:
    """Return the repositories to try. The machine's and the pod's settings take precedence over the host's.

    Without `has_host_login`, the host's settings supply only mirrors and CAs, and nothing that identifies the user.
    """
    places = known or [host if has_host_login else host.anonymous() for host in _hosts_of_user(image)]

    def login(host_name: str) -> Credentials:
        return docker_config.lookup(f"{host_name}/{image.path}") if has_host_login else Credentials()

    def credentials(host: hosts.Host) -> Credentials:
        return given or (logins or {}).get(host.name) or Credentials()

    places = places or [hosts.default(image.registry)]
    return [registry.Repository(way, host, image, credentials(host), login) for host in places]


def _hosts_of_user(image: Reference) -> list[hosts.Host]:
    own = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "containerd/certs.d"
    return hosts.configured(image.registry, [own, *hosts.FOLDERS])


def has_mirror(image: Reference, urls: Sequence[str]) -> bool:
    """Return whether the machine's `urls` or the host's settings name a mirror, which may need no internet."""
    known = urls or [host.url for host in _hosts_of_user(image)]
    return any(url != hosts.default(image.registry).url for url in known)


def fingerprint(given: Credentials, logins: Mapping[str, Credentials], has_host_login: bool) -> str:
    """Return a text that is the same for two pulls that log in alike. Nothing of the host's logins goes into it."""
    parts = astuple(given) if given else (sorted((name, astuple(one)) for name, one in logins.items()), has_host_login)
    return hashlib.sha256(repr(parts).encode()).hexdigest()


def _resolvers(image: Reference, places: Sequence[registry.Repository]) -> list[registry.Repository]:
    return [place for place in places if ("pull" if image.digest else "resolve") in place.host.capabilities]


def pull(
    kept: ClusterStore, image: Reference, places: Sequence[registry.Repository], machine: str, login: str
) -> Outcome:
    """Pull an image for a machine. `login` is the pull's `fingerprint`.

    Raises ImageError, which is Unreachable only if no registry has responded.
    """
    resolvers = _resolvers(image, places)
    try:
        answering, digest = _first(resolvers, lambda place: (place, place.resolve(image.digest or image.tag)))
    except ImageError as error:
        if isinstance(error, Offline) and (earlier := _pulled_earlier(kept, image, machine, login)):
            return earlier
        raise error.within(f'failed to resolve reference "{image}"') from error
    # Skip the hosts that have just failed, so that we do not wait for them again for each layer.
    failed = resolvers[: resolvers.index(answering)]
    sources = [place for place in places if "pull" in place.host.capabilities and place not in failed]
    by_digest = f"{image.repository}@{digest}"
    with kept.adding():
        try:
            found = kept.find(by_digest) or _fetch(kept, answering, sources, image, digest)
        except Unreachable as error:
            raise ImageError(f"failed to copy: {error}") from error
        kept.record(found, list(dict.fromkeys([image.key, by_digest])), by_digest, machine, login)
    waited_s = sum(place.waited_s for place in places)
    return Outcome(
        found.id,
        answering.host.name + (f", after waiting {waited_s:.0f}s for its 429 Too Many Requests" if waited_s else ""),
        needed_host_login=answering.has_used_login and kept.private.find(found.id) is not None,
    )


def _pulled_earlier(kept: ClusterStore, image: Reference, machine: str, login: str) -> Outcome | None:
    """Give the machine the image of an earlier pull, if the store has one."""
    found = kept.find_pulled(image.key, login)
    if found is None:
        return None
    with kept.editing() as contents:
        if found.id not in contents.images:
            return None
        digests = [name for name in contents.names_of(found.id) if name.startswith(f"{image.repository}@")]
        contents.hold(found.id, list(dict.fromkeys([image.key, *digests])), machine)
    return Outcome(found.id, f"the image store, because {network.OFFLINE}")


def _first(places: Sequence[registry.Repository], ask: Callable[[registry.Repository], T]) -> T:
    failures = []
    reached = set[str]()
    for place in places:
        try:
            return ask(place)
        except ImageError as error:
            # A hosts.toml often names a registry twice, and only its [host] table has the settings for TLS.
            if not (isinstance(error, transport.TlsFailed) and place.host.name in reached):
                failures.append(error)
            if not isinstance(error, Unreachable):
                reached.add(place.host.name)
    raise _most_telling(failures)


def _most_telling(failures: Sequence[ImageError]) -> ImageError:
    """Pick the most useful error. A response beats none, a registry's beats a mirror's, and a missing route is last."""
    if not failures:
        return NotFound("no hosts with that capability in hosts.toml: not found")
    return min(reversed(failures), key=lambda error: (isinstance(error, Unreachable), isinstance(error, NoRoute)))


def _fetch(
    kept: ClusterStore,
    resolver: registry.Repository,
    places: Sequence[registry.Repository],
    image: Reference,
    digest: str,
) -> index.Image:
    def document(kind: str, wanted: str) -> bytes:
        return _first(places, lambda place: manifests.verified(place.document(f"{kind}/{wanted}"), wanted))

    platform = manifests.platform_of(os.uname().machine)
    config, blobs = manifests.descend(document("manifests", digest), platform, functools.partial(document, "manifests"))
    configuration = manifests.configuration(document("blobs", config.digest), platform, len(blobs))
    sources = [store.Source(blob, functools.partial(_download, places, blob)) for blob in blobs]
    # A login is sent for a public image too, because it raises the registry's rate limit.
    has_identified = any(place.has_identified for place in (resolver, *places))
    if has_identified and not _is_public(resolver, places, image, config):
        return kept.unpack_private(configuration, sources)
    with kept.editing() as contents:
        contents.had_login = [name for name in contents.had_login if name != f"{image.repository}@{digest}"]
    return kept.unpack(configuration, sources)


def _is_public(
    resolver: registry.Repository, places: Sequence[registry.Repository], image: Reference, config: manifests.Blob
) -> bool:
    """Return whether a client without credentials gets the manifest and a blob. If in doubt, it does not."""
    try:
        resolver.anonymous().resolve(image.digest or image.tag)
        _first(places, lambda place: place.anonymous().document(f"blobs/{config.digest}"))
    except ImageError:
        return False
    return True


def _download(places: Sequence[registry.Repository], blob: manifests.Blob, spool: Path) -> streams.Pieces:
    """Yield a blob from its beginning.

    The data is also written to `spool`, so that a later pull can resume where this one broke off.
    """
    with spool.open("a+b") as file:
        file.seek(0)
        yield from streams.of_file(file)
        stalls = 0
        while (before := file.tell()) < blob.size:
            failures = []
            for place in places:
                try:
                    for piece in place.blob(blob, file.tell()):
                        file.write(piece)
                        yield piece
                    return
                except ImageError as error:
                    failures.append(error)
            stalls = stalls + 1 if file.tell() == before else 0
            if stalls == STALLS_MAX or all(isinstance(error, NotFound | Denied) for error in failures):
                raise store.Interrupted(f"failed to copy: {_most_telling(failures)}")
            time.sleep(0.1 * stalls**2)
