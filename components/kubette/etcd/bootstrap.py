"""Builds a Raft node that is ready to run from an empty or existing data directory.

A new cluster's log begins with one committed configuration entry per member. Every member writes the same entries, and
from then on a first start is the same as a restart.
"""

import asyncio
import contextlib
import random
import socket
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.component_base.run import StartupError
from kubette.etcd import version
from kubette.etcd.options.config import Config
from kubette.etcd.peers import peer_http
from kubette.etcd.state import membership, v2_apply
from kubette.etcd.state.apply import State, empty_state
from kubette.etcd.state.membership import Member
from kubette.etcd.storage import data_dir, forced, leftovers, raft_codec, snapshot_files, snapshotter, wal
from kubette.etcd.storage.database_file import DatabaseFile
from kubette.etcd.storage.disk import SYSTEM_DISK, Disk
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd.storage.pinned_disk import PinnedDisk
from kubette.etcd_api.metadata_pb2 import Metadata
from kubette.program_options.etcd import flag_table
from kubette.raft.log import RaftLog
from kubette.raft.member import Options
from kubette.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot
from kubette.raft.node import Node
from kubette.stdx import go_urls, polling

log = logs.logger(__name__)
BOOTSTRAP_TIMEOUT_S = 1.0  # for asking whether this member has run before
PANIC_CODE = 2  # Go's exit code after a panic
_LOCK_NOTICE_S = 10.0


@dataclass(slots=True)
class Booted:
    """The state, Raft node and WAL that `open_member` loaded or created."""

    member_id: int
    cluster_id: int
    state: State
    node: Node
    wal: wal.Wal
    snap_directory: Path
    fresh: bool
    seeds: list[Member]  # members known before the log says so, when joining


class InvalidDowngrade(StartupError):
    """The cluster's version is newer than this member's release. Upstream panics."""

    def __init__(self, server: str, cluster: str) -> None:
        super().__init__("invalid downgrade; server version is lower than determined cluster version")
        self._server = version.cluster_version(server)
        self._cluster = cluster.rpartition(".")[0]

    def report(self) -> int:
        log.error(str(self), current_server_version=self._server, determined_cluster_version=self._cluster)
        return PANIC_CODE


class DamagedDatabase(StartupError):
    """The database cannot be used. Upstream panics, and people search for the panic's words."""

    def __init__(self, message: str, cause: str) -> None:
        super().__init__(f"{message}: {cause}")
        self.message = message
        self.cause = cause


class IllegalV2Content(StartupError):
    """The member has data of the v2 API. Upstream ends with an error if that is in a snapshot, and otherwise panics."""

    def __init__(self, message: str, cause: str = "") -> None:
        super().__init__(cause or message)
        self.message = message
        self.cause = cause


async def open_member(
    config: Config,
    peer_context: ssl.SSLContext | None,
    server_version: str,
    disk: Disk = SYSTEM_DISK,
    database: DatabaseFile | None = None,
) -> Booted:
    """Open the data directory, creating it for a member that starts for the first time. Raises StartupError.

    A member that is going to run passes a `PinnedDisk` and its `database`, which then hold what was opened.
    """
    base = Path(config.data_dir)
    wal_dir = Path(config.wal_dir)
    snap_directory = base / "member" / "snap"
    data_dir.prepare(base)
    try:
        SYSTEM_DISK.make_directory(snap_directory)
        fresh = not wal_dir.exists() or not wal.segments(wal_dir)
        seeds: list[Member] = []
        _drop_if_empty(snap_directory / "db")
        if fresh:
            _check_no_database(snap_directory / "db", wal_dir)
            seeds = await _create(config, wal_dir, peer_context)
        if isinstance(disk, PinnedDisk):
            disk.pin(snap_directory)
            disk.pin(wal_dir)
        with contextlib.ExitStack() as on_return, contextlib.ExitStack() as on_failure:
            if database is None:
                database = on_return.enter_context(contextlib.closing(DatabaseFile(snap_directory / "db", disk)))
            log_file = on_failure.enter_context(contextlib.closing(wal.Wal.lock(wal_dir, disk)))
            await _wait_held(database)
            leftovers.remove(snap_directory, wal_dir, disk)
            booted = _open_held(config, fresh, seeds, disk, random.Random(), log_file, database)
            cluster_version = _cluster_version(booted)
            _check_not_downgraded(cluster_version, server_version)
            _check_v2_content(booted, config, cluster_version, server_version)
            if not disk.exists(database.path):
                # Backup tools look for the file, even before the member's first commit.
                image = snapshotter.capture(booted.state, ConfState())
                snapshotter.write_database(database.path, image, disk, install=database.replace_by)
            on_failure.pop_all()
            return booted
    except OSError as error:
        raise StartupError(data_dir.told(error, config.data_dir)) from error
    except (wal.WalError, snapshotter.SnapshotError) as error:
        raise StartupError(str(error)) from error


async def _wait_held(database: DatabaseFile) -> None:
    """Lock the database. As upstream, wait for as long as a tool has it."""

    def maybe_hold() -> bool:
        try:
            database.hold()
        except BlockingIOError:
            return False
        return True

    if not await polling.until(maybe_hold, _LOCK_NOTICE_S):
        took = format_duration(_LOCK_NOTICE_S)
        log.info("db file is flocked by another process, or taking too long", path=str(database.path), took=took)
        await polling.until(maybe_hold)


def _drop_if_empty(database: Path) -> None:
    """As for bbolt, an empty file is the same as none. The log may still have all entries."""
    if database.is_file() and not database.stat().st_size:
        database.unlink()


def _cluster_version(booted: Booted) -> str:
    """Return the last version in the log. `etcdctl downgrade` lowers it, and so does an older member that joins."""
    cluster = booted.state.membership.version
    for entry in booted.node.entries():
        if entry.index > booted.state.applied_index and entry.type is EntryType.NORMAL and entry.data:
            cluster = v2_apply.version_set(request_of(entry.data)) or cluster
    return cluster


def _check_not_downgraded(cluster: str, server_version: str) -> None:
    """Raise InvalidDowngrade if the cluster's version is above this member's (upstream: MustDetectDowngrade)."""
    if cluster and version.is_version(server_version) and version.is_before(server_version, cluster):
        raise InvalidDowngrade(server_version, cluster)


def _check_v2_content(booted: Booted, config: Config, cluster: str, server_version: str) -> None:
    """Raise IllegalV2Content where the v2 API's data stops upstream, which is above all in the upgrade to 3.6.

    Earlier kubettes served that API in every release. So a cluster that has 3.6 already may keep such data.
    """
    if config.v2_stage == flag_table.V2_ALLOWED or not cluster or not version.is_before(cluster, "3.6"):
        return
    if config.v2_stage != flag_table.V2_UNCHECKED and v2_apply.has_custom_content(booted.state.v2):
        cause = f"detected disallowed custom content in v2store for stage --v2-deprecation={config.v2_stage}"
        raise IllegalV2Content("illegal v2store content", cause)
    if version.is_before(server_version, "3.6"):
        return
    for entry in booted.node.entries():
        if entry.type is EntryType.NORMAL and v2_apply.is_custom(request_of(entry.data)):
            raise IllegalV2Content("detected disallowed v2 WAL for stage --v2-deprecation=write-only")


def _check_no_database(path: Path, wal_dir: Path) -> None:
    """Refuse to start with a database but no log. Raises StartupError, SnapshotError.

    A new log would begin below the database's index, and its entries up to that index would count as applied. This
    happens if the log is elsewhere (--wal-dir) or its disk is not mounted. Upstream starts anyway, and its writes time
    out.
    """
    if index := _index_of(path, SYSTEM_DISK):
        raise StartupError(f"snap: database {path} is at index {index}, but there is no log in {wal_dir}")


def _index_of(database: Path, disk: Disk) -> int:
    """Return a database's applied index, or 0 if there is no database. Raises SnapshotError."""
    state = empty_state(min_ttl=1)
    if disk.exists(database):
        snapshotter.load_database(database, state, disk)
    return state.applied_index


async def _create(config: Config, wal_dir: Path, peer_context: ssl.SSLContext | None) -> list[Member]:
    """Write the log of a member that starts for the first time; returns the members it must ask when it joins."""
    try:
        initial = membership.parse_initial_cluster(config.initial_cluster)
    except ValueError as error:
        raise StartupError(f"error setting up initial cluster: {error}") from None
    advertised = config.advertise_peer_urls if config.new_cluster else None
    if advertised and await _are_same(advertised, initial.get(config.name, ())):
        advertised = initial[config.name]
    try:
        membership.check_initial(initial, config.name, advertised)
    except ValueError as error:
        raise StartupError(str(error)) from None
    others = [url for name, urls in initial.items() if name != config.name for url in urls]
    if config.new_cluster:
        own_id = membership.bootstrap(initial, config.token)[config.name].id
        found = await asyncio.gather(*(_ask(url, peer_context, BOOTSTRAP_TIMEOUT_S) for url in others))
        _check_not_started([member for answer in found if answer for member in answer[0] if member.id == own_id])
        write_first_log(config, initial, SYSTEM_DISK)
        return []
    members_there, cluster_id = await _ask_members(others, peer_context)
    names = await _names_of(members_there, initial, cluster_id)
    own = next(member for member in members_there if names[member.id] == config.name)
    _check_not_started([own])
    write_log(wal_dir, own.id, cluster_id, HardState(), [], SYSTEM_DISK)
    return members_there


async def _names_of(there: list[Member], initial: Mapping[str, Sequence[str]], cluster_id: int) -> dict[int, str]:
    """Map the member IDs of the cluster to join to their names in `initial`. Raises StartupError on a mismatch."""
    error = ""
    names = dict[int, str]()
    if len(there) != len(initial):
        error = "member count is unequal"
    for member in there:
        found = [name for name, urls in initial.items() if await _are_same(member.peer_urls, urls)]
        if found:
            names[member.id] = found[0]
        else:
            error = (
                error or f"PeerURLs: no match found for existing member ({member.id:x}, [{' '.join(member.peer_urls)}])"
            )
    if error:
        cluster = f"ClusterID:{cluster_id:x} Members:[{' '.join(map(_as_go, there))}] RemovedMemberIDs:[]"
        raise StartupError(f"error validating peerURLs {{{cluster}}}: {error}")
    return names


def _as_go(member: Member) -> str:
    of_raft = f"PeerURLs:[{' '.join(member.peer_urls)}] IsLearner:{str(member.is_learner).lower()}"
    others = f"Name:{member.name} ClientURLs:[{' '.join(member.client_urls)}]"
    return f"&{{ID:{member.id:x} RaftAttributes:{{{of_raft}}} Attributes:{{{others}}}}}"


async def _are_same(some: Sequence[str], others: Sequence[str]) -> bool:
    """Return whether two lists of URLs are equal, if necessary after resolving their host names."""
    if sorted(some) == sorted(others):
        return True
    if len(some) != len(others):
        return False
    try:
        return sorted([await _resolved(url) for url in some]) == sorted([await _resolved(url) for url in others])
    except (OSError, ValueError):
        return False  # There is no such name yet, or the URL can have none.


async def _resolved(url: str) -> tuple[str, object]:
    parts = go_urls.parse(url)
    if parts.scheme in ("unix", "unixs"):
        return parts.scheme, parts.netloc + parts.path
    if parts.hostname == "localhost":  # etcd does not resolve this name, so it differs from 127.0.0.1.
        return parts.scheme, parts.netloc
    (*_, address), *_ = await asyncio.get_running_loop().getaddrinfo(
        parts.hostname, parts.port, type=socket.SOCK_STREAM
    )
    return parts.scheme, str(address)


def _check_not_started(own: list[Member]) -> None:
    """Raise StartupError if this member has already run in the cluster.

    A member that lost its data must not reuse its ID, because it has forgotten votes and entries that others rely on.
    """
    for member in own:
        if member.client_urls:
            raise StartupError(f"member {member.id:x} has already been bootstrapped")


def write_first_log(config: Config, initial: dict[str, tuple[str, ...]], disk: Disk) -> None:
    """Create the WAL for a member of a new cluster, with one committed entry that adds each member."""
    members = membership.bootstrap(initial, config.token)
    cluster_id = membership.cluster_id(member.id for member in members.values())
    ordered = sorted(members.values(), key=lambda member: member.id)
    entries = [snapshot_files.first_entry(index, member) for index, member in enumerate(ordered, 1)]
    write_log(Path(config.wal_dir), members[config.name].id, cluster_id, HardState(1, 0, len(entries)), entries, disk)


def write_log(
    wal_dir: Path, member_id: int, cluster_id: int, state: HardState, entries: list[Entry], disk: Disk
) -> None:
    """Create a WAL that begins with these entries. A joining member has none, and gets them from the leader."""
    disk.make_directory(wal_dir.parent)
    metadata = Metadata(NodeID=member_id, ClusterID=cluster_id).SerializeToString()
    created = wal.Wal.create(wal_dir, metadata, state, entries, disk)
    created.close()


async def _ask_members(urls: list[str], context: ssl.SSLContext | None) -> tuple[list[Member], int]:
    """Fetch the members and the ID of the cluster to join from the first peer that responds."""
    for url in urls:
        answer = await _ask(url, context, peer_http.QUESTION_TIMEOUT_S)
        if answer is not None:
            return answer
    raise StartupError(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"
    )


async def _ask(url: str, context: ssl.SSLContext | None, timeout_s: float) -> tuple[list[Member], int] | None:
    """Fetch the member list and the cluster ID from the peer at `url`. Return None on failure."""
    import json

    try:
        async with asyncio.timeout(timeout_s):
            status, headers, body = await peer_http.get(url, "/members", context)
        if status != 200:
            return None
        members = [membership.from_json(json.dumps(each).encode()) for each in json.loads(body)]
        return members, int(headers["x-etcd-cluster-id"], 16)
    except (OSError, TimeoutError, ValueError, KeyError) as error:
        address = f"{url}/members"
        cause = f'Get "{address}": {peer_http.failure(url, error)}'
        log.warning("failed to get cluster response", address=address, err=cause)
        return None


def open_files(config: Config, fresh: bool, seeds: list[Member], disk: Disk, rng: random.Random) -> Booted:
    """Restore a node from its WAL, snapshot and database.

    Raises WalError (also if another process has locked the WAL), SnapshotError, StartupError, OSError.
    """
    log_file = wal.Wal.lock(Path(config.wal_dir), disk)
    try:
        with contextlib.closing(DatabaseFile(Path(config.data_dir, "member/snap/db"), disk)) as database:
            database.hold()
            return _open_held(config, fresh, seeds, disk, rng, log_file, database)
    except BaseException:
        log_file.close()
        raise


def _open_held(
    config: Config,
    fresh: bool,
    seeds: list[Member],
    disk: Disk,
    rng: random.Random,
    log_file: wal.Wal,
    database: DatabaseFile,
) -> Booted:
    snap_directory = Path(config.data_dir) / "member" / "snap"
    snapshot, contents = _recover_log(log_file, Path(config.wal_dir), snap_directory, disk)
    _put_in_place(database, snapshot, disk)
    state = load_state(snap_directory, snapshot, contents, config.min_lease_ttl_s, disk, config.max_learners)
    metadata = Metadata.FromString(contents.metadata)
    raft_log = RaftLog(snapshot, contents.entries)
    options = Options(
        metadata.NodeID,
        election_ticks=config.election_ticks,
        heartbeat_ticks=1,
        pre_vote=config.pre_vote,
        check_quorum=True,
    )
    # An applied entry must have been committed, even if the log's commit index is still behind it.
    # With --force-new-cluster a probable match is enough, because no other member can disagree.
    is_made_by = _seems_made_by if config.force_new_cluster else _is_made_by
    committed = max(contents.hard_state.commit, state.applied_index if is_made_by(raft_log, state) else 0)
    hard_state = HardState(contents.hard_state.term, contents.hard_state.vote, committed)
    log_file.fsyncs = config.fsync
    log_file.max_files = config.max_wals
    if config.force_new_cluster and not fresh:
        entries = contents.entries
        if state.applied_index > committed:
            snapshot, hard_state = forced.begin_at(state, entries, hard_state, log_file, snap_directory, disk)
            entries = []
        raft_log, hard_state = forced.alone(metadata.NodeID, state.membership, snapshot, entries, hard_state, log_file)
    elif state.applied_index > raft_log.last_index and _is_alone(metadata.NodeID, state):
        # A copy of a running member's directory may have an older log than database. No leader will send the rest.
        log.warning("Continued from a database that is ahead of the log", index=state.applied_index)
        snapshot, hard_state = forced.begin_at(state, contents.entries, hard_state, log_file, snap_directory, disk)
        raft_log = RaftLog(snapshot, [])
    node = Node(options, raft_log, hard_state, snapshot.conf_state if snapshot.index else ConfState(), rng)
    return Booted(metadata.NodeID, metadata.ClusterID, state, node, log_file, snap_directory, fresh, seeds)


def _recover_log(log_file: wal.Wal, wal_dir: Path, snap_directory: Path, disk: Disk) -> tuple[Snapshot, wal.Contents]:
    """Return the newest snapshot that the log knows of, and what follows it. Raises WalError."""
    snapshot = snapshotter.load_newest(snap_directory, None, disk) or Snapshot()
    if (contents := log_file.maybe_recover(snapshot.index, snapshot.term)) is not None:
        return snapshot, contents
    # The member has crashed before it recorded that snapshot, or the log is damaged and this reading says where.
    snapshot = snapshotter.load_newest(snap_directory, wal.snapshot_positions(wal_dir, disk), disk) or Snapshot()
    return snapshot, log_file.recover(snapshot.index)


def _is_alone(member_id: int, state: State) -> bool:
    return list(state.membership.members) == [member_id]


def _put_in_place(database: DatabaseFile, snapshot: Snapshot, disk: Disk) -> None:
    """Move a received snapshot's database into place. etcd does this last, and may have been stopped before it."""
    received = database.path.with_name(f"{snapshot.index:016x}.snap.db")
    if disk.exists(received) and _index_of(database.path, disk) < snapshot.index:
        database.replace_by(received)
        disk.sync_directory(received.parent)


def _is_made_by(log: RaftLog, state: State) -> bool:
    """Return whether the state results from applying this log's entries.

    This is false for a database that was received right before a crash. The log does not know of it yet, and may end in
    entries that the leader's snapshot was meant to replace.
    """
    return state.applied_index == log.offset or log.match_term(state.applied_index, state.applied_term)


def _seems_made_by(log: RaftLog, state: State) -> bool:
    """Return whether the state certainly or probably results from this log.

    The database of a killed etcd 3.4 is ahead of its log's commit index, and does not record its term.
    """
    return _is_made_by(log, state) or (not state.applied_term and state.applied_index <= log.last_index)


def load_state(
    snap_directory: Path, snapshot: Snapshot, contents: wal.Contents, min_ttl: int, disk: Disk, max_learners: int = 1
) -> State:
    """Load the state from the database and the snapshot. The entries after the snapshot are still to be applied.

    Raises SnapshotError, StartupError.
    """
    state = empty_state(min_ttl)
    state.membership.max_learners = max_learners
    database = snap_directory / "db"
    if disk.exists(database):
        try:
            snapshotter.load_database(database, state, disk)
        except snapshotter.SnapshotError as error:
            raise DamagedDatabase("failed to open database", str(error)) from error
    if state.applied_index < snapshot.index:
        raise DamagedDatabase(
            "failed to recover v3 backend from snapshot",
            "failed to find database snapshot file (snap: snapshot file doesn't exist): "
            f"database {database} is at index {state.applied_index}, older than its snapshot at {snapshot.index}",
        )
    raft_log = RaftLog(snapshot, contents.entries)
    if not state.applied_term and state.applied_index <= max(contents.hard_state.commit, snapshot.index):
        # A database of etcd 3.4 does not record its term. A committed entry has the same term in every log.
        state.applied_term = raft_log.term(state.applied_index) or 0
    if snapshot.index:
        snapshotter.load_v2(state, snapshot)
    if _seems_made_by(raft_log, state):
        _members_of_the_log(state, contents.entries)
    return state


def _members_of_the_log(state: State, entries: list[Entry]) -> None:
    """Rebuild the state's membership from the snapshot and the log, up to the applied index."""
    believed = v2_apply.corrected(state.membership, state.v2)
    for entry in entries:
        if entry.index > state.applied_index:
            break
        if entry.type is not EntryType.NORMAL:
            change, context, _ = raft_codec.conf_change_of(entry)
            # A change that was rejected before is rejected again.
            with contextlib.suppress(membership.MembershipError):
                believed.check_change(change, context)
                believed.apply_change(change, context)
        elif entry.data:
            request = request_of(entry.data)
            believed.version = v2_apply.version_set(request) or believed.version
            if said := v2_apply.attributes_said(request):
                believed.set_attributes(*said)
    if believed.members:
        state.membership = believed
