"""Pulls an image into the store. It tries the mirrors in order, downloads only the missing layers, and falls back to
the stored copy if no registry can supply the image.
"""

import functools
import os
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from kubette.oci import docker_config, hosts, index, manifests, network, registry, store, streams, transport
from kubette.oci.cluster_store import ClusterStore
from kubette.oci.credentials import Credentials
from kubette.oci.errors import Denied, ImageError, NoRoute, NotFound, Offline, Silent, Unreachable
from kubette.oci.reference import Reference

STALLS_MAX = 4  # consecutive attempts that receive no data
T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Outcome:
    image_id: str
    source: str  # in words, for the pull's event
    silent: bool = False  # The registry has timed out.
    needed_host_login: bool = False
    failure: str = ""  # A real node would have failed with this error.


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


def may_be_at_hand(kept: ClusterStore, image: Reference, urls: Sequence[str]) -> bool:
    """Return whether the image might be available without the internet: from the store, or from a mirror."""
    known = urls or [host.url for host in _hosts_of_user(image)]
    has_mirror = any(url != hosts.default(image.registry).url for url in known)
    return has_mirror or kept.find(image.key) is not None


def _resolvers(image: Reference, places: Sequence[registry.Repository]) -> list[registry.Repository]:
    return [place for place in places if ("pull" if image.digest else "resolve") in place.host.capabilities]


def is_denied(image: Reference, places: Sequence[registry.Repository]) -> bool:
    """Return whether the registry refuses the image. Some registries say "not found"."""
    try:
        _first(_resolvers(image, places), lambda place: place.resolve(image.digest or image.tag))
    except ImageError as error:
        return isinstance(error, Denied | NotFound)
    return False


def pull(kept: ClusterStore, image: Reference, places: Sequence[registry.Repository], machine: str) -> Outcome:
    """Pull an image for a machine. Raises ImageError, which is Unreachable only if no registry has responded."""
    resolvers = _resolvers(image, places)
    try:
        answering, digest = _first(resolvers, lambda place: (place, place.resolve(image.digest or image.tag)))
    except ImageError as error:
        return stored_copy(kept, image, machine, error.within(f'failed to resolve reference "{image}"'))
    # Skip the hosts that have just failed, so that we do not wait for them again for each layer.
    failed = resolvers[: resolvers.index(answering)]
    sources = [place for place in places if "pull" in place.host.capabilities and place not in failed]
    by_digest = f"{image.repository}@{digest}"
    with kept.adding():
        try:
            found = kept.find(by_digest) or _fetch(kept, answering, sources, image, digest)
        except Unreachable as error:
            raise ImageError(f"failed to copy: {error}") from error
        kept.record(found, list(dict.fromkeys([image.key, by_digest])), by_digest, machine)
    waited_s = sum(place.waited_s for place in places)
    return Outcome(
        found.id,
        answering.host.name + (f", after waiting {waited_s:.0f}s for its 429 Too Many Requests" if waited_s else ""),
        needed_host_login=answering.has_used_login and kept.private.find(found.id) is not None,
    )


def stored_copy(kept: ClusterStore, image: Reference, machine: str, failure: ImageError) -> Outcome:
    """Fall back to the stored image if its registry is unreachable, or if it was loaded and no registry has it.

    Otherwise raise `failure`.
    """
    found = kept.find(image.key)
    if found is None or not (
        isinstance(failure, Unreachable) or (found.loaded and isinstance(failure, NotFound | Denied))
    ):
        raise failure
    with kept.editing() as contents:
        if found.id not in contents.images:
            raise failure
        digests = [name for name in contents.names_of(found.id) if name.startswith(f"{image.repository}@")]
        contents.hold(found.id, list(dict.fromkeys([image.key, *digests])), machine)
    why = network.OFFLINE if isinstance(failure, Offline) else f"{image.registry} cannot be reached"
    source = "kubette load" if found.loaded else f"the image store, because {why}"
    # An image that its registry has served before is not at fault if the whole computer is cut off.
    is_excused = not found.loaded and isinstance(failure, Offline | NoRoute)
    told = "" if is_excused else str(failure).encode(errors="replace").decode()
    return Outcome(found.id, source, isinstance(failure, Silent), failure=told)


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
