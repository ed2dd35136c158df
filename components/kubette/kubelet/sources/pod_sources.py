"""Reads pods from this machine's files and from the API server (kubelet/config). `url_source` is the third source.

The file source uses inotify, and also rereads the directory every `fileCheckFrequency` in case it missed an event.
Without inotify it polls the directory, and keeps trying to get inotify back.
Every file whose name does not begin with a dot counts, even an editor's backup. If two files describe the same pod, the
last by name wins. Both rules are upstream's and surprise people, so the log points them out. A file that cannot be
parsed keeps its pod until the next of those rereadings, so a half-written manifest does not kill etcd.
"""

import asyncio
import contextlib
import errno
import os
from collections.abc import Callable, Mapping
from pathlib import Path

from kubette.api import changes
from kubette.apimachinery import k8s, timestamps
from kubette.client import resources
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.sources import static_pods
from kubette.stdx import inotify, input_files
from kubette.stdx.clock import Clock
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

MANIFEST_BYTES_MAX = 10 << 20  # upstream's limit of a config file
RESCAN_S_MIN = 0.5
POLL_S = 1.0  # Only while the path is not watched.
SETTLE_S = 0.02  # an editor's write, rename and chmod are one change


class Told:
    """The static pods of one source that the kubelet knows of."""

    def __init__(self, put: Callable[[k8s.Pod], None], remove: Callable[[k8s.Pod], None]) -> None:
        self._put = put
        self._remove = remove
        self._pods: dict[str, k8s.Pod] = {}  # by full name

    def follow(self, wanted: Mapping[str, k8s.Pod]) -> None:
        """Report what is new, changed or gone."""
        # A static pod's UID is a hash of its manifest. So an edit removes the old pod, and then adds a new one.
        for name, pod in list(self._pods.items()):
            if name not in wanted or pod_spec.uid(wanted[name]) != pod_spec.uid(pod):
                self._remove(self._pods.pop(name))
        for name, pod in wanted.items():
            if name not in self._pods:
                self._pods[name] = pod
                self._put(pod)


class FileSource:
    """Follows the directory of manifests. `put` and `remove` are called with static pods."""

    def __init__(
        self,
        path: str,
        node_name: str,
        clock: Clock,
        rescan_s: float,
        put: Callable[[k8s.Pod], None],
        remove: Callable[[k8s.Pod], None],
        may_reference: bool = False,
        salt: str = "",
    ) -> None:
        self._path = path
        self._node_name = node_name
        self._clock = clock
        self._may_reference = may_reference
        self._salt = salt
        self._rescan_s = max(rescan_s, RESCAN_S_MIN)
        self._told = Told(put, remove)
        self._by_file: dict[str, tuple[bytes, k8s.Pod | None]] = {}
        self._unparsable: set[str] = set()
        self._doubles: dict[str, str] = {}  # file -> the file that overrides it
        self._has_reported_inotify = False
        self.has_synced = False

    def scan(self, is_periodic: bool = False) -> None:
        """Read all files and report what is new, changed or gone."""
        present = self._read()
        by_file = {}
        for file, content in sorted(present.items()):
            before, old = self._by_file.get(file, (None, None))
            if before != content:
                # A manifest that cannot be parsed keeps its earlier pod for now, because it may be half written.
                by_file[file] = (content, self._parse(file, content) or old)
            elif is_periodic and file in self._unparsable:
                # It is still broken at the periodic reading, so the pod goes.
                by_file[file] = (content, self._parse(file, content))
            else:
                by_file[file] = (content, old)
        self._unparsable &= present.keys()
        self._by_file = by_file
        self._told.follow(self._wanted())
        self.has_synced = True

    def _wanted(self) -> dict[str, k8s.Pod]:
        """Return the pods of all files by full name."""
        files: dict[str, str] = {}
        doubles = {}
        for file, (_, pod) in self._by_file.items():
            if pod is None:
                continue
            name = pod_spec.full_name(pod)
            if name in files:
                doubles[files[name]] = file
            files[name] = file
        for ignored, file in doubles.items():
            if self._doubles.get(ignored) != file:
                log.warning("Two manifests describe the same pod, the last by name counts", path=file, ignored=ignored)
        self._doubles = doubles
        return {name: pod for name, file in files.items() if (pod := self._by_file[file][1]) is not None}

    def _read(self) -> dict[str, bytes]:
        path = Path(self._path)
        files = [path] if os.path.isfile(path) else []
        if not files:
            try:
                files = [path / name for name in os.listdir(path) if not name.startswith(".")]
            except FileNotFoundError:
                return {}
            except OSError as error:
                log.error("Unable to read config path", err=error, path=self._path)
                # A directory that cannot be read says nothing about its pods, so they all stay.
                return {file: content for file, (content, _) in self._by_file.items()}
        present = {}
        for file in files:
            try:
                if file.is_file():
                    present[str(file)] = input_files.read(file, MANIFEST_BYTES_MAX)
            except FileNotFoundError:
                continue
            except OSError as error:
                log.error("Could not process manifest file", err=error, path=str(file))
                if str(file) in self._by_file:
                    present[str(file)] = self._by_file[str(file)][0]
        return present

    def _parse(self, file: str, content: bytes) -> k8s.Pod | None:
        try:
            try:
                document = static_pods.checked(config_file.parse_document(content, file), file)
            except ConfigFileError as error:
                raise static_pods.no_pod(file, error.cause) from error
            now = timestamps.format_micro_time(self._clock.wall())
            pod = static_pods.from_manifest(
                document, file, self._node_name, now, "file", self._may_reference, self._salt, version.minor()
            )
            if warning := static_pods.priority_warning(pod["spec"], version.minor()):
                log.info(warning, pod=pod_spec.key(pod))
        except static_pods.InvalidManifest as error:
            log.error("Could not process manifest file", err=error, path=file)
            self._unparsable.add(file)
            return None
        self._unparsable.discard(file)
        if static_pods.is_backup(file):
            log.warning(
                "A file that looks like a backup is a manifest like any other", path=file, pod=pod_spec.key(pod)
            )
        return pod

    async def run(self) -> None:
        """Follow the directory until cancelled."""
        with contextlib.ExitStack() as stack:
            watcher: inotify.Watcher | None = None
            watched: tuple[int, int] | None = None
            has_event = False
            unwatched_s = 0.0
            while True:
                watcher = watcher or self._new_watcher(stack)
                # The watch is set before the scan, so that no change falls between the two.
                watched = self._watch(watcher, watched) if watcher else None
                # A poll stands in for an event, so it must not drop the pod of a half-written manifest either.
                is_periodic = not has_event if watched else unwatched_s >= self._rescan_s
                self.scan(is_periodic)
                if is_periodic:
                    unwatched_s = 0.0
                if watcher and watched:
                    has_event = await watcher.wait(self._rescan_s)
                    if has_event:
                        await asyncio.sleep(SETTLE_S)
                else:
                    await asyncio.sleep(min(self._rescan_s, POLL_S))
                    unwatched_s += POLL_S

    def _new_watcher(self, stack: contextlib.ExitStack) -> inotify.Watcher | None:
        try:
            return stack.enter_context(inotify.Watcher())
        except OSError as error:
            self._report_inotify(error)
            return None

    def _watch(self, watcher: inotify.Watcher, watched: tuple[int, int] | None) -> tuple[int, int] | None:
        """Watch the path, again if it was replaced by another; None while it does not exist or cannot be watched."""
        try:
            stat = os.stat(self._path)
            identity = (stat.st_dev, stat.st_ino)
            if identity != watched:
                watcher.add(self._path, inotify.CHANGES_OF_DIRECTORY | inotify.IN_MODIFY)
            return identity
        except OSError as error:
            if error.errno == errno.ENOSPC:
                self._report_inotify(error)
            return None

    def _report_inotify(self, error: OSError) -> None:
        """Log upstream's line, but only once, because polling does the job."""
        if not self._has_reported_inotify:
            self._has_reported_inotify = True
            cause = f"unable to create inotify: {inotify.describe(error)}"
            log.error("Unable to read config path", err=cause, path=self._path)


class ApiSource:
    """The pods bound to this node, mirrors included."""

    def __init__(
        self, client: Client, node_name: str, put: Callable[[k8s.Pod], None], remove: Callable[[k8s.Pod], None]
    ) -> None:
        self.informer = Informer(client, resources.PODS, field_selector=f"spec.nodeName={node_name}")
        self._put = put
        self._remove = remove
        self._synced = asyncio.Event()

    @property
    def has_synced(self) -> bool:
        return self._synced.is_set()

    async def wait_synced(self) -> None:
        """Wait until the kubelet has received all pods of the first list."""
        await self._synced.wait()

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self.informer.run(), name="pods reflector")
            await self.informer.wait_synced()
            for pod in sorted(self.informer.list(), key=_seniority):
                try:
                    self._put(pod)
                except Exception as error:
                    log.error("Failed to add a pod", err=error, pod=pod_spec.key(pod))
            self.informer.add_handler(Handler(self._put, self._replaced, self._remove))
            self._synced.set()
            await scope.wait()

    def _replaced(self, old: k8s.Pod, new: k8s.Pod) -> None:
        if pod_spec.uid(old) != pod_spec.uid(new):
            # The pod was deleted and recreated under the same name between two updates.
            self._remove(old)
        self._put(new)


def _seniority(pod: k8s.Pod) -> tuple[bool, str, bool]:
    """Order pods for their admission. Until 1.37 the oldest comes first, even if it takes a running pod's room."""
    is_new = not pod_spec.has_begun(pod)
    comes_last = is_new and changes.ADMITS_RUNNING_PODS_FIRST.is_in(version.minor())
    # Timestamps have whole seconds, and a pod that already runs wins a tie.
    return comes_last, pod["metadata"].get("creationTimestamp") or "", is_new
