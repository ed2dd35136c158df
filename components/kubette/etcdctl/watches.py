"""Watches that survive a broken stream. Each resumes on a new stream after the last revision that it received.

Counterpart of the watcher of upstream's client (clientv3).
"""

import queue
import threading
import time
from collections import deque
from collections.abc import Iterator

from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcdctl.connection import PAUSE_S, Connection, RpcFailure
from kubette.etcdctl.errors import CommandError

_EVERY_WATCH = -1  # the watch ID of a progress response, which is meant for all watches of the stream


class Watches:
    """Numbers the watches of one stream. One thread iterates over their responses, and any other may add more."""

    def __init__(self, connection: Connection, *, require_leader: bool = False) -> None:
        self._connection = connection
        self._require_leader = require_leader
        self._lock = threading.Lock()
        self._added = 0
        self._open: dict[int, pb.WatchCreateRequest] = {}  # Each request starts at its watch's next revision.
        self._asked: deque[int] = deque()  # the numbers of the watches that the server has yet to confirm, in order
        self._numbers: dict[int, int] = {}  # maps the stream's watch IDs to our numbers
        self._requests: queue.SimpleQueue[pb.WatchRequest | None] = queue.SimpleQueue()

    def __len__(self) -> int:
        """Return the number of open watches."""
        return len(self._open)

    def add(self, request: pb.WatchCreateRequest) -> None:
        """Start another watch. Its request is modified as the watch advances."""
        with self._lock:
            self._open[self._added] = request
            self._ask(self._added)
            self._added += 1

    def _ask(self, number: int) -> None:
        self._asked.append(number)
        self._requests.put(pb.WatchRequest(create_request=self._open[number]))

    def request_progress(self) -> None:
        """Request a progress notification for every watch."""
        self._requests.put(pb.WatchRequest(progress_request=pb.WatchProgressRequest()))

    def __iter__(self) -> Iterator[pb.WatchResponse]:
        """Yield the responses of all watches, with `watch_id` set to the watch's number.

        Raises CommandError if no endpoint was ever reached, or if a new stream would fail too.
        """
        while True:
            requests = self._requests
            try:
                sent = iter(requests.get, None)
                for response in self._connection.stream(
                    "Watch/Watch", sent, pb.WatchResponse, require_leader=self._require_leader
                ):
                    yield from self._addressed(response)
                return
            except CommandError as error:
                if error.ends_streams if isinstance(error, RpcFailure) else not self._connection.is_reached:
                    raise
            finally:
                requests.put(None)  # This ends the stream of requests.
            time.sleep(PAUSE_S)
            self._ask_anew()

    def _ask_anew(self) -> None:
        with self._lock:
            self._requests = queue.SimpleQueue()
            self._asked.clear()
            self._numbers.clear()
            for number in self._open:
                self._ask(number)

    def _addressed(self, response: pb.WatchResponse) -> list[pb.WatchResponse]:
        """Return the response once for each watch that it is meant for, with that watch's number as `watch_id`."""
        with self._lock:
            if response.created:
                self._numbers[response.watch_id] = self._asked.popleft()
            elif response.watch_id == _EVERY_WATCH:
                return [pb.WatchResponse(header=response.header, watch_id=number) for number in self._numbers.values()]
            number = self._numbers[response.watch_id]
            if response.canceled:
                del self._open[number], self._numbers[response.watch_id]
            else:
                self._move_on(self._open[number], response)
        response.watch_id = number
        return [response]

    def _move_on(self, request: pb.WatchCreateRequest, response: pb.WatchResponse) -> None:
        told = response.events[-1].kv.mod_revision if response.events else response.header.revision
        # A watch that starts in the past gets its events only after the "created" response.
        if not response.created or not request.start_revision:
            request.start_revision = max(request.start_revision, told + 1)


def watch(connection: Connection, request: pb.WatchCreateRequest) -> Iterator[pb.WatchResponse]:
    """Yield the responses of one watch until it is canceled. Raises CommandError."""
    watches = Watches(connection)
    watches.add(request)
    for response in watches:
        yield response
        if response.canceled:
            return
