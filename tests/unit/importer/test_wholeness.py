"""A copy counts as whole only if it is, whatever has happened to the backup."""

import contextlib
import gzip
import json
import sqlite3
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from harness.samples import cluster_files as files
from harness.samples.cluster_files import Object, as_json, listed, node, pod, real, secret
from kubette.apimachinery import protobuf_encoding
from kubette.importer import gaps, wholeness
from kubette.importer.reading import inputs
from kubette.importer.survey import Survey

Members = Mapping[str, bytes]

BUDGETS = "poddisruptionbudgets.policy"
SNAPSHOT_CONTENTS = "volumesnapshotcontents.snapshot.storage.k8s.io"
PREFERRED_POD = "nightly/resources/pods/v1-preferredversion/namespaces/shop/a.json"
OBJECTS = {  # by resource, with the part of their key in etcd
    "namespaces": ("namespaces", real("v1", "Namespace", "shop")),
    "nodes": ("minions", node("n")),
    "serviceaccounts": ("serviceaccounts", real("v1", "ServiceAccount", "default", "shop")),
    "configmaps": ("configmaps", real("v1", "ConfigMap", "c", "kube-system", data={"a": "b"})),
    "services": ("services/specs", real("v1", "Service", "s", "shop", spec={"clusterIP": "None"})),
    "clusterroles.rbac.authorization.k8s.io": (
        "clusterroles",
        real("rbac.authorization.k8s.io/v1", "ClusterRole", "r"),
    ),
    "pods": ("pods", pod("a")),
    "secrets": ("secrets", secret("s")),
    BUDGETS: ("poddisruptionbudgets", real("policy/v1", "PodDisruptionBudget", "b", "shop", spec={"minAvailable": 1})),
}
MANIFEST = as_json({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c", "namespace": "kube-system"}})


def key_of(prefix: str, obj: Object) -> str:
    return "/".join(filter(None, ("/registry", prefix, obj["metadata"].get("namespace"), obj["metadata"]["name"])))


WRITES = [(key_of(prefix, obj), obj) for prefix, obj in OBJECTS.values()]
HISTORY = [
    ("/registry/pods/shop/a", pod("a", image="web:0")),
    ("/registry/pods/shop/gone", pod("gone")),
    *WRITES,
    ("/registry/pods/shop/gone", None),
]


def microk8s() -> Members:
    members = {}
    for number, (key, obj) in enumerate(WRITES):
        members[f"backup/{number}.key"] = key.encode()
        members[f"backup/{number}.data"] = protobuf_encoding.encode(obj)
    return members


def velero(spec: Object | None = None, **status: object) -> Members:
    status = {"phase": "Completed", "progress": {"itemsBackedUp": len(OBJECTS)}, **status}
    backup = real("velero.io/v1", "Backup", "nightly", "velero", spec=spec or {}, status=status)
    members = {"velero-backup.json": as_json(backup), "nightly/metadata/version": b"1.1.0\n"}
    for resource, (_, obj) in OBJECTS.items():
        namespace = obj["metadata"].get("namespace")
        item = f"{f'namespaces/{namespace}' if namespace else 'cluster'}/{obj['metadata']['name']}.json"
        for version in ("", "v1-preferredversion/"):
            members[f"nightly/resources/{resource}/{version}{item}"] = as_json(obj)
    return members


def dump(*left_out: str) -> bytes:
    return as_json(listed(*(obj for resource, (_, obj) in OBJECTS.items() if resource not in left_out)))


def read(directory: Path, content: bytes) -> tuple[list[str], Mapping[bytes, object]]:
    """Return the rules of the shortcomings, and the copy's objects."""
    survey = Survey(files.read(directory, content))
    return [one.rule for one in wholeness.shortcomings(survey, gaps.find(survey))], survey.contents.entries


def rules(directory: Path, content: bytes) -> list[str]:
    return read(directory, content)[0]


KINE = files.kine(HISTORY)
BACKUPS = {
    "etcd": {"snapshot.db": files.snapshot(HISTORY), "manifests/c.json": MANIFEST},
    "kine": {**KINE, "manifests/c.json": MANIFEST},
    "MicroK8s": microk8s(),
    "Velero": velero(),
    "bundle": {f"{resource}.json": as_json(listed(obj)) for resource, (_, obj) in OBJECTS.items()},
}
ADDED = {
    "manifest.json": MANIFEST,
    "yesterday.json": as_json(listed(pod("a", image="web:0"), pod("gone"))),
    "yesterday.db": files.snapshot(HISTORY[:-1]),
    "yesterday.sqlite": files.kine(HISTORY)["state.db"],
    "other/resources/pods/namespaces/shop/gone.json": as_json(pod("gone")),
    "nightly/resources/pods/namespaces/shop/gone.json": as_json(pod("gone")),
    "other/0.key": b"/registry/pods/shop/gone",
    f"backup/{len(WRITES)}.data": protobuf_encoding.encode(pod("gone")),
    "core": bytes(range(256)),
}


def flipped(content: bytes, at: int) -> bytes:
    return content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :]


def has_checksum(kind: str, name: str) -> bool:
    """Return whether every change of a bit can show. Velero has no checksum, but saves each object twice."""
    return kind in ("etcd", "Velero") or name.endswith(("-wal", "-shm", ".key"))


def variants(kind: str) -> Iterator[tuple[str, bytes]]:
    """Yield the backup with one member removed, corrupted or added."""
    members = BACKUPS[kind]
    for name, content in members.items():
        yield f"without {name}", files.tar({other: members[other] for other in members if other != name})
        corruptions = {"emptied": b"", "zeroed": bytes(len(content)), "cut": content[: len(content) // 2 - 1]}
        step = len(content) // (20 if len(content) > 4096 else 2) + 1
        for at in range(0, len(content), step) if has_checksum(kind, name) else [0]:
            corruptions[f"flipped at {at}"] = flipped(content, at)
        for how, corrupted in corruptions.items():
            yield f"{name} {how}", files.tar({**members, name: corrupted})
    for name, content in ADDED.items():
        yield f"with {name}", files.tar({**members, name: content})
    packed = gzip.compress(files.tar(members))
    for at in range(0, len(packed), len(packed) // 10):
        yield f"the archive flipped at {at}", flipped(packed, at)


@pytest.mark.parametrize("kind", BACKUPS)
def test_each_kind_of_backup_gives_the_same_whole_copy(tmp_path: Path, kind: str) -> None:
    assert read(tmp_path, files.tar(BACKUPS[kind])) == ([], read(tmp_path, dump())[1])


@pytest.mark.more
@pytest.mark.parametrize("kind", BACKUPS)
def test_a_backup_that_has_lost_gained_or_damaged_a_member_never_passes_for_whole(tmp_path: Path, kind: str) -> None:
    _, whole = read(tmp_path, dump())
    passed_falsely = []
    for what, content in variants(kind):
        with contextlib.suppress(inputs.InputError):
            shortcomings, entries = read(tmp_path, content)
            if not shortcomings and entries != whole:
                passed_falsely.append(what)
    assert passed_falsely == []


@pytest.mark.parametrize(("resource", "rule"), [(BUDGETS, "no-budgets"), ("secrets", "no-secrets")])
def test_a_dump_may_lack_only_what_it_has_asked_for(tmp_path: Path, resource: str, rule: str) -> None:
    def asked(*resources: str, code: int = 0) -> bytes:
        return json.dumps({"listed": ",".join(resources), "exitCode": code}).encode()

    assert rules(tmp_path, dump(resource)) == [rule]
    assert rules(tmp_path, dump(resource) + asked(*OBJECTS.keys() - {resource})) == [rule]
    assert rules(tmp_path, dump(resource) + asked(*OBJECTS)) == []
    assert "partial-dump" in rules(tmp_path, dump() + asked(*OBJECTS, code=1))
    empty = files.typed_list(OBJECTS[resource][1]["kind"])
    assert rules(tmp_path, dump(resource) + as_json(empty)) == []
    assert "partial-dump" in rules(tmp_path, dump(resource) + as_json({**empty, "metadata": {"continue": "x"}}))


def test_an_unreadable_file_may_have_had_budgets(tmp_path: Path) -> None:
    assert rules(tmp_path, files.tar({"a": dump(), "b.json": b"{"})) == ["unreadable-file", "no-budgets"]


@pytest.mark.parametrize(
    ("members", "expected"),
    [
        (velero(phase="PartiallyFailed", errors=3), ["failed-backup", "no-budgets"]),
        (velero(phase="InProgress"), ["failed-backup", "no-budgets"]),
        (velero({"includedNamespaces": ["shop"]}), ["filtered-backup"]),
        (velero({"labelSelector": {"matchLabels": {"a": "b"}}}), ["filtered-backup", "no-budgets"]),
        (velero({"includedNamespaces": ["*"], "excludedResources": ["volumesnapshots.snapshot.storage.k8s.io"]}), []),
        (velero({"excludedClusterScopedResources": [SNAPSHOT_CONTENTS]}), ["filtered-backup"]),
        (velero({"excludedClusterScopedResources": [SNAPSHOT_CONTENTS], "includedClusterScopedResources": ["*"]}), []),
        (velero(progress={"itemsBackedUp": 99}), ["damaged-backup", "no-budgets"]),
        ({**velero(), "velero-backup.json": b"{}"}, ["unknown-outcome"]),
        (velero(errors=1), ["failed-backup", "no-budgets"]),
        (velero(progress={}), ["unknown-outcome"]),
        (velero(progress={"itemsBackedUp": 1}), ["damaged-backup", "no-budgets"]),
        (velero(progress={"itemsBackedUp": 1}, backupItemOperationsAttempted=1), []),
        (velero({"excludedNamespaces": ["shop"]}), ["filtered-backup"]),
        (velero({"includeClusterResources": False}), ["filtered-backup"]),
        ({**velero(), PREFERRED_POD: as_json(pod("a", image="web:2"))}, ["damaged-backup"]),
        ({**velero(), PREFERRED_POD: dump()}, ["unreadable-file", "no-budgets"]),
        ({**velero(), PREFERRED_POD: bytes(9)}, ["unreadable-file", "no-budgets"]),
        ({**velero(), "other.json": as_json(real("example.com/v1", "Backup", "b"))}, []),
        ({**velero(), "other.json": as_json(real("velero.io/v1", "Schedule", "s"))}, []),
    ],
)
def test_veleros_own_record_decides(tmp_path: Path, members: Members, expected: list[str]) -> None:
    assert rules(tmp_path, files.tar(members)) == expected


def test_veleros_record_may_be_an_input_of_its_own(tmp_path: Path) -> None:
    members = dict(velero())
    record = members.pop("velero-backup.json")
    contents = files.read(tmp_path, files.tar(members), record)
    assert (contents.flaws, contents.left_out, len(contents.entries)) == ([], [], len(OBJECTS))


def test_kines_log_is_found_beside_a_database_that_is_named(tmp_path: Path) -> None:
    for suffix in ("-wal", "-shm"):
        (tmp_path / f"input0{suffix}").write_bytes(KINE[f"state.db{suffix}"])
    shortcomings, entries = read(tmp_path, KINE["state.db"])
    assert (shortcomings, len(entries)) == ([], len(OBJECTS))


def test_kines_database_needs_its_log_unless_sqlite_has_saved_it(tmp_path: Path) -> None:
    assert rules(tmp_path, KINE["state.db"]) == ["missing-log"]
    for name, content in KINE.items():
        (tmp_path / name).write_bytes(content)
    with contextlib.closing(sqlite3.connect(tmp_path / "state.db")) as running:
        running.execute("VACUUM INTO ?", [str(tmp_path / "vacuumed")])
        with contextlib.closing(sqlite3.connect(tmp_path / "saved")) as saved:
            running.backup(saved)
    for name in ("vacuumed", "saved"):
        assert read(tmp_path, (tmp_path / name).read_bytes()) == read(tmp_path, dump())


def test_a_log_that_is_cut_between_two_commits_is_noticed_by_its_index(tmp_path: Path) -> None:
    two_frames = KINE["state.db-wal"][: 32 + 2 * (24 + 4096)]
    assert rules(tmp_path, files.tar({**KINE, "state.db-wal": two_frames})) == ["damaged-backup"]


def test_another_programs_sqlite_is_no_moment(tmp_path: Path) -> None:
    other = sqlite3.connect(":memory:")
    other.execute("CREATE TABLE notes (text)")
    content = other.serialize()
    other.close()
    assert rules(tmp_path, files.tar({"notes.db": content, "dump": dump()})) == []
    assert "has no table of kine" in files.refusal(tmp_path, content)


def test_objects_that_never_had_an_original_lack_no_budgets(tmp_path: Path) -> None:
    def rules(*objects: Object) -> list[str]:
        (tmp_path / "objects.json").write_bytes(as_json({"apiVersion": "v1", "kind": "List", "items": objects}))
        survey = Survey(inputs.read([str(tmp_path / "objects.json")]))
        return [one.rule for one in wholeness.shortcomings(survey, gaps.find(survey))]

    def written(kind: str, **metadata: str) -> Object:
        return {"apiVersion": "v1", "kind": kind, "metadata": {"name": "a", **metadata}}

    assert rules(written("Node"), written("Namespace")) == []
    assert "no-budgets" in rules(written("Namespace"))
    assert rules(written("Node", uid="1")) == ["no-secrets", "no-pods", "missing-resources"]
    assert "no-budgets" in rules(written("Node", uid="1", resourceVersion="7"))


def test_only_a_whole_backup_of_velero_shows_that_the_original_has_no_secrets(tmp_path: Path) -> None:
    members = {name: one for name, one in velero(progress={"itemsBackedUp": 8}).items() if "/secrets/" not in name}
    assert rules(tmp_path, files.tar(members)) == []
    del members["velero-backup.json"]
    assert rules(tmp_path, files.tar(members)) == ["unknown-outcome", "no-secrets"]


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        ({"1.key": None, "1.data": None}, "1.key is missing"),
        ({"1.key": None}, "1.key is missing"),
        ({"1.data": None}, "1.data is missing"),
        ({"1.key": b""}, "1.key is empty"),
        ({"1.key": WRITES[0][0].encode()}, "repeats another key"),
    ],
)
def test_a_backup_of_microk8s_needs_both_files_of_each_number(tmp_path: Path, changes: dict, cause: str) -> None:
    members = {**microk8s(), **{f"backup/{name}": content for name, content in changes.items()}}
    contents = files.read(tmp_path, files.tar({name: one for name, one in members.items() if one is not None}))
    (flaw,) = contents.flaws
    assert cause in flaw.cause
    assert not contents.is_whole


def test_files_that_only_have_the_names_of_microk8s_are_no_moment(tmp_path: Path) -> None:
    assert rules(tmp_path, files.tar({"keys/0.key": b"word", "keys/0.data": b"/", "dump": dump()})) == []


FRAME = 32 + 24 + 4096  # where the second frame of a log begins


@pytest.mark.parametrize(
    "log",
    [KINE["state.db-wal"][:9], *(flipped(KINE["state.db-wal"], at) for at in (0, 24, FRAME + 8, FRAME + 99))],
    ids=["cut", "magic", "checksum", "salt", "page"],
)
def test_a_damaged_log_is_noticed_without_its_index(tmp_path: Path, log: bytes) -> None:
    assert rules(tmp_path, files.tar({"state.db": KINE["state.db"], "state.db-wal": log})) == ["damaged-backup"]


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (KINE["state.db"][:20], "is cut off after 20 bytes"),
        (KINE["state.db"][:-1], "does not end with a whole page"),
        (KINE["state.db"].replace(b"/registry/minions/n", b"/registry/minions/m", 1), "fails SQLite's integrity check"),
    ],
    ids=["header", "page", "key"],
)
def test_a_damaged_database_of_kine_is_refused(tmp_path: Path, content: bytes, cause: str) -> None:
    assert cause in files.refusal(tmp_path, content)


def test_a_shortcomings_subject_does_not_have_the_name_of_its_input(tmp_path: Path) -> None:
    for content, subject in ((files.tar({"a": dump(), "x/b.json": b"{"}), "x/b.json"), (KINE["state.db"], "input0")):
        survey = Survey(files.read(tmp_path, content))
        assert wholeness.shortcomings(survey, gaps.find(survey))[0].subject == subject


def test_an_unreadable_file_is_harmless_beside_a_database_or_among_a_nodes_files(tmp_path: Path) -> None:
    assert rules(tmp_path, files.tar({**BACKUPS["etcd"], "b.json": b"{"})) == []
    assert rules(tmp_path, files.tar({"a": dump(), "etc/kubernetes/b.json": b"{"})) == []
    assert "unreadable-file" in rules(tmp_path, files.tar({"a": dump(), "etc/kubernetes/c": MANIFEST, "b.json": b"{"}))


@pytest.mark.parametrize("evidence", [{"listed": "nodes", "exitCode": 0}, files.typed_list("Pod")])
def test_an_excerpt_that_says_what_it_has_may_lack_budgets(tmp_path: Path, evidence: Object) -> None:
    excerpt = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a", "uid": "1"}}
    assert "no-budgets" in rules(tmp_path, as_json(excerpt) + as_json(evidence))


def test_a_nodes_manifest_does_not_make_a_backup_whole(tmp_path: Path) -> None:
    members = {name: one for name, one in velero().items() if "/secrets/" not in name and "backup" not in name}
    written = as_json({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
    assert "secrets" in gaps.find(Survey(files.read(tmp_path, files.tar(members), written))).absent


@pytest.mark.parametrize("evidence", [{"listed": "secrets", "exitCode": 0}, {"apiVersion": "v1", "kind": "SecretList"}])
def test_another_file_may_show_that_there_are_no_secrets(tmp_path: Path, evidence: Object) -> None:
    assert rules(tmp_path, files.tar({"a": dump("secrets"), "b": as_json(evidence)})) == []


def test_a_file_that_cannot_be_unpacked_hides_nothing_of_a_database(tmp_path: Path) -> None:
    assert rules(tmp_path, files.tar({**BACKUPS["etcd"], "b.gz": gzip.compress(dump())[:-4]})) == ["unreadable-file"]
