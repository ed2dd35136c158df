"""A cluster of an earlier format is read as it is and migrated before it changes. One of a newer format is refused."""

import fcntl
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import kubette
from harness.clusters import stored_formats
from harness.clusters.cluster import KUBETTE
from harness.images import oci_images
from harness.samples.checkout import ROOT
from kubette.cluster import lifecycle, status
from kubette.cluster.operations import journal, operation
from kubette.cluster.progress import Progress
from kubette.machines import layout, spec
from kubette.machines.disk import pending_objects, seeding
from kubette.machines.errors import OtherBuildError
from kubette.machines.formats import migration
from kubette.machines.host import ownership
from kubette.machines.supervision import image_users
from kubette.oci import index
from kubette.stdx import forking
from kubette.tools.checkpoints import storage
from kubette.tools.lab import attempt

SNAPSHOTS = "var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots"


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("KUBETTE_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    return tmp_path / "home"


def planned(name: str, **keys: object) -> layout.Layout:
    """Return a cluster without machines, whose record has these keys in place of today's `format` and `egress`."""
    cluster_dir = layout.of(name)
    ownership.claim(cluster_dir.root)
    record = spec.plan(name, 1, 1, "v1.37.1").to_json()
    del record["format"], record["egress"]
    cluster_dir.cluster_file.write_text(json.dumps(record | keys))
    return cluster_dir


def without_etcd(archive: str, home: Path) -> layout.Layout:
    cluster_dir = stored_formats.unpack(archive, home)
    for log in list(cluster_dir.root.rglob("*.wal")):  # They are large, and no step touches them.
        log.unlink()
    return cluster_dir


def test_every_earlier_format_has_an_archive_and_a_row_in_the_guide() -> None:
    rows = re.findall(r"^\| (\d+) \|", (ROOT / "HACKING.md").read_text(), re.MULTILINE)
    assert rows == [str(number) for number in range(1, spec.FORMAT + 1)]
    assert {archive.partition("-")[0] for archive in stored_formats.ARCHIVES} >= set(rows[:-1])


@pytest.mark.slow
@pytest.mark.parametrize("archive", ["1", "4-copy"])
def test_reading_and_stopping_change_nothing(archive: str, home: Path) -> None:
    cluster_dir = without_etcd(archive, home)
    cluster_dir.journal_file.touch()
    before = stored_formats.contents(cluster_dir.root)
    assert status.read(cluster_dir)["machines"][0]["name"] == "controlplane"
    lifecycle.stop(cluster_dir)
    assert stored_formats.contents(cluster_dir.root) == before


@pytest.mark.slow
def test_a_migration_that_is_killed_at_any_write_is_finished_by_the_next(home: Path, tmp_path: Path) -> None:
    original = without_etcd("2", tmp_path / "original")
    stored_formats.interrupt_a_restore(original.root)
    original.lab_file.write_text('{"active": "etcd-lost", "hints": 1}')
    (original.machine_root("controlplane") / SNAPSHOTS).mkdir(mode=0o700, parents=True)
    expected = (original.load(), journal.read(original), attempt.read(original))
    results = []
    for writes in itertools.count():
        cluster_dir = layout.Layout(home / str(writes) / "first")
        shutil.copytree(original.root, cluster_dir.root, symlinks=True)
        was_killed = is_killed_after(writes, cluster_dir)
        assert (cluster_dir.load(), journal.read(cluster_dir), attempt.read(cluster_dir)) == expected
        migration.run(cluster_dir)
        assert (cluster_dir.load(), journal.read(cluster_dir), attempt.read(cluster_dir)) == expected
        found = stored_formats.contents(cluster_dir.root)
        results.append({path: facts for path, facts in found.items() if not path.endswith(".tmp")})
        if not was_killed:
            break
    assert len(results) > 7
    assert all(result == results[-1] for result in results)
    machine = cluster_dir.machine_root("controlplane")
    assert cluster_dir.stored_format() == spec.FORMAT
    assert "root/.bashrc" in json.loads((machine / seeding.RECORD).read_text())
    assert (machine / SNAPSHOTS).stat().st_mode & 0o777 == 0o711
    assert "kubeadm:apiserver-kubelet-client" in pending_objects.path(machine).read_text()
    assert [(entry.kind, entry.done) for entry in journal.read(cluster_dir)] == [("restore", ("prepare", "stop"))]


def is_killed_after(writes: int, cluster_dir: layout.Layout) -> bool:
    """Migrate in a child, which ends without any cleanup when it comes to one write more than this."""
    pid = forking.fork()
    if pid:
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        assert code in (0, 9)
        return code == 9
    counter = itertools.count()

    def audit(event: str, _: object) -> None:
        if event in ("os.rename", "os.remove", "os.chmod", "os.mkdir") and next(counter) == writes:
            os._exit(9)

    try:
        sys.dont_write_bytecode = True
        sys.addaudithook(audit)
        migration.run(cluster_dir)
        os._exit(0)
    finally:
        os._exit(1)


def test_the_egress_keeps_its_value_under_its_new_name() -> None:
    cluster_dir = planned("old", wayOut="relay")
    migration.run(cluster_dir)
    record = json.loads(cluster_dir.cluster_file.read_text())
    assert (record["format"], record["egress"], "wayOut" in record) == (spec.FORMAT, "relay", False)


@pytest.mark.parametrize(("release", "is_kept"), [("v1.36.2", True), ("v1.37.1", False)])
def test_a_gate_that_is_now_refused_leaves_the_manifests_and_the_kubelets_file(release: str, is_kept: bool) -> None:
    cluster_dir = planned("old", kubernetesVersion=release)
    gate = "PreventStaticPodAPIReferences"
    flag = f"--feature-gates={gate}=false,WatchList=true"
    container = {"name": "kube-scheduler", "command": ["kube-scheduler", flag]}
    pod = {"kind": "Pod", "metadata": {"name": "kube-scheduler"}, "spec": {"containers": [container]}}
    texts = {
        "controlplane/etc/kubernetes/manifests/kube-scheduler.yaml": (json.dumps(pod), f"{gate}=false,"),
        "node01/var/lib/kubelet/config.yaml": (f"featureGates:\n  {gate}: false\nmaxPods: 9\n", f"  {gate}: false\n"),
    }
    machines = cluster_dir.machine_root("node01").parent
    for name, (text, _) in texts.items():
        (machines / name).parent.mkdir(parents=True)
        (machines / name).write_text(text)
    migration.run(cluster_dir)
    for name, (text, setting) in texts.items():
        assert (machines / name).read_text() == (text if is_kept else text.replace(setting, ""))


def test_typos_that_now_stop_a_unit_are_mended() -> None:
    cluster_dir = planned("old")
    units = cluster_dir.machine_root("controlplane") / "etc/systemd/system"
    (units / "own.service.d").mkdir(parents=True)
    etcd = "[Service]\nExecStart=etcd \\{0}\n  --listen-client-urls=http://a:2379,http://[::1]:2379{1} \\\n  -v\n"
    (units / "etcd.service").write_text(etcd.format(" \t", ","))
    (units / "own.service.d/1.conf").write_bytes(b"# \xff \nExecStart=own \\ \r\n  --list=a:1000,\n")
    migration.run(cluster_dir)
    assert (units / "etcd.service").read_text() == etcd.format("", "")
    assert (units / "own.service.d/1.conf").read_bytes() == b"# \xff \nExecStart=own \\\r\n  --list=a:1000,\n"


def test_operations_that_earlier_releases_have_left_unfinished_can_be_resumed() -> None:
    cluster_dir = planned("old")
    restore = {"snapshot": "/s.db", "identity": "7", "keys": 1, "was_serving": True, "whose": "own", "uid": "u"}
    addition = {"names": ["node01"], "must_finish": False}
    journal.write(cluster_dir, [journal.Entry("restore", "", restore), journal.Entry("machine-add", "", addition)])
    migration.run(cluster_dir)
    commands = [operation.resumed(entry, cluster_dir, Progress()).command() for entry in journal.read(cluster_dir)]
    assert commands == ["restore /s.db", "machine add node01"]


def test_the_records_of_format_1_move_into_the_journal_once() -> None:
    cluster_dir = planned("old", joined=["controlplane", "node01"], leaving=["node01"])
    restore = {"identity": "7", "snapshot": "/s.db", "keys": 1, "done": ["restore", "stop-apiserver"]}
    (cluster_dir.root / "restore.json").write_text(json.dumps(restore))
    for _ in range(2):
        found = [(entry.kind, entry.done) for entry in journal.read(cluster_dir)]
        assert found == [("machine-remove", ("drain",)), ("restore", ("prepare",))]
        lifecycle.stop(cluster_dir)
    lifecycle.abandon(cluster_dir, Progress(), bool, force=True)
    assert journal.read(cluster_dir) == []


def test_nothing_is_migrated_under_a_cluster_that_runs() -> None:
    cluster_dir = planned("old")
    with cluster_dir.lock_file.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        before = stored_formats.contents(cluster_dir.root)
        with pytest.raises(OtherBuildError):
            migration.run(cluster_dir)
    assert stored_formats.contents(cluster_dir.root) == before


@pytest.mark.slow
@pytest.mark.parametrize(
    "line", ["up", "down", "down --purge", "status", "doctor", "fork other", "rollback", "abandon --force", "backup"]
)
def test_a_newer_format_is_refused_before_anything_changes(line: str, home: Path) -> None:
    planned("new", format=spec.FORMAT + 1)
    before = stored_formats.contents(home)
    done = typed(f"{line} --name new")
    assert done.returncode == 1
    assert f"a newer kubette has stored it in format {spec.FORMAT + 1}" in done.stderr
    assert stored_formats.contents(home) == before


@pytest.mark.slow
def test_no_image_is_pruned_beside_a_newer_cluster() -> None:
    planned("new", format=spec.FORMAT + 1)
    done = typed("images --prune")
    assert done.returncode == 1
    assert "a newer kubette has stored it" in done.stderr


@pytest.mark.slow
def test_the_list_has_the_other_clusters_beside_a_newer_one() -> None:
    planned("new", format=spec.FORMAT + 1)
    planned("old")
    done = typed("list")
    assert [line.split()[0] for line in done.stdout.splitlines()] == ["NAME", "old"]
    assert "a newer kubette has stored it" in done.stderr


def typed(line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([KUBETTE, *line.split()], capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.slow
def test_all_machines_and_no_other_cluster_get_what_was_loaded_into_a_cluster(home: Path, tmp_path: Path) -> None:
    old = without_etcd("4-systemd", home)
    first, *others = (user.id for user in image_users.of(old))
    loader = planned("loader", format=spec.FORMAT, egress="auto")
    for name in ("app", "tool", "foreign"):
        oci_images.Layout(tmp_path / name).add("a", [oci_images.layer(oci_images.file("name", name))])
        kubette.Cluster(loader).load(tmp_path / name, tag=f"example.test/{name}:1")
    # An earlier release knew loaded names in the whole store, and did not give them to a machine that was added later.
    document = json.loads((old.image_store / index.FILE).read_text())
    names = index.read(old.image_store).loaded_on([""])
    mine = {name: image for name, image in names.items() if "foreign" not in name}
    held = {image: [name for name in mine if mine[name] == image] for image in mine.values()}
    document = {"images": document["images"], "names": names, "machines": {first: held}}
    (old.image_store / index.FILE).write_text(json.dumps(document))
    checkpoint = storage.find(old, "stored")
    description = json.loads((checkpoint.directory / "checkpoint.json").read_text())
    description["stored_images"][first] = held
    (checkpoint.directory / "checkpoint.json").write_text(json.dumps(description))

    migration.run(old)
    contents = index.read(old.image_store)
    assert len(held) == len(others) == 2
    assert [contents.loaded_on([machine]) for machine in (first, *others)] == [mine] * 3
    assert checkpoint.description().stored_images == contents.machines
    assert contents.names == {}
