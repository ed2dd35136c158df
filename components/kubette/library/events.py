"""A blocking watch. It resumes where it was when its API server dies, and is read only while the caller waits."""

import collections
import contextlib
import json
import time
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple, Self

from kubette.apimachinery import status
from kubette.apimachinery.objects import Object
from kubette.library.api import LOST, PAUSE_S, SILENCE_S, TIMEOUT_S, Answer, Api, is_passing, items_of
from kubette.library.timeouts import WaitTimeoutError
from kubette.stdx.clock import SYSTEM_CLOCK

SHOWN_MAX = 10


class Event(NamedTuple):
    """One change. `type` is `ADDED`, `MODIFIED` or `DELETED`, and `object` is the object as a dict."""

    type: str
    object: Object

    @property
    def name(self) -> str:
        """The object's name."""
        return str(self.object["metadata"]["name"])

    @property
    def namespace(self) -> str:
        """The object's namespace, or an empty string if it is cluster-scoped."""
        return str(self.object["metadata"].get("namespace", ""))

    @property
    def status(self) -> Object:
        """The object's status, or an empty dict if it has none yet."""
        return self.object.get("status") or {}

    def __repr__(self) -> str:
        return f"<{self.type} {self.name} at {self.object['metadata']['resourceVersion']}>"


class _Listing(NamedTuple):
    boot: str
    response: Object


def differences(before: Mapping[str, Object], after: Mapping[str, Object]) -> list[Event]:
    """Return the events between two sets of objects, which are keyed by uid."""
    events = [Event("DELETED", one) for uid, one in before.items() if uid not in after]
    for uid, one in after.items():
        if uid not in before:
            events.append(Event("ADDED", one))
        elif before[uid] != one:  # After a rollback that has booted, a resourceVersion may be given out again.
            events.append(Event("MODIFIED", one))
    return events


class Events:
    """A watch from `Cluster.watch`, to be used as a context manager.

    The objects that exist when the block is entered come first, as `ADDED`. Every change follows, even across the
    death of an API server. If the server no longer has the changes, or the cluster has booted, the watch lists the
    objects again and reports how they differ.

    `seen` holds the events read so far, `objects` the latest state of each object by uid, and `relists` counts the
    new lists.
    """

    def __init__(
        self,
        api: Api,
        path: str,
        selectors: Mapping[str, str],
        enter_timeout_s: float = TIMEOUT_S,
        boot: Callable[[], str] = str,
    ) -> None:
        self._current_boot = boot
        self._boot = ""  # `_revision` means nothing in any other boot, because a rollback may have taken it back.
        self._after_boot: _Listing | None = None
        self._is_open = False
        self._api = api
        self._enter_timeout_s = enter_timeout_s
        self._path = path
        self._selectors = {key: value for key, value in selectors.items() if value}
        self._stream: Answer | None = None
        self._waiting: collections.deque[Event] = collections.deque()
        self._revision = ""
        self.seen: list[Event] = []
        self.objects: dict[str, Object] = {}
        self.relists = 0

    def __enter__(self) -> Self:
        self._adopt(self._list(self._enter_timeout_s))
        self._is_open = True
        return self

    def __exit__(self, *_: object) -> None:
        self._is_open = False
        self._hang_up()

    def __iter__(self) -> Iterator[Event]:
        """Yield events forever. A minute without an event raises `WaitTimeoutError`."""
        while True:
            yield self.until(lambda _: True)

    def until(self, wanted: Callable[[Event], object], timeout: float = TIMEOUT_S) -> Event:
        """Return the next event for which `wanted` is true. After `timeout` seconds, raise `WaitTimeoutError`."""
        __tracebackhide__ = True
        deadline = SYSTEM_CLOCK.monotonic() + timeout
        while True:
            while self._waiting:
                self.seen.append(event := self._waiting.popleft())
                if wanted(event):
                    return event
            if (left_s := deadline - SYSTEM_CLOCK.monotonic()) <= 0:
                raise WaitTimeoutError(
                    f"no such event of {self._path} within {timeout:g} s; the last were {self.seen[-SHOWN_MAX:]}"
                )
            self._read(left_s)

    def _read(self, left_s: float) -> None:
        try:
            if (listing := self._after_boot) is not None:
                self._after_boot = None
                if listing.boot != self._boot:  # A reader in another thread may have been quicker.
                    self._adopt(listing)
                    self.relists += 1
            elif self._revision:
                self._read_line(left_s)
            else:
                self._adopt(self._list(left_s))
                self.relists += 1
        except (status.ApiError, *LOST) as error:
            self._hang_up()
            if isinstance(error, status.ApiError) and error.code == 410:
                self._revision = ""
            elif not is_passing(error):
                raise
            time.sleep(PAUSE_S)

    def _read_line(self, left_s: float) -> None:
        if self._stream is None:
            params = {
                **self._selectors,
                "watch": "true",
                "allowWatchBookmarks": "true",
                "resourceVersion": self._revision,
            }
            self._stream = self._api.open(self._path, params, min(left_s, SILENCE_S))
            # This comes after the request, so that a boot in between is not missed.
            if self._current_boot() != self._boot:
                self._hang_up()
                self._revision = ""
                return
        line = self._stream.line(min(left_s, SILENCE_S))
        if not line.endswith(b"\n"):
            raise ConnectionAbortedError
        event = Event(**json.loads(line))
        if event.type == "ERROR":
            raise status.from_status(event.object)
        self._revision = event.object["metadata"]["resourceVersion"]
        if event.type == "DELETED":
            self.objects.pop(event.object["metadata"]["uid"], None)
        elif event.type != "BOOKMARK":
            self.objects[event.object["metadata"]["uid"]] = event.object
        if event.type != "BOOKMARK":
            self._waiting.append(event)

    def _follow_boot(self, api: Api) -> None:
        """List at once, so that no change after the boot is missed. Another thread may be waiting in `until`."""
        self._api = api
        if self._is_open:
            # If this fails, the reader notices the boot by itself.
            with contextlib.suppress(status.ApiError, TimeoutError):
                self._after_boot = self._list(SILENCE_S)

    def _list(self, timeout_s: float) -> _Listing:
        boot = self._current_boot()
        return _Listing(boot, self._api.get(self._path, self._selectors, timeout_s))

    def _adopt(self, listing: _Listing) -> None:
        self._hang_up()
        objects = {item["metadata"]["uid"]: item for item in items_of(listing.response)}
        self._waiting.extend(differences(self.objects, objects))
        self.objects = objects
        self._revision = listing.response["metadata"]["resourceVersion"]
        self._boot = listing.boot

    def _hang_up(self) -> None:
        if self._stream is not None:
            self._stream.close()
            self._stream = None
