"""Pure: what an entry of the log does to the state: keys, leases, members, alarms.

Every member applies the same entries in the same order, so this must not depend on anything but the entry and the
state. Errors are results too, and are the same on every member, so they are returned and not raised. Responses are
encoded only for the member whose client waits.
"""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from kubette.etcd.mvcc.store import Change, CompactedError, FutureRevisionError, Store, Transaction
from kubette.etcd.mvcc.watchers import WatcherHub
from kubette.etcd.state import auth as auth_rules
from kubette.etcd.state import v2_apply
from kubette.etcd.state.auth import AuthStore, Caller
from kubette.etcd.state.lessor import LeaseExistsError, LeaseNotFoundError, LeaseTtlTooLargeError, Lessor
from kubette.etcd.state.membership import Membership
from kubette.etcd.state.ranges import encode_range
from kubette.etcd.state.v2_store import Event, V2Store
from kubette.etcd.wire import bytes_field, int_field
from kubette.etcd_api import errors
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.kv_pb2 import KeyValue
from kubette.etcd_api.membership_pb2 import ClusterMemberAttrSetRequest, DowngradeInfoSetRequest
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest

NOSPACE = pb.NOSPACE
CORRUPT = pb.CORRUPT
# The requests that change the store, which the CORRUPT alarm forbids.
_CHANGES = frozenset({"put", "delete_range", "txn", "compaction", "lease_grant", "lease_revoke"})
_RECORD_OVERHEAD = 64  # The page and index overhead of each record. A lease counts only this much.
MIN_DB_BYTES = 20480  # an empty bbolt file


@dataclass(slots=True)
class State:
    """The whole replicated state, and the log position that it has reached."""

    store: Store
    hub: WatcherHub
    lessor: Lessor
    membership: Membership
    v2: V2Store = field(default_factory=V2Store)
    auth: AuthStore = field(default_factory=AuthStore)
    alarms: dict[tuple[int, int], None] = field(default_factory=dict)  # (alarm type, member)
    downgrade: str = ""  # the target version of a downgrade in progress
    applied_index: int = 0
    applied_term: int = 0
    high_water: int = MIN_DB_BYTES

    @property
    def size_in_use(self) -> int:
        """Return the number of bytes that the database has in use."""
        size = self.store.size + _RECORD_OVERHEAD * (self.store.record_count + len(self.lessor.leases))
        return size if size > MIN_DB_BYTES else MIN_DB_BYTES

    @property
    def size(self) -> int:
        """Return the database's peak size since the last defragmentation. Deleting keys does not shrink it."""
        if (in_use := self.size_in_use) > self.high_water:
            self.high_water = in_use
        return self.high_water

    def members_before(self, index: int) -> Membership:
        """Return the membership that the configuration change at `index` is checked against.

        After a start the database may be ahead of the log. A rejected change must be rejected again on replay, and only
        the v2 store, which is as old as the log, knows the members of that time.
        """
        if index > self.applied_index:
            return self.membership
        then = v2_apply.membership(self.v2)
        then.max_learners = self.membership.max_learners
        return then

    def has_alarm(self, alarm: int) -> bool:
        return any(kind == alarm for kind, _ in self.alarms)


def empty_state(min_ttl: int) -> State:
    """Return the state before the first entry."""
    store = Store()
    return State(store, WatcherHub(store), Lessor(min_ttl), Membership())


# Requests as metrics name them: the API, and `lease_grant` as LeaseGrant.
_OPERATIONS = {
    name: ("v3", "".join(map(str.capitalize, name.split("_"))))
    for name in InternalRaftRequest.DESCRIPTOR.fields_by_name
}
_UNKNOWN = ("v3", "unknown")


class Applier:
    """Applies requests to the state.

    `header` gives the bytes of a response's header at a revision, `wall` the time (for responses only).
    """

    def __init__(self, state: State, header: Callable[[int], bytes], wall: Callable[[], float] = lambda: 0.0) -> None:
        self._state = state
        self._wall = wall
        self.counts = dict.fromkeys(
            ("put", "delete", "range", "txn", "put_bytes", "compacted", "granted", "revoked"), 0
        )
        self._header = header
        self.operation = _UNKNOWN  # what was applied last
        self._handlers: dict[str, Callable[..., bytes]] = {
            "put": self._put,
            "txn": self._txn,
            "delete_range": self._delete_range,
            "range": self._range,
            "compaction": self._compaction,
            "lease_grant": self._lease_grant,
            "lease_revoke": self._lease_revoke,
            "alarm": self._alarm,
            "cluster_member_attr_set": self._member_attributes,
            "cluster_version_set": self._cluster_version,
            "downgrade_info_set": self._downgrade,
            "v2": self._v2,
        }

    def apply(self, request: InternalRaftRequest, now: float) -> bytes | RpcError:
        """Apply a request, and return its encoded response or its error. `now` is monotonic seconds, for leases."""
        name = self._kind_of(request)
        if not name:
            self.operation = _UNKNOWN
            return errors.RpcError(errors.Code.UNIMPLEMENTED, "etcdserver: unknown request")
        value = getattr(request, name)
        self.operation = _OPERATIONS[name] if name != "v2" else ("v2", value.Method)
        handler = self._handlers.get(name)
        if handler is None:
            return self._auth(name, value, _caller(request), now)
        state = self._state
        try:
            if state.auth.enabled:
                version = state.membership.version
                auth_rules.check_request(state.auth, _caller(request), name, value, self.keys_of_lease, version)
            if state.alarms:
                self._check_alarms(name, value)
            return handler(value, now)
        except RpcError as error:
            return error
        except CompactedError:
            return errors.error(errors.COMPACTED)
        except FutureRevisionError:
            return errors.error(errors.FUTURE_REV)

    def _kind_of(self, request: InternalRaftRequest) -> str:
        """Return the name of the field that holds the request, or an empty string if we know none of its fields."""
        # Listing the fields takes ten times as long as asking for one.
        if request.HasField("put"):
            return "put"
        if request.HasField("txn"):
            return "txn"
        for descriptor, _ in request.ListFields():
            name: str = descriptor.name
            if name in self._handlers or name.startswith("auth"):
                return name
        return ""

    def keys_of_lease(self, lease: int) -> list[bytes]:
        known = self._state.lessor.leases.get(lease)
        return list(known.keys) if known is not None else []

    def _auth(self, name: str, request: Any, caller: Caller | None, now: float) -> bytes | RpcError:
        state = self._state
        try:
            if name == "authenticate":
                body = state.auth.authenticate(request.name, request.simple_token, state.applied_index + 1, now)
            else:
                auth_rules.check_request(
                    state.auth, caller, name, request, self.keys_of_lease, state.membership.version
                )
                body = state.auth.apply(name, request)
        except RpcError as error:
            return error
        return bytes_field(1, self._header(state.store.current)) + body

    def _check_alarms(self, name: str, request: Any) -> None:
        """Raise an error if an alarm forbids the request.

        As upstream, a transaction with a put in either branch is refused, even if that branch would not run. Upstream
        checks nested transactions only from 3.5.33 and 3.6.14 on. All members must agree, so we follow most releases
        and do not.
        """
        if name in _CHANGES and self._state.has_alarm(CORRUPT):
            raise errors.error(errors.CORRUPT)
        puts = name in ("put", "lease_grant") or (
            name == "txn" and any(each.HasField("request_put") for each in (*request.success, *request.failure))
        )
        if puts and self._state.has_alarm(NOSPACE):
            raise errors.error(errors.NO_SPACE)

    def _end(self, transaction: Transaction) -> bytes:
        changes = transaction.end()
        if changes:
            self._state.hub.notify(changes)
        return bytes_field(1, self._header(self._state.store.current))

    def _put(self, request: pb.PutRequest, now: float) -> bytes:
        self._check_lease(request)
        self._check_existence(request)
        transaction = self._state.store.begin()
        body = self._put_in(transaction, request)
        return self._end(transaction) + body

    def _check_lease(self, request: pb.PutRequest) -> None:
        if request.lease and request.lease not in self._state.lessor.leases:
            raise errors.error(errors.LEASE_NOT_FOUND)

    def _check_existence(self, request: pb.PutRequest) -> None:
        if (request.ignore_value or request.ignore_lease) and self._state.store.live_record(request.key) is None:
            raise errors.error(errors.KEY_NOT_FOUND)

    def _put_in(self, transaction: Transaction, request: pb.PutRequest) -> bytes:
        key = request.key
        value = request.value
        lease = request.lease
        if request.ignore_value or request.ignore_lease:
            record = self._state.store.live_record(key)
            before = KeyValue.FromString(record) if record is not None else KeyValue()
            value = before.value if request.ignore_value else value
            lease = before.lease if request.ignore_lease else lease
        change = transaction.put(key, value, lease)
        self.counts["put"] += 1
        self.counts["put_bytes"] += len(key) + len(value)
        lessor = self._state.lessor
        if lease or lessor.leases:
            lessor.attach(key, lease)
        return bytes_field(2, change.previous) if request.prev_kv and change.previous is not None else b""

    def _delete_range(self, request: pb.DeleteRangeRequest, now: float) -> bytes:
        transaction = self._state.store.begin()
        body = self._delete_in(transaction, request)
        return self._end(transaction) + body

    def _delete_in(self, transaction: Transaction, request: pb.DeleteRangeRequest) -> bytes:
        changes = transaction.delete_range(request.key, request.range_end)
        self._detach(changes)
        self.counts["delete"] += len(changes)
        parts = [int_field(2, len(changes))]
        if request.prev_kv:
            parts += [bytes_field(3, change.previous) for change in changes if change.previous is not None]
        return b"".join(parts)

    def _detach(self, changes: Iterable[Change]) -> None:
        lessor = self._state.lessor
        if lessor.leases:
            for change in changes:
                lessor.attach(change.key, 0)

    def _range(self, request: pb.RangeRequest, now: float) -> bytes:
        store = self._state.store
        self.counts["range"] += 1
        return bytes_field(1, self._header(store.current)) + encode_range(store.range, request)

    def read(self, request: pb.RangeRequest) -> bytes:
        """Read a range without going through the log. Raises RpcError."""
        return self._outside_the_log(self._range, request)

    def read_txn(self, request: pb.TxnRequest) -> bytes:
        """Run a read-only transaction without going through the log. Raises RpcError."""
        return self._outside_the_log(self._txn, request)

    def _outside_the_log(self, handler: Callable[[Any, float], bytes], request: Any) -> bytes:
        try:
            return handler(request, 0.0)
        except CompactedError:
            raise errors.error(errors.COMPACTED) from None
        except FutureRevisionError:
            raise errors.error(errors.FUTURE_REV) from None

    def _txn(self, request: pb.TxnRequest, now: float) -> bytes:
        # All comparisons first, then all checks, then all changes: a transaction happens whole or not at all.
        plan: list[bool] = []
        self._plan(request, plan)
        operations = list(self._flatten(request, iter(plan)))
        # As upstream, errors of puts are reported first, and in a different order than for a put outside a transaction.
        for operation in operations:
            if operation.WhichOneof("request") == "request_put":
                self._check_existence(operation.request_put)
                self._check_lease(operation.request_put)
        store = self._state.store
        for operation in operations:
            if operation.WhichOneof("request") == "request_range":
                at = operation.request_range.revision
                store.check_revision(at)
                # As upstream, a negative revision means "now" only outside a transaction.
                if at < min(store.compacted, 0):
                    raise CompactedError
        self.counts["txn"] += 1
        transaction = self._state.store.begin()
        body = self._txn_in(transaction, request, iter(plan))
        return self._end(transaction) + body

    def _plan(self, request: pb.TxnRequest, plan: list[bool]) -> None:
        """Append each transaction's branch to `plan`, depth first. All comparisons see the state before any write."""
        succeeded = all(self._compare(compare) for compare in request.compare)
        plan.append(succeeded)
        for operation in request.success if succeeded else request.failure:
            if operation.WhichOneof("request") == "request_txn":
                self._plan(operation.request_txn, plan)

    def _flatten(self, request: pb.TxnRequest, plan: Iterable[bool]) -> Iterable[pb.RequestOp]:
        branches = iter(plan)
        for operation in request.success if next(branches) else request.failure:
            if operation.WhichOneof("request") == "request_txn":
                yield from self._flatten(operation.request_txn, branches)
            else:
                yield operation

    def _txn_in(self, transaction: Transaction, request: pb.TxnRequest, plan: Iterable[bool]) -> bytes:
        branches = iter(plan)
        succeeded = next(branches)
        parts = [int_field(2, succeeded)]
        for operation in request.success if succeeded else request.failure:
            kind = operation.WhichOneof("request")
            if kind == "request_put":
                number = 2
                body = self._put_in(transaction, operation.request_put)
            elif kind == "request_range":
                self.counts["range"] += 1
                number = 1
                body = encode_range(transaction.range, operation.request_range)
            elif kind == "request_delete_range":
                number = 3
                body = self._delete_in(transaction, operation.request_delete_range)
            elif kind == "request_txn":
                number = 4
                body = self._txn_in(transaction, operation.request_txn, branches)
            else:
                continue
            # As upstream, nested responses carry only the revision, and nested transactions not even that.
            header = bytes_field(1, b"" if kind == "request_txn" else int_field(3, transaction.revision))
            parts.append(bytes_field(3, bytes_field(number, header + body)))
        return b"".join(parts)

    def _compare(self, compare: pb.Compare) -> bool:
        """Return whether a comparison holds for every key in its range. An empty range acts like a missing key."""
        store = self._state.store
        if compare.range_end:
            records: list[bytes] = store.range(compare.key, compare.range_end).records
            if not records:
                # A missing key has no value to compare. All its other fields are zero.
                return compare.target != pb.Compare.VALUE and self._compare_one(compare, KeyValue())
            return all(self._compare_one(compare, KeyValue.FromString(record)) for record in records)
        record = store.live_record(compare.key)
        if record is None:
            return compare.target != pb.Compare.VALUE and self._compare_one(compare, KeyValue())
        return self._compare_one(compare, KeyValue.FromString(record))

    def _compare_one(self, compare: pb.Compare, pair: KeyValue) -> bool:
        target = compare.target
        ours: int | bytes
        theirs: int | bytes
        if target == pb.Compare.VALUE:
            ours = pair.value
            theirs = compare.value
        elif target == pb.Compare.CREATE:
            ours = pair.create_revision
            theirs = compare.create_revision
        elif target == pb.Compare.MOD:
            ours = pair.mod_revision
            theirs = compare.mod_revision
        elif target == pb.Compare.VERSION:
            ours = pair.version
            theirs = compare.version
        elif target == pb.Compare.LEASE:
            ours = pair.lease
            theirs = compare.lease
        else:
            ours = theirs = 0  # As upstream, an unknown target always compares as equal.
        result = compare.result
        if result == pb.Compare.EQUAL:
            return ours == theirs
        if result == pb.Compare.NOT_EQUAL:
            return ours != theirs
        if result == pb.Compare.GREATER:
            return ours > theirs  # type: ignore[operator]
        return result != pb.Compare.LESS or ours < theirs  # type: ignore[operator]

    def _compaction(self, request: pb.CompactionRequest, now: float) -> bytes:
        store = self._state.store
        self._state.size  # noqa: B018  # remember the high-water mark before records go
        self.counts["compacted"] += store.compact(request.revision)
        return bytes_field(1, self._header(store.current))

    def _lease_grant(self, request: pb.LeaseGrantRequest, now: float) -> bytes:
        try:
            lease = self._state.lessor.grant(request.ID, request.TTL, now)
        except LeaseExistsError:
            raise errors.error(errors.LEASE_EXIST) from None
        except LeaseTtlTooLargeError:
            raise errors.error(errors.LEASE_TTL_TOO_LARGE) from None
        except LeaseNotFoundError:
            raise errors.error(errors.LEASE_NOT_FOUND) from None
        self.counts["granted"] += 1
        return (
            bytes_field(1, self._header(self._state.store.current)) + int_field(2, lease.id) + int_field(3, lease.ttl)
        )

    def _lease_revoke(self, request: pb.LeaseRevokeRequest, now: float) -> bytes:
        try:
            keys = self._state.lessor.revoke(request.ID)
        except LeaseNotFoundError:
            raise errors.error(errors.LEASE_NOT_FOUND) from None
        self.counts["revoked"] += 1
        transaction = self._state.store.begin()
        for key in keys:
            transaction.delete_range(key)
        return self._end(transaction)

    def _alarm(self, request: pb.AlarmRequest, now: float) -> bytes:
        alarms = self._state.alarms
        named = (request.alarm, request.memberID)
        listed: list[tuple[int, int]] = []
        if request.action == pb.AlarmRequest.GET:
            listed = [each for each in alarms if request.alarm in (pb.NONE, each[0])]
        elif request.action == pb.AlarmRequest.ACTIVATE and request.alarm in (NOSPACE, CORRUPT):
            alarms[named] = None
            listed = [named]
        elif request.action == pb.AlarmRequest.DEACTIVATE and named in alarms:
            del alarms[named]
            listed = [named]
        answer = [bytes_field(1, self._header(self._state.store.current))]
        answer += [bytes_field(2, int_field(1, member) + int_field(2, kind)) for kind, member in listed]
        return b"".join(answer)

    def _member_attributes(self, request: ClusterMemberAttrSetRequest, now: float) -> bytes:
        attributes = request.member_attributes
        self._set_attributes(request.member_ID, attributes.name, attributes.client_urls)
        return b""

    def _set_attributes(self, member: int, name: str, client_urls: Iterable[str]) -> None:
        self._state.membership.set_attributes(member, name, client_urls)
        v2_apply.record_attributes(self._state.v2, member, name, client_urls)

    def _cluster_version(self, request: object, now: float) -> bytes:
        self._set_version(getattr(request, "ver", ""))
        return b""

    def _downgrade(self, request: DowngradeInfoSetRequest, now: float) -> bytes:
        self._state.downgrade = request.ver if request.enabled else ""
        return b""

    def _set_version(self, version: str) -> None:
        self._state.membership.version = version
        v2_apply.record_version(self._state.v2, version)

    def _v2(self, request: V2Request, now: float) -> bytes:
        """Apply a v2 request. etcd up to 3.5 also uses these to set member attributes and the cluster version."""
        if said := v2_apply.attributes_set(request):
            self._set_attributes(*said)
            return b""
        if v2_apply.sets_version(request):
            self._set_version(request.Val)
            return b""
        self._state.v2.now = int(self._wall() * 1e9)
        event = v2_apply.apply(self._state.v2, request)
        return b"" if event is None else encode_event(event)

    def read_v2(self, path: str, recursive: bool, ordered: bool) -> bytes:
        """Read this member's v2 store without going through the log. Raises V2Error."""
        self._state.v2.now = int(self._wall() * 1e9)
        return encode_event(self._state.v2.get(path, recursive, ordered))


def _caller(request: InternalRaftRequest) -> Caller | None:
    header = request.header
    return Caller(header.username, header.auth_revision) if header.auth_revision else None


def encode_event(event: Event) -> bytes:
    """Encode an event as the result for the caller that waits for a v2 request."""
    return json.dumps({"index": event.index, "created": event.created, "event": event.document}).encode()
