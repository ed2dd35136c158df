"""The write path, and reads that must not be stale. Each stored kind has one `Store`.

Every write is a transaction that compares the key's mod_revision. `update` takes the function that makes the new object
from the current one and calls it again when somebody else was faster; the first guess at "current" comes from the watch
cache, and a refusal based on that guess is not believed before etcd has confirmed it (upstream's GuaranteedUpdate).
"""

from collections.abc import Awaitable, Callable
from typing import Any

import orjson

from kubette.api.kinds import Kind
from kubette.apimachinery import status
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.etcd_api.errors import Code
from kubette.etcd_api.key_ranges import prefix_end
from kubette.etcd_client import CompactedError, EtcdError
from kubette.kube_apiserver.storage import keys, record
from kubette.kube_apiserver.storage.cacher import Cacher
from kubette.kube_apiserver.storage.feed import Feed, TooLarge
from kubette.kube_apiserver.storage.leases import Leases
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.storage.values import Sealed, Values
from kubette.stdx.clock import Clock

# The limit on compare-and-swap retries. Upstream retries for ever, but a limit makes the problem visible.
RETRIES = 100
BEHIND = "the watch cache did not catch up with etcd"


class Remove:
    """An update function returns this to delete the object instead of writing it."""

    def __init__(self, obj: Object) -> None:
        self.object = obj


Update = Callable[[Object], "Awaitable[Object | Remove]"]


def translate(error: EtcdError) -> ApiError:
    """Convert an etcd failure to an API error. It is a 5xx if the request may have taken effect."""
    if isinstance(error, CompactedError):
        return status.expired("The resourceVersion for the provided list is too old.")
    if error.code is Code.DEADLINE_EXCEEDED:
        return status.timeout("request did not complete within the allotted timeout", 1)
    if error.code is Code.UNAVAILABLE:
        text = error.message
        if not text.startswith("etcdserver: "):  # clientv3 takes this prefix off etcd's own errors.
            text = f"rpc error: code = Unavailable desc = {text}"
        failure = ApiError(500, "", text)
        # A client may repeat a write only if it surely had no effect.
        failure.definite = error.definite
        return failure
    return ApiError(500, "", f"etcdserver: {error.message}".replace("etcdserver: etcdserver: ", "etcdserver: "))


class Store:
    """One stored kind.

    All objects are in the stored version. `sealed` is given, instead of etcd itself, where they are encrypted.
    """

    def __init__(
        self,
        kind: Kind,
        etcd_prefix: str,
        client: Values,
        feed: Feed,
        leases: Leases,
        clock: Clock,
        capacity: int,
        sealed: Sealed | None = None,
    ) -> None:
        self.kind = kind
        self._raw = client
        self._values = client if sealed is None else sealed
        self.cacher = Cacher(kind, etcd_prefix, self._values, feed, clock, capacity, sealed)
        self._sealed = sealed
        self._leases = leases
        self._feed = feed
        self._head = self.cacher.head
        self._prefix = self.cacher.prefix

    def _key(self, namespace: str, name: str) -> bytes:
        return (self._prefix + keys.relative_key(self.kind, namespace, name)).encode()

    def _record(self, kv: Any) -> Record:
        # etcd does not store the resourceVersion in the object. It is the key's revision.
        revision = int(kv.mod_revision)
        return Record(
            kv.key.decode()[len(self._prefix) :], revision, record.with_revision(self._head, kv.value, revision)
        )

    async def find(self, namespace: str, name: str) -> Record | None:
        """Return the object by a consistent read, or None if it does not exist."""
        cacher = self.cacher
        try:
            if cacher.ready:
                # The cache may serve the read once it has caught up with etcd's present revision.
                await cacher.consistent()
                if not self._feed.has_diverged:
                    return cacher.items.get(keys.relative_key(self.kind, namespace, name))
            # The cache is stale or not filled yet. One key is cheaper to read than all of them.
            answer = await self._values.range(self._key(namespace, name))
        except EtcdError as error:
            raise translate(error) from error
        except TooLarge as error:
            raise status.timeout(BEHIND, 1) from error
        return self._record(answer.kvs[0]) if answer.kvs else None

    async def wait_ready(self) -> None:
        """Wait until the watch cache is filled."""
        if not self.cacher.ready:
            try:
                await self.cacher.wait_ready()
            except EtcdError as error:
                raise translate(error) from error
            except TooLarge as error:
                raise status.timeout(BEHIND, 1) from error

    async def consistent(self) -> None:
        """Make the watch cache as new as everything acknowledged before this call."""
        try:
            await self.cacher.consistent()
        except EtcdError as error:
            raise translate(error) from error
        except TooLarge as error:
            raise status.timeout(BEHIND, 1) from error

    async def revision(self) -> int:
        """Return etcd's current revision."""
        try:
            return await self._feed.probe()
        except EtcdError as error:
            raise translate(error) from error

    async def get(self, namespace: str, name: str) -> Record:
        found = await self.find(namespace, name)
        if found is None:
            raise status.not_found(self.kind.group_resource, name)
        return found

    def _guess(self, namespace: str, name: str) -> Record | None:
        return self.cacher.items.get(keys.relative_key(self.kind, namespace, name)) if self.cacher.ready else None

    async def create(self, namespace: str, name: str, obj: Object, ttl_s: int = 0) -> Record:
        """Write a new object. Raises AlreadyExists."""
        key = self._key(namespace, name)
        value = record.encode(obj)
        try:
            lease = await self._leases.lease_for(ttl_s) if ttl_s else 0
            # A key that does not exist has the mod_revision 0, so two creations cannot both succeed.
            answer = await self._values.put_if(key, value, 0, lease=lease)
        except EtcdError as error:
            raise translate(error) from error
        if not answer.succeeded:
            raise status.already_exists(self.kind.group_resource, name)
        return self.cacher.share(await self._written(namespace, name, value, int(answer.header.revision)))

    async def _written(self, namespace: str, name: str, value: bytes, revision: int) -> Record:
        # Writers wait when the caches lag far behind, so that a flood of writes cannot starve the watchers.
        await self._feed.keep_pace(revision)
        return Record(
            keys.relative_key(self.kind, namespace, name), revision, record.with_revision(self._head, value, revision)
        )

    async def update(self, namespace: str, name: str, change: Update, ttl_s: int = 0, create: bool = False) -> Record:
        """Replace the object by what `change` makes of it. A change that changes nothing is not written.

        With `create`, an object that does not exist is given to `change` as an empty dict.
        `change` may be called several times, and only the last call counts.
        """
        # `certain` says that `current` came from etcd, and not from a cache that may lag.
        guess = self._guess(namespace, name)
        certain = guess is None
        current = guess or await self._current(namespace, name, create)
        for _ in range(RETRIES):
            old = current.object() if current is not None else {}
            try:
                new = await change(old)
            except ApiError:
                # A refusal may be the fault of an old guess. It counts only if etcd has the same revision.
                if certain:
                    raise
                latest = await self._current(namespace, name, create)
                certain = True
                if latest is not None and current is not None and latest.revision == current.revision:
                    raise
                current = latest
                continue
            outcome = await self._swap(namespace, name, current, new, ttl_s)
            if current is not None and outcome is current and not certain:
                # A change may seem needless only because the cache lacks the write that it undoes.
                latest = await self._current(namespace, name, create)
                if latest is None or latest.revision != current.revision:
                    outcome = None if latest is None else (latest,)
            if isinstance(outcome, Record):
                return outcome
            # Another writer was faster. The failed transaction has returned what that one left.
            certain = True
            if outcome is None and not create:
                raise status.not_found(self.kind.group_resource, name)
            current = outcome[0] if outcome is not None else None
        raise status.conflict(self.kind.group_resource, name)

    async def _current(self, namespace: str, name: str, create: bool) -> Record | None:
        """Read the current record directly from etcd."""
        try:
            answer = await self._values.range(self._key(namespace, name))
        except EtcdError as error:
            raise translate(error) from error
        if answer.kvs:
            return self._record(answer.kvs[0])
        if create:
            return None
        raise status.not_found(self.kind.group_resource, name)

    async def _swap(
        self, namespace: str, name: str, current: Record | None, new: Object | Remove, ttl_s: int
    ) -> Record | tuple[Record] | None:
        """Compare and swap. Return the new record or, on a conflict, the current one in a tuple (None if deleted)."""
        key = self._key(namespace, name)
        revision = current.revision if current is not None else 0
        try:
            if isinstance(new, Remove):
                answer = await self._values.delete_if(key, revision)
                if answer.succeeded:
                    return await self._written(namespace, name, record.encode(new.object), int(answer.header.revision))
            else:
                value = record.encode(new)
                # An unchanged object is not written, unless its encryption is to be renewed with a newer key.
                if current is not None and _same(current.data, record.with_revision(self._head, value, revision)):
                    if self._sealed is None or not await self._sealed.is_stale(key):
                        return current
                lease = await self._leases.lease_for(ttl_s) if ttl_s else 0
                answer = await self._values.put_if(key, value, revision, lease=lease)
                if answer.succeeded:
                    return self.cacher.share(await self._written(namespace, name, value, int(answer.header.revision)))
        except EtcdError as error:
            raise translate(error) from error
        found = answer.responses[0].response_range.kvs
        return (self._record(found[0]),) if found else None

    async def erase_unreadable(self, namespace: str, name: str, dry_run: bool) -> bool:
        """Delete an unreadable object directly from etcd.

        Return False and do nothing if the object is readable. Raises NotFound.
        """
        try:
            await self._current(namespace, name, create=False)
            return False
        except record.Unreadable:
            pass
        key = self._key(namespace, name)
        try:
            # This reads past the decryption, which is what has failed.
            found = (await self._raw.range(key)).kvs
            if found and not dry_run:
                await self._raw.delete_if(key, int(found[0].mod_revision))
        except EtcdError as error:
            raise translate(error) from error
        return True

    async def check_not_compacted(self, revision: int) -> None:
        """Raise 410 if etcd no longer has this revision."""
        try:
            # The result does not matter. etcd refuses any read at a compacted revision.
            await self._values.range(self._prefix.encode(), revision=revision)
        except EtcdError as error:
            raise translate(error) from error

    async def list_at(self, namespace: str, revision: int, start: str, limit: int) -> tuple[list[Record], bool, int]:
        """Read a page from etcd at a revision. Return its records, whether more follow, and the count from `start`."""
        low, high = keys.namespace_range(namespace)
        begin = (self._prefix + (start or low)).encode()
        end = (self._prefix + high).encode() if high else prefix_end(self._prefix.encode())
        try:
            answer = await self._values.range(begin, end, limit=limit, revision=revision)
        except EtcdError as error:
            raise translate(error) from error
        return [self._record(kv) for kv in answer.kvs], bool(answer.more), int(answer.count)


def _same(left: bytes, right: bytes) -> bool:
    """Return whether two encodings are the same object, ignoring key order, which cannot change the length."""
    return left == right or (len(left) == len(right) and orjson.loads(left) == orjson.loads(right))
