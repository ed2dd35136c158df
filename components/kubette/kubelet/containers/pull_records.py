"""Keeps the records of who has pulled which image, in upstream's files below the kubelet's `image_manager/`.

`pulled/` has a record for each image ID. `pulling/` has an *intent* for each pull under way, so that an image does not
count as preloaded if the kubelet ends between its pull and its record. Nothing is cached, because a rollback replaces
the records.
"""

import collections
import contextlib
import hashlib
import json
from collections.abc import Awaitable, Callable, Iterator, Sequence
from pathlib import Path

from kubette.apimachinery import timestamps
from kubette.component_base import logs
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions import image_access
from kubette.kubelet.decisions.image_access import Access, Login
from kubette.oci import reference
from kubette.program_options.kubelet import image_verification
from kubette.stdx import files, input_files
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

_BETA_SINCE_MINOR = 35
_DAMAGE = (ValueError, TypeError, KeyError, AttributeError)


class PullRecords:
    """The records of one kubelet. An `image` is a name as a pod spells it."""

    def __init__(self, root_dir: Path, policy: image_verification.Policy, cri: CriClient, clock: Clock) -> None:
        self._pulled = root_dir / "image_manager" / "pulled"
        self._pulling = root_dir / "image_manager" / "pulling"
        self._policy = policy
        self._cri = cri
        self._clock = clock
        self._under_way = collections.Counter[str]()
        self._pulls_begun = 0
        self._unfinished = set(self._intents())

    def _intents(self) -> Iterator[str]:
        for path in self._pulling.glob("sha256-*"):
            try:
                image = json.loads(input_files.read(path))["image"]
                reference.parse(image)
            except (OSError, *_DAMAGE) as error:
                log.warning("Image pull intent was not read", path=str(path), err=error)
            else:
                yield image

    async def settle_unfinished(self) -> None:
        """Record what the pulls of unknown outcome have brought, and entitle nobody to it. Raises CriError."""
        for image in sorted(self._unfinished):
            present = await self._cri.image(reference.parse(image).key)
            if present is None or self.record(image, present.id, Access()):
                self._unfinished.discard(image)
                self._drop_intent(image)

    async def must_pull(self, image: str, image_id: str, logins: Callable[[], Awaitable[Sequence[Login]]]) -> bool:
        """Return whether a pod must pull an image that is present. Its `logins` are looked up only if they matter."""
        names = self._read(image_id)
        is_preloaded = names is None and image not in self._under_way and image not in self._unfinished
        if not self._policy.verifies(image, is_preloaded):
            return False
        access = (names or {}).get(image_verification.recorded_name(image, self._policy.minor))
        if not access:
            return True
        if access.get("nodePodsAccessible"):
            return False
        updated = image_access.admitted(access, await logins())
        if updated is not None and updated != access:
            self.record(image, image_id, updated)
        return updated is None

    @contextlib.contextmanager
    def intending(self, image: str) -> Iterator[None]:
        """Keep an intent on the disk while the block pulls an image and records it. Raises OSError."""
        self._write(self._pulling, image, "ImagePullIntent", {"image": image}, durable=False)
        self._under_way[image] += 1
        self._pulls_begun += 1
        try:
            yield
        except CriError:
            raise
        except BaseException:  # The runtime may finish a pull that we have cancelled.
            self._unfinished.add(image)
            raise
        finally:
            self._under_way -= collections.Counter([image])
            self._drop_intent(image)

    def record(self, image: str, image_id: str, access: Access) -> bool:
        """Add to an image's record, and return whether the disk has it now."""
        before = self._read(image_id)
        names = dict(before or {})
        if access:
            name = image_verification.recorded_name(image, self._policy.minor)
            names[name] = image_access.merged(names.get(name, Access()), access)
        if names == before:
            return True
        now = timestamps.format_time(self._clock.wall())
        fields: dict[str, object] = {"lastUpdatedTime": now, "imageRef": image_id, "credentialMapping": names}
        try:
            # Losing the record of a public image costs at most another pull, which is not worth a sync.
            self._write(self._pulled, image_id, "ImagePulledRecord", fields, "nodePodsAccessible" not in access)
        except OSError as error:
            log.warning("Image pull was not recorded", image=image, err=error)
            self._unfinished.add(image)
            return False
        return True

    async def prune(self) -> None:
        """Delete the records of the images that are gone. Raises CriError."""
        if self._under_way:
            return
        pulls_begun = self._pulls_begun
        wanted = {_file_name(image.id) for image in await self._cri.images()}
        if pulls_begun != self._pulls_begun:  # The list may lack the image of that pull.
            return
        for path in self._pulled.glob("sha256-*"):
            if path.name not in wanted:
                _remove(path)

    def _read(self, image_id: str) -> dict[str, Access] | None:
        """Return the access by name, or None if there is no record. A damaged record entitles nobody."""
        path = self._pulled / _file_name(image_id)
        try:
            names = json.loads(input_files.read(path)).get("credentialMapping") or {}
            return {name: image_access.merged(Access(), access) for name, access in names.items()}
        except FileNotFoundError:
            return None
        except (OSError, *_DAMAGE) as error:
            log.warning("Image pull record was not read", path=str(path), err=error)
            return {}

    def _write(self, directory: Path, key: str, kind: str, fields: dict[str, object], durable: bool) -> None:
        version = "v1beta1" if self._policy.minor >= _BETA_SINCE_MINOR else "v1alpha1"
        document = {"kind": kind, "apiVersion": f"kubelet.config.k8s.io/{version}", **fields}
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        files.write_atomic(directory / _file_name(key), json.dumps(document, separators=(",", ":")), 0o600, durable)

    def _drop_intent(self, image: str) -> None:
        if image not in self._under_way and image not in self._unfinished:
            _remove(self._pulling / _file_name(image))


def _file_name(key: str) -> str:
    return f"sha256-{hashlib.sha256(key.encode()).hexdigest()}"


def _remove(path: Path) -> None:
    try:
        path.unlink(missing_ok=True)
    except OSError as error:
        log.warning("Image pull record was not removed", path=str(path), err=error)
