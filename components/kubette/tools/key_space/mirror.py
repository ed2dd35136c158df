"""A copy of all of etcd's keys that a watch keeps current, and the writes that a rollback makes."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator, Callable, Iterator, Sequence

from kubette.etcd_api import key_ranges, kv_pb2
from kubette.etcd_api.errors import COMPACTED, LEASE_NOT_FOUND
from kubette.etcd_client import Client, EtcdError
from kubette.stdx import tasks
from kubette.tools.check.etcd_server import Access
from kubette.tools.key_space.keys import Entry, KeySpace, Plan, Write, revision_before

PAGE_KEYS = 1000
WRITES_AT_ONCE = 100
_EVERYTHING = (b"\0", b"\0")


class Mirror:
    """A current copy of etcd's keys.

    `changes` counts the changes that were more than a heartbeat. Every method may raise EtcdError.
    """

    def __init__(
        self, client: Client, space: KeySpace, on_event: Callable[[kv_pb2.Event], None] = lambda _: None
    ) -> None:
        self._on_event = on_event
        self.entries: dict[bytes, Entry] = {}
        self.changes = 0
        self.has_past = False  # whether `changes` counts from the moment that `load_past` was given
        self._client = client
        self._space = space
        self.revision = 0
        self._advanced = asyncio.Event()

    async def load(self) -> None:
        start, end = _EVERYTHING
        while True:
            page = await self._client.range(start, end, limit=PAGE_KEYS, revision=self.revision)
            self.revision = self.revision or page.header.revision
            self.entries.update((pair.key, _entry(pair)) for pair in page.kvs)
            if not page.more:
                return
            start = page.kvs[-1].key + b"\0"

    async def load_past(self, moment: float) -> None:
        """Load the keys as they were just before `moment` of the cluster's time, or else as they are."""
        prefix = self._space.heartbeats
        leases = await self._client.range(prefix, key_ranges.prefix_end(prefix))
        self.revision = revision_before({pair.mod_revision: pair.value for pair in leases.kvs}, moment)
        self.has_past = self.revision > 0
        try:
            await self.load()
        except EtcdError as error:
            if error.message != COMPACTED[1]:
                raise
            self.entries.clear()
            self.revision = 0
            self.has_past = False
            await self.load()

    async def follow(self) -> None:
        async with self._client.watch(*_EVERYTHING, start_revision=self.revision + 1) as watcher:
            async for response in watcher:
                for event in response.events:
                    self._apply(event)
                    self._on_event(event)
                self._advanced.set()

    def _apply(self, event: kv_pb2.Event) -> None:
        key = event.kv.key
        old = self.entries.pop(key, None)
        if event.type == kv_pb2.Event.PUT:
            self.entries[key] = _entry(event.kv)
        self.changes += self._space.differs(key, old, self.entries.get(key))
        self.revision = event.kv.mod_revision

    async def catch_up(self) -> None:
        """Wait until the copy has every write that etcd had acknowledged before this call."""
        newest = await self._client.range(b"\0", keys_only=True)
        while self.revision < newest.header.revision:
            self._advanced.clear()
            await self._advanced.wait()

    async def health(self) -> dict[str, str]:
        """Return facts about etcd that its keys do not show."""
        members, status = await asyncio.gather(self._client.member_list(), self._client.status())
        facts = {f"etcd's member {member.ID:x}": " ".join(member.peerURLs) for member in members.members}
        return facts | {f"etcd's error {error.strip()}": "" for error in status.errors}

    async def carry_out(self, plan: Plan) -> list[bytes]:
        """Make the writes, each with a revision of its own. Return the keys whose etcd lease has expired."""
        with uninterrupted():
            return [*await self._write_all(plan.first), *await self._write_all(plan.second)]

    async def _write_all(self, writes: Sequence[Write]) -> list[bytes]:
        expired = []
        for start in range(0, len(writes), WRITES_AT_ONCE):
            batch = writes[start : start + WRITES_AT_ONCE]
            outcomes = await asyncio.gather(*map(self._maybe_write, batch))
            expired += [write.key for write, is_done in zip(batch, outcomes, strict=True) if not is_done]
        return expired

    async def _maybe_write(self, write: Write) -> bool:
        if write.value is None:
            await self._client.delete(write.key)
            return True
        try:
            await self._client.put(write.key, write.value, lease=write.lease)
        except EtcdError as error:
            if error.message != LEASE_NOT_FOUND[1]:
                raise
            return False
        return True


def _entry(pair: kv_pb2.KeyValue) -> Entry:
    return Entry(pair.value, pair.create_revision, pair.lease)


@contextlib.contextmanager
def uninterrupted() -> Iterator[None]:
    """Defer the SIGTERM that comes when the command is killed or gets Ctrl-C. Half of a plan would be neither state."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextlib.asynccontextmanager
async def following(access: Access, space: KeySpace, since: float | None = None) -> AsyncIterator[Mirror]:
    """Yield a current mirror. With `since`, it tries to count the changes from that moment on."""
    async with access.client() as client, tasks.Scope() as scope:
        mirror = Mirror(client, space)
        await (mirror.load() if since is None else mirror.load_past(since))
        scope.start(mirror.follow(), "mirror of etcd")
        if mirror.has_past:
            await mirror.catch_up()
        yield mirror
