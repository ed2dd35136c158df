"""Names the objects and files that have changed since a checkpoint, as far as a person would care."""

import asyncio
import hashlib
import json
import re
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from kubette.cluster import cluster_copy
from kubette.cluster.errors import ClusterError
from kubette.machines import layout, spec
from kubette.machines.host import packed_tree
from kubette.machines.host.packed_tree import Listing
from kubette.tools.checkpoints import baseline, facts, live_cluster, packing, storage, survey
from kubette.tools.key_space import keys, mirror
from kubette.tools.key_space.keys import KeySpace

ETCD_TIMEOUT_S = 5.0
# The kubelet and the runtime write these by themselves. Only an emptyDir there can hold somebody's data.
_OF_RUNTIME = re.compile(r"/var/lib/(containerd|cni)|/var/log/(pods|containers|journal)")
# Components write these as a consequence of other changes.
_DERIVED = (
    b"controllerrevisions/",
    b"endpointslices/",
    b"events/",
    b"ipaddresses/",
    b"leases/",
    b"ranges/",
    b"replicasets/",
    b"services/endpoints/",
    b"pods/kube-system/",
)
_IN_EVERY_NAMESPACE = (b"/kube-root-ca.crt", b"/default")

_Entries = Mapping[bytes, keys.Entry]


class File(NamedTuple):
    """A changed file. Its `state` sums up its content and its permissions, and is empty if the file is gone."""

    state: str
    is_new: bool


def of_objects(cluster_dir: layout.Layout, since: storage.Stored) -> list[str] | None:
    """Return names such as `configmaps/default/notes`, or None if etcd cannot be compared."""
    names = _compare_keys(cluster_dir, since, _names)
    return None if names is None else names.splitlines()


def digest_of_objects(cluster_dir: layout.Layout, since: storage.Stored) -> str | None:
    """Return a text that changes when a person changes an object, or None if etcd cannot be compared."""
    return _compare_keys(cluster_dir, since, _digest)


def save_keys(cluster_dir: layout.Layout, since: storage.Stored, work: storage.Stored) -> None:
    """Add etcd's keys to the checkpoint `work`, if etcd can be read. A return to it may then need no boot."""

    def write(_space: KeySpace, _old: _Entries, present: _Entries) -> str:
        baseline.write_keys(work.keys, present)
        return ""

    _compare_keys(cluster_dir, since, write)


def _compare_keys(
    cluster_dir: layout.Layout, since: storage.Stored, compare: Callable[[KeySpace, _Entries, _Entries], str]
) -> str | None:
    wanted = baseline.read(since.baseline)
    if wanted is None:
        return None
    space = KeySpace(wanted.etcd_prefix)

    async def work() -> str:
        async with asyncio.timeout(ETCD_TIMEOUT_S), mirror.following(wanted.etcd, space) as etcd:
            return compare(space, wanted.entries, etcd.entries)

    try:
        return live_cluster.at_switch(live_cluster.LiveCluster(cluster_dir, ()), work)
    except ClusterError:
        return None


def _differing_keys(space: KeySpace, old: _Entries, new: _Entries) -> list[bytes]:
    return [key for key in sorted(old.keys() | new.keys()) if space.differs(key, old.get(key), new.get(key))]


def _names(space: KeySpace, old: _Entries, new: _Entries) -> str:
    names = []
    for key in _differing_keys(space, old, new):
        if not space.is_under(key, *_DERIVED) and not key.endswith(_IN_EVERY_NAMESPACE):
            names.append(space.shown(key).replace("minions/", "nodes/").replace("services/specs/", "services/"))
    return "\n".join(names)


def _digest(space: KeySpace, old: _Entries, new: _Entries) -> str:
    digest = hashlib.sha256()
    for key in _differing_keys(space, old, new):
        written = keys.as_written(new.get(key))
        if not space.is_under(key, b"events/", b"ranges/") and written != keys.as_written(old.get(key)):
            digest.update(key + written)
    return digest.hexdigest()


def of_present_files(cluster_dir: layout.Layout, since: storage.Stored) -> dict[str, File]:
    """Return the changed files, under names such as `node01:/etc/hosts`. Those of shared volumes have no machine."""

    def compare() -> dict[str, File]:
        old = _listings(since)
        new = _scanned([*packing.on_disk(cluster_dir), *packing.in_memory(cluster_dir)], old)
        return _differing_files(old, new)

    return _as_owner(cluster_dir, compare)


def of_saved_files(old: storage.Stored, new: storage.Stored) -> dict[str, File]:
    """Like `of_present_files`, for a later checkpoint."""
    return _as_owner(old.cluster_dir, lambda: _differing_files(_listings(old), _listings(new)))


def _as_owner(cluster_dir: layout.Layout, compare: Callable[[], dict[str, File]]) -> dict[str, File]:
    found = json.loads(cluster_copy.as_owner(cluster_dir, "read the files of", lambda _: json.dumps(compare())))
    return {name: File(*file) for name, file in found.items()}


def _listings(stored: storage.Stored) -> dict[str, Listing]:
    return packing.listings(stored) if stored.is_packed() else _scanned(packing.on_disk(stored.disks), {})


def _scanned(trees: Iterable[packing.Tree], known: Mapping[str, Listing]) -> dict[str, Listing]:
    found = {}
    for tree in trees:
        found[tree.name] = packed_tree.Scan(known.get(tree.name, {}), _is_read).run(tree.root, tree.top)
    return found


def _is_read(path: str) -> bool:
    return not survey.is_volatile(path) and not _OF_RUNTIME.fullmatch(path)


def _counts(path: str) -> bool:
    if path.startswith(facts.PODS):
        return bool(facts.IN_EMPTY_DIR.match(path))
    if facts.is_on_desk(path) and not facts.is_below(path, facts.DESK):  # It is only the trace of a login.
        return False
    return not path or (_is_read(path) and _counts(path.rpartition("/")[0]))


def _differing_files(old: Mapping[str, Listing], new: Mapping[str, Listing]) -> dict[str, File]:
    found = {}
    for tree in sorted((old.keys() & new.keys()) - {"clock"}):
        machine = tree.partition("/")[2]
        prefix = f"{machine}:" if machine else f":{spec.SHARED_VOLUMES}"
        for path in old[tree].keys() | new[tree].keys():
            before = old[tree].get(path)
            after = new[tree].get(path)
            if before != after and _state(before) != _state(after) and _counts(path):
                found[prefix + path] = File(_state(after), before is None)
    return found


def _state(entry: packed_tree.Entry | None) -> str:
    return f"{entry.mode:o} {entry.uid} {entry.gid} {entry.size} {entry.content}" if entry else ""
