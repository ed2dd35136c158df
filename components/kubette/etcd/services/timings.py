"""`/debug/entries?after=INDEX`: when this member appended, synced, committed and applied its latest entries. Upstream
has no counterpart; `kubette ui` draws it.

Recording starts with the first request, and stops a few seconds after the last one.
"""

import json
from collections.abc import Sequence
from typing import Any
from urllib.parse import parse_qs

from kubette.etcd.member.server import Server
from kubette.etcd.serving.http1 import Request, Response
from kubette.etcd.storage.log_requests import request_of
from kubette.raft.messages import Entry, EntryType

PATH = "/debug/entries"
NOTED_FOR_S = 15.0
ENTRIES_MAX = 4096  # The oldest entries are dropped first.


class Timings:
    """Observes the Raft loop while a client is polling."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._entries: dict[int, dict[str, Any]] = {}
        self._revision = 0
        self._until = 0.0

    def handle(self, request: Request) -> Response | None:
        """Serve the timings of log entries. Return None if the path belongs to another handler."""
        if request.path != PATH:
            return None
        server = self._server
        if server.state.auth.enabled:
            return Response(403, b"entries name keys, which not every user may know of\n")
        after = parse_qs(request.query).get("after", ["0"])[0]
        if not (after.isascii() and after.isdigit() and len(after) <= 20):
            return Response(400, b"after is not an index\n")
        if server.raft.observer is None:
            server.raft.observer = self
            self._revision = server.state.store.current
        self._until = server.clock.monotonic() + NOTED_FOR_S
        entries = [entry for index, entry in self._entries.items() if index > int(after)]
        return Response(body=json.dumps({"entries": entries}).encode(), headers={"Content-Type": "application/json"})

    def reached(self, stage: str, entries: Sequence[Entry]) -> None:
        server = self._server
        if server.clock.monotonic() > self._until or server.state.auth.enabled:
            server.raft.observer = None
            self._entries = {}
            return
        now = server.clock.wall()
        for entry in entries:
            # A new leader's entry may replace an earlier one at the same index.
            if stage == "appended" or entry.index not in self._entries:
                self._entries[entry.index] = {"index": entry.index, "term": entry.term, "leader": server.is_leader}
            self._entries[entry.index][stage] = now
            if stage == "applied" and server.state.store.current != self._revision:
                self._revision = server.state.store.current
                self._entries[entry.index] |= {"revision": self._revision, "key": _key(entry)}
        while len(self._entries) > ENTRIES_MAX:
            del self._entries[next(iter(self._entries))]


def _key(entry: Entry) -> str:
    """Return the first key that the entry puts or deletes."""
    if entry.type is not EntryType.NORMAL or not entry.data:
        return ""
    request = request_of(entry.data)
    keys = [request.put.key, request.delete_range.key]
    keys += [
        key
        for operation in request.txn.success
        for key in (operation.request_put.key, operation.request_delete_range.key)
    ]
    return next((key.decode(errors="replace") for key in keys if key), "")
