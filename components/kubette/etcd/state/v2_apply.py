"""Pure: applies v2 requests from the log to the v2 store. It also maintains the members and the cluster version, which
etcd up to 3.5 keeps in that store too.
"""

import contextlib
import json
from collections.abc import Callable, Iterable
from dataclasses import replace

from kubette.etcd.state.membership import Member, Membership
from kubette.etcd.state.v2_store import Event, Node, V2Error, V2Store
from kubette.etcd_api.metadata_pb2 import Request
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.raft.messages import ConfChange, ConfChangeType

KEYS = "/1"  # where users' keys live
METHODS = frozenset({"PUT", "POST", "DELETE", "QGET", "SYNC"})  # of requests in the log
_MEMBERS = "/0/members"
_REMOVED = "/0/removed_members"
_VERSION = "/0/version"


def apply(store: V2Store, request: Request) -> Event | None:
    """Apply one request, and return its event. SYNC only lets time pass, and has none. Raises V2Error."""
    method = request.Method
    if method == "PUT":
        return _put(store, request)
    if method == "POST":
        return store.create(request.Path, request.Val, request.Dir, unique=True, expiration=request.Expiration)
    if method == "DELETE":
        if request.PrevIndex or request.PrevValue:
            return store.compare_and_delete(request.Path, request.PrevValue, request.PrevIndex)
        return store.delete(request.Path, request.Dir, request.Recursive)
    if method == "QGET":
        return store.get(request.Path, request.Recursive, request.Sorted)
    if method == "SYNC":
        store.expire(request.Time)
    return None


def _put(store: V2Store, request: Request) -> Event:
    conditional = bool(request.PrevIndex or request.PrevValue)
    if request.HasField("PrevExist") and not request.PrevExist:
        return store.create(request.Path, request.Val, request.Dir, expiration=request.Expiration)
    if conditional:
        return store.compare_and_swap(
            request.Path,
            request.PrevValue,
            request.PrevIndex,
            request.Val,
            expiration=request.Expiration,
            refresh=request.Refresh,
        )
    if request.HasField("PrevExist"):
        return store.update(request.Path, request.Val, expiration=request.Expiration, refresh=request.Refresh)
    return store.set(request.Path, request.Val, request.Dir, expiration=request.Expiration, refresh=request.Refresh)


def attributes_set(request: Request) -> tuple[int, str, tuple[str, ...]] | None:
    """Return the member ID, name and client URLs that a v2 request sets, or None for any other request."""
    parts = request.Path.strip("/").split("/")
    if request.Method != "PUT" or len(parts) != 4 or parts[:2] != ["0", "members"] or parts[3] != "attributes":
        return None
    said = json.loads(request.Val)
    return int(parts[2], 16), said.get("name", ""), tuple(said.get("clientURLs") or ())


def attributes_said(request: InternalRaftRequest) -> tuple[int, str, tuple[str, ...]] | None:
    """Return the member attributes that a log request sets, in the v2 form or in that of etcd 3.6."""
    if not request.HasField("cluster_member_attr_set"):
        return attributes_set(request.v2) if request.HasField("v2") else None
    said = request.cluster_member_attr_set
    return said.member_ID, said.member_attributes.name, tuple(said.member_attributes.client_urls)


def sets_version(request: Request) -> bool:
    return request.Method == "PUT" and request.Path == _VERSION


def version_set(request: InternalRaftRequest) -> str:
    """Return the cluster version that the request sets, in the v2 form or that of etcd 3.5, or an empty string."""
    return request.v2.Val if sets_version(request.v2) else request.cluster_version_set.ver


def record_version(store: V2Store, version: str) -> None:
    store.set(_VERSION, version)


def record_attributes(store: V2Store, member: int, name: str, client_urls: Iterable[str]) -> None:
    """Store a member's attributes unless it was removed. etcd up to 3.5 cannot start if a member has no peer URLs."""
    if f"{member:x}" not in _children(store, _MEMBERS):
        return
    attributes: dict[str, object] = {"name": name} if name else {}
    if urls := list(client_urls):
        attributes["clientURLs"] = urls
    store.set(f"{_MEMBERS}/{member:x}/attributes", json.dumps(attributes, separators=(",", ":")))


def replay(store: V2Store, request: InternalRaftRequest) -> None:
    """Replay a request on the v2 store only. The rest of the state is saved more often, and already includes it."""
    if version := version_set(request):
        record_version(store, version)
    elif said := attributes_said(request):
        record_attributes(store, *said)
    elif request.HasField("v2"):
        with contextlib.suppress(V2Error):  # Nobody waits for this result any more.
            apply(store, request.v2)


def record_change(store: V2Store, change: ConfChange, member_of: Callable[[int], Member | None]) -> None:
    """Record an applied configuration change in the v2 store. `member_of` returns a member's current state."""
    for kind, node in change.changes:
        path = f"{_MEMBERS}/{node:x}"
        member = member_of(node)
        try:
            if kind is ConfChangeType.REMOVE_NODE:
                store.delete(path, recursive=True)
                store.create(f"{_REMOVED}/{node:x}")
            elif member is not None:
                store.set(f"{path}/raftAttributes", _raft_attributes(member))
        except V2Error:
            continue  # A store that began with a snapshot of etcd 3.6 may lack the member.


def seed(store: V2Store, members: list[Member], removed: list[int], version: str) -> None:
    """Fill a new store with what a snapshot without one says about the cluster."""
    for member in members:
        store.set(f"{_MEMBERS}/{member.id:x}/raftAttributes", _raft_attributes(member))
        if member.started:
            record_attributes(store, member.id, member.name, member.client_urls)
    for node in removed:
        store.set(f"{_REMOVED}/{node:x}")
    if version:
        record_version(store, version)


def membership(store: V2Store) -> Membership:
    """Return the current and the removed members, as the v2 store records them."""
    found = {}
    for name, node in _children(store, _MEMBERS).items():
        values = {each: json.loads(child.value or "{}") for each, child in node.children.items()}
        raft = values.get("raftAttributes", {})
        own = values.get("attributes", {})
        member = int(name, 16)
        urls = tuple(raft.get("peerURLs") or ())
        found[member] = Member(
            member, urls, own.get("name", ""), tuple(own.get("clientURLs") or ()), bool(raft.get("isLearner"))
        )
    version = _children(store, "/0").get("version")
    removed = {int(name, 16): None for name in _children(store, _REMOVED)}
    return Membership(found, removed, (version.value if version is not None else "") or "")


def corrected(stored: Membership, store: V2Store) -> Membership:
    """Return the database's membership as corrected by the v2 store, which etcd up to 3.5 also relies on.

    A database restored by etcdctl 3.4 also lists the old cluster's members, and one from etcd 3.5.1 to 3.5.19 lists
    members as they were added. But only the database has the names of members that have not published them yet.
    """
    found = membership(store)
    found.max_learners = stored.max_learners
    for node, member in found.members.items():
        if not member.started and node in stored.members:
            found.members[node] = replace(member, name=stored.members[node].name)
    return found


def has_custom_content(store: V2Store) -> bool:
    """Return whether the store has keys, users or roles, beside what etcd itself keeps there."""
    return any(_children(store, path) for path in (KEYS, "/2/users", "/2/roles"))


def is_custom(request: InternalRaftRequest) -> bool:
    """Return whether a request of the log comes from a client of the v2 API."""
    return request.HasField("v2") and request.v2.Path.startswith((KEYS, "/2"))


def _children(store: V2Store, path: str) -> dict[str, Node]:
    folder = store.root
    for name in path.strip("/").split("/"):
        if name not in folder.children:
            return {}
        folder = folder.children[name]
    return folder.children


def _raft_attributes(member: Member) -> str:
    learner = {"isLearner": True} if member.is_learner else {}
    return json.dumps({"peerURLs": list(member.peer_urls), **learner}, separators=(",", ":"))
