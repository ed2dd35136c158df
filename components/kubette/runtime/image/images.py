"""Keeps the images of this machine, and resolves names to them (upstream: containerd's image store).

1. The cluster's own images are the catalogue's, always.
2. Every other image is asked of its registry, and the registry's answer counts.
3. Only if the cluster is offline: what was pulled into the host's store earlier.
4. Only if the cluster is offline or the host has no route: the catalogue's stand-in. Otherwise the pull fails.

The store records which of its images this machine has. A local file does the same for the catalogue's images.
"""

import json
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from kubette.component_base.installation import replacement
from kubette.cri import api_pb2, services
from kubette.oci import errors, index, network, reference
from kubette.oci.credentials import Credentials
from kubette.runtime.errors import CriError
from kubette.runtime.image import host_store, image_catalogue
from kubette.stdx import derived, files

_LOADED_ADVICE = " (this node has a loaded image of that name, which needs imagePullPolicy IfNotPresent or Never)"
IMAGES_MAX = 1000  # more than the kubelet's garbage collection ever leaves


@dataclass(frozen=True, slots=True)
class Pulled:
    """An image on the machine. A real one has `stored` and `layers`, and one of the catalogue has a `tag`."""

    id: str
    names: Sequence[str]
    entry: image_catalogue.Image
    tag: str = ""
    stored: index.Image | None = None
    layers: Sequence[str] = ()
    annotations: Mapping[str, str] = field(default_factory=dict)

    @property
    def tags(self) -> list[str]:
        return [name for name in self.names if "@" not in name]

    @property
    def digests(self) -> list[str]:
        return [name for name in self.names if "@" in name]

    @property
    def name_by_digest(self) -> str:
        return next(iter(self.digests), self.id)

    def name_for(self, asked: str) -> str:
        """Return the name with the tag that was asked for, since an image can have several."""
        return _key(asked) if _key(asked) in self.tags else next(iter(self.tags), self.id)

    def _provider(self) -> str:
        component = self.entry.component
        is_own = self.stored is None and image_catalogue.is_the_clusters_own(self.entry)
        program = replacement.find(component) if is_own else None
        return self.entry.described if program is None else f"the catalogue ({component} is {program})"

    @property
    def needs_more_memory(self) -> bool:
        """Whether Python takes the place of a small program. Our components need about as much as upstream's."""
        return self.stored is None and any(not program.startswith("ours:") for _, program in self.entry.programs)

    def message(self) -> api_pb2.Image:
        """Return the image as a CRI message."""
        user = self.entry.user.partition(":")[0] or "0"
        is_number = user.isdecimal() and len(user) <= 10
        words = [
            *([f"provided by {self._provider()}"] if self.entry.described else []),
            *(self.stored.notes if self.stored else ()),
        ]
        told = "; ".join(words).encode(errors="replace").decode()  # File names may contain any bytes.
        annotations = {services.PROVIDED_BY: told} if told else {}
        annotations.update(self.annotations)
        if self.stored is None and not image_catalogue.is_the_clusters_own(self.entry):
            annotations[services.STAND_IN] = self.entry.described
            if self.needs_more_memory:
                annotations[services.NEEDS_MORE_MEMORY] = "true"
        return api_pb2.Image(
            id=self.id,
            repo_tags=self.tags,
            repo_digests=self.digests,
            size=self.entry.size,
            uid=api_pb2.Int64Value(value=int(user)) if is_number else None,
            username="" if is_number else user,
            spec=api_pb2.ImageSpec(image=self.name_for(""), annotations=annotations),
            pinned=self.entry.pinned,
        )


def _key(text: str) -> str:
    try:
        return reference.parse(text).key
    except reference.InvalidReference:
        return ""


def _is_loaded(image: Pulled | None) -> bool:
    return image is not None and image.stored is not None and image.stored.loaded


def _of_catalogue(entry: image_catalogue.Image, repository: str, tag: str, why: str = "") -> Pulled:
    names = [f"{repository}:{tag}", f"{repository}@{entry.digest(tag)}"]
    return Pulled(entry.id(tag), names, replace(entry, described=entry.described + why), tag)


class Images:
    """The images of this machine. `path` is the file that remembers what was pulled from `catalogue`."""

    def __init__(self, path: Path, catalogue: dict[str, image_catalogue.Image], host: host_store.HostStore) -> None:
        self._path = path
        self._catalogue = catalogue
        self.host = host
        self._played: dict[str, Pulled] = {}
        self._real: list[Pulled] = []
        self._real_of: object = None
        self._sources: dict[str, str] = {}  # of real images, by id: where the last pull found it
        self._caveats = derived.Dict[str, dict[str, str]]()  # by id: the annotations of the last pull
        self._missed: deque[str] = deque(maxlen=IMAGES_MAX)  # names whose pull timed out
        self._saved = ""
        self._load()
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        self._missed.clear()

    def _load(self) -> None:
        """Reload the file if it has changed. The host replaces it in a rollback, as it does the store's index."""
        try:
            saved = self._path.read_text()
        except FileNotFoundError:
            return
        if saved == self._saved:
            return
        self._saved = saved
        self._played = {}
        for name in json.loads(saved or "[]"):  # A power cut may have left the file empty.
            repository, _, tag = name.rpartition(":")
            if repository in self._catalogue:
                self._played[name] = _of_catalogue(self._catalogue[repository].at(tag), repository, tag)

    def __iter__(self) -> Iterator[Pulled]:
        self._load()
        if (held := self.host.images()) is not self._real_of:
            self._real_of = held
            self._real = [self._of_store(image, names) for image, names in held]
            # A stand-in gives way to the real image, pulled or loaded.
            self._forget([name for pulled in self._real for name in pulled.names if name in self._played])
        return iter([*self._real, *self._played.values()])

    def _of_store(self, image: index.Image, names: list[str]) -> Pulled:
        given = image.configuration
        variables = [pair.partition("=") for pair in given.env]
        entry = image_catalogue.Image(
            repository="",
            entrypoint=tuple(given.entrypoint),
            command=tuple(given.command),
            env=tuple((name, value) for name, _, value in variables if name),
            working_dir=given.working_dir,
            user=given.user,
            stop_signal=given.stop_signal or "SIGTERM",
            size=image.size,
            described=self._sources.get(image.id, ""),
        )
        return Pulled(
            image.id,
            names,
            entry,
            stored=image,
            layers=self.host.layers(image),
            annotations=self._caveats.get(image.id, {}),
        )

    def _unpinned(self, text: str) -> str:
        """Drop upstream's digest from the name of one of the cluster's own images. Ours has another digest."""
        key = _key(text) if "@" in text else ""
        known = self._catalogue.get(key.partition("@")[0])
        if known is None or not image_catalogue.is_the_clusters_own(known) or any(key in one.names for one in self):
            return text
        return text.partition("@")[0]

    def find(self, text: str) -> Pulled | None:
        """Find an image by name, digest or ID. A prefix of an ID needs the 12 digits that crictl shows."""
        bare = text.removeprefix("sha256:")
        key = _key(self._unpinned(text))
        return next(
            (
                one
                for one in self
                if key in one.names or (len(bare) >= 12 and one.id.removeprefix("sha256:").startswith(bare))
            ),
            None,
        )

    async def pull(self, text: str, credentials: Credentials = Credentials()) -> str:
        """Pull an image, and return its ID. Raises CriError with containerd's message."""
        try:
            wanted = reference.parse(self._unpinned(text))
        except reference.InvalidReference as error:
            raise CriError("INVALID_ARGUMENT", f'failed to parse image reference "{text}": {error}') from error
        try:
            return await self._choose(wanted, credentials)
        except errors.ImageError as error:
            code = "NOT_FOUND" if isinstance(error, errors.NotFound) else "UNKNOWN"
            told = str(error).encode(errors="replace").decode()
            advice = _LOADED_ADVICE if _is_loaded(self.find(wanted.key)) else ""
            raise CriError(code, f'failed to pull and unpack image "{wanted}": {told:.2000}{advice}') from error

    async def _choose(self, wanted: reference.Reference, credentials: Credentials) -> str:
        known = self._catalogue.get(wanted.repository)
        if known is not None and image_catalogue.is_the_clusters_own(known):
            return self._play(wanted, "")
        try:
            outcome = await self.host.pull(wanted, credentials, insisting=wanted.key in self._missed)
        except (errors.Offline, errors.NoRoute) as error:
            return self._without_network(wanted, error)
        except errors.ImageError as error:
            self._forget([wanted.key] if wanted.key in self._played else [])
            if isinstance(error, errors.Silent):
                self._missed.append(wanted.key)
            raise
        caveats = {services.HOST_LOGIN: "true"} if outcome.needed_host_login else {}
        return self._note_pull(outcome.image_id, outcome.source, caveats)

    def _without_network(self, wanted: reference.Reference, error: errors.Unreachable) -> str:
        """Return the ID of the image that takes the place of the registry's, or raise `error`."""
        is_offline = isinstance(error, errors.Offline)
        present = self.find(wanted.key)
        if present is None or present.stored is None:
            if not is_offline and wanted.repository not in self._catalogue:
                raise error
            return self._play(wanted, network.OFFLINE if is_offline else network.NO_ROUTE)
        # The catalogue knows that the registry has this tag, and the user has loaded the image to avoid its stand-in.
        if is_offline and _is_loaded(present) and image_catalogue.find(self._catalogue, wanted) is not None:
            return self._note_pull(present.id, "kubette load", {services.NOT_PULLED: "true"})
        raise error

    def _note_pull(self, image_id: str, source: str, caveats: dict[str, str]) -> str:
        self._sources[image_id] = source
        self._caveats[image_id] = caveats
        self._real_of = None
        return image_id

    def _entry(self, wanted: reference.Reference) -> image_catalogue.Image | None:
        entry = image_catalogue.find(self._catalogue, wanted)
        return entry if entry is not None and wanted.digest in ("", entry.digest(wanted.tag or "latest")) else None

    def _play(self, wanted: reference.Reference, why: str) -> str:
        entry = self._entry(wanted)
        known = self._catalogue.get(wanted.repository)
        if entry is None:
            has = (
                f"has these tags: {known.tags}" if known is not None and known.tags is not None else "does not have it"
            )
            raise errors.NotFound(
                f'failed to resolve reference "{wanted}": {wanted}: not found ({why and f"{why}, and "}the image '
                f"catalogue {has})"
            )
        if len(self._played) >= IMAGES_MAX:
            raise CriError(
                "RESOURCE_EXHAUSTED", f"failed to pull image: {IMAGES_MAX} images are on this machine already"
            )
        pulled = _of_catalogue(entry, wanted.repository, wanted.tag or "latest", why and f", because {why}")
        self._load()
        self._played[pulled.tags[0]] = pulled
        self._save()
        return pulled.id

    async def remove(self, text: str) -> None:
        """Remove an image with all its names. A missing image is not an error."""
        pulled = self.find(text)
        if pulled is None:
            return
        self._forget([name for name, other in self._played.items() if other.id == pulled.id])
        self._sources.pop(pulled.id, None)
        self._caveats.pop(pulled.id, None)
        if pulled.stored is not None:
            try:
                await self.host.remove(pulled.id)
            except errors.ImageError as error:
                raise CriError("UNKNOWN", f'failed to delete image "{pulled.id}": {error}') from error

    def _forget(self, names: list[str]) -> None:
        if names:
            self._played = {name: pulled for name, pulled in self._played.items() if name not in names}
            self._save()

    def _save(self) -> None:
        self._path.parent.mkdir(parents=True, exist_ok=True)
        saved = json.dumps(sorted(self._played))
        files.write_atomic(self._path, saved)
        self._saved = saved
