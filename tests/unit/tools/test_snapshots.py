"""Backup and restore: what a machine's files say of its member, what would be lost, what is typed, and what the answers
mean.
"""

import base64
import json
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from kubette.cluster import causes
from kubette.cluster.errors import CommandError
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.machines.abilities import ORDINARY
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.tools.snapshots import loss, plan, reading, restore
from kubette.tools.snapshots.lines import Beside, Call, Line, Until
from kubette.tools.snapshots.member import Directory, Member, Starter

UNIT = """[Service]
ExecStart=/usr/local/bin/etcd \\
  --name ${NODE_NAME} \\
  --cert-file=/etc/etcd/server.crt \\
  --key-file=/etc/etcd/server.key \\
  --trusted-ca-file=/etc/etcd/ca.crt \\
  --client-cert-auth \\
  --initial-advertise-peer-urls https://${INTERNAL_IP}:2380 \\
  --listen-client-urls https://${INTERNAL_IP}:2379,https://127.0.0.1:2379 \\
  --data-dir=/var/lib/etcd-from-backup
"""
DROP_IN = "[Service]\nEnvironment=NODE_NAME=cp02\nEnvironment=INTERNAL_IP=192.168.56.12\n"


def manifest(host_path: str, *more: str) -> str:
    command = [
        "etcd",
        "--name=cp",
        "--data-dir=/var/lib/etcd",
        "--initial-advertise-peer-urls=https://192.168.56.11:2380",
        *more,
    ]
    container = {
        "name": "etcd",
        "command": command,
        "volumeMounts": [{"mountPath": "/var/lib/etcd", "name": "etcd-data"}],
    }
    volumes = [{"name": "etcd-data", "hostPath": {"path": host_path}}]
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "etcd"},
        "spec": {"containers": [container], "volumes": volumes},
    }
    return yaml.safe_dump(pod)


def disk_with(root: Path, files: dict[str, str]) -> Disk:
    for path, text in files.items():
        file = root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    return Disk(root)


def test_a_member_is_read_from_its_unit(tmp_path: Path) -> None:
    files = {"/etc/systemd/system/etcd.service": UNIT, "/etc/systemd/system/etcd.service.d/10-machine.conf": DROP_IN}
    found = reading.read("cp02", disk_with(tmp_path, files))
    assert (found.name, found.starter.is_unit) == ("cp02", True)
    assert found.directories == (Directory("/var/lib/etcd-from-backup"),)
    assert (found.peer_url, found.client_url) == ("https://192.168.56.12:2380", "https://127.0.0.1:2379")
    assert found.certificates == [
        "--cacert=/etc/etcd/ca.crt",
        "--cert=/etc/etcd/server.crt",
        "--key=/etc/etcd/server.key",
    ]


@pytest.mark.parametrize(
    ("flags", "mount_points", "directories"),
    [
        ([], [], [Directory("/mnt/etcd")]),
        (["--data-dir", "/var/lib/etcd/data/"], ["/mnt/etcd"], [Directory("/mnt/etcd/data")]),
        ([], ["/mnt/etcd"], [Directory("/mnt/etcd", is_mount_point=True)]),
        (
            ["--wal-dir=/var/lib/etcd/log"],
            [],
            [Directory("/mnt/etcd/log", "/member/wal"), Directory("/mnt/etcd/member/snap", "/member/snap")],
        ),
        (
            [],
            ["/mnt/etcd/member/wal"],
            [
                Directory("/mnt/etcd/member/wal", "/member/wal", True),
                Directory("/mnt/etcd/member/snap", "/member/snap"),
            ],
        ),
    ],
)
def test_the_data_of_a_static_pod_are_where_its_volume_is(tmp_path, flags, mount_points, directories) -> None:
    disk = disk_with(tmp_path, {f"{MANIFESTS}/store.yml": manifest("/mnt/etcd", *flags)})
    found = reading.read("cp", disk, mount_points)
    assert found.starter == Starter("etcd", False, ("store.yml",))
    assert list(found.directories) == directories


def test_what_cannot_be_restored_is_refused(tmp_path: Path) -> None:
    with pytest.raises(CommandError, match="has no etcd"):
        reading.read("node01", Disk(tmp_path))
    with pytest.raises(CommandError, match=r"cannot read .*/etcd\.yaml"):
        reading.read("cp", disk_with(tmp_path, {f"{MANIFESTS}/etcd.yaml": manifest("/mnt/etcd") + "- x"}))
    disk = disk_with(tmp_path, {f"{MANIFESTS}/etcd.yaml": manifest("/mnt/etcd", "--wal-dir=/only-in-the-pod")})
    assert "hostPath volume" in plan.refusal([reading.read("cp", disk)], {"cp": "running"})


def test_keys_are_objects() -> None:
    for key, resource, name in (
        ("/registry/pods/default/web", "pods", "default/web"),
        ("/registry/services/specs/default/web", "services", "default/web"),
        ("/registry/minions/node01", "nodes", "node01"),
        ("/registry/apiregistration.k8s.io/apiservices/v1.apps", "apiservices.apiregistration.k8s.io", "v1.apps"),
        ("/registry/deployments/default/web", "deployments.apps", "default/web"),
        ("/registry/events/default/web.1", "events", "default/web.1"),
        ("/registry/leases/kube-node-lease/node01", "leases.coordination.k8s.io", "kube-node-lease/node01"),
        ("/registry/masterleases/192.168.56.11", "masterleases", "192.168.56.11"),
        ("/registry/example.com/widgets/default/one", "widgets.example.com", "default/one"),
        ("/registry/example.com/planets/mars", "planets.example.com", "mars"),
        ("mine", "key", "mine"),
    ):
        assert loss.object_of(key) == (resource, name)


def test_what_is_newer_than_the_snapshot_is_named() -> None:
    pods, lease = "/registry/pods/default/", "/registry/leases/kube-node-lease/node01"
    then = {
        f"{pods}kept": (5, 5),
        f"{pods}changed": (6, 6),
        f"{pods}deleted": (7, 7),
        f"{pods}made-again": (8, 8),
        lease: (1, 9),
    }
    now = {
        f"{pods}kept": (5, 5),
        f"{pods}changed": (6, 20),
        f"{pods}new": (21, 21),
        f"{pods}made-again": (22, 22),
        lease: (1, 23),
    }
    found = loss.compare(now, then)
    assert found.created == ["pods default/new"]
    assert found.changed == ["pods default/changed", "pods default/made-again"]
    assert found.deleted == ["pods default/deleted"]
    assert found.restless == {"leases.coordination.k8s.io": 1}
    said = loss.text(found)
    assert "Newer than the snapshot, and lost (1):\n  pods default/new\n" in said
    assert "Also 1 leases.coordination.k8s.io, which change all the time." in said
    assert loss.text(loss.compare(then, then)) == "Nothing is newer than the snapshot."


def test_keys_are_read_from_etcdctls_answer() -> None:
    key = base64.b64encode(b"/registry/pods/default/web").decode()
    answer = {"kvs": [{"key": key, "create_revision": 3, "mod_revision": 4, "version": 2}], "count": 1}
    assert loss.revisions(json.dumps(answer)) == {"/registry/pods/default/web": (3, 4)}
    assert loss.revisions("{}") == {}


def test_a_snapshot_that_is_not_what_etcd_has_is_told() -> None:
    status, live = plan.Status(0xAB, 100, 40, 4096), plan.Sum(100, 0xCD, 10, 30)
    assert plan.difference(status, live, live) == ""
    assert "at revision 99" in plan.difference(status, live, plan.Sum(99, 0xCD, 10, 30))
    assert "29 keys" in plan.difference(status, live, plan.Sum(100, 0xCD, 10, 29))
    assert "hash ce" in plan.difference(status, live, plan.Sum(100, 0xCE, 10, 30))
    assert "at revision 99" in plan.difference(status, None, plan.Sum(99, 0xCD, 10, 30))


def test_a_members_answers_are_read() -> None:
    hashed = (
        '[{"Endpoint":"127.0.0.1:2379","HashKV":{"header":{"revision":3,"raft_term":2},"hash":2587454935,'
        '"compact_revision":-1}}]'
    )
    counted = (
        '{"header":{"revision":3,"raft_term":2},"kvs":[{"key":"YQ==","create_revision":2,"mod_revision":2,'
        '"version":1}],"more":true,"count":2}'
    )
    assert plan.sum_of(hashed, counted) == plan.Sum(3, 2587454935, -1, 2)
    assert plan.status_of('{"hash":171,"revision":3,"totalKey":9,"totalSize":20480}') == plan.Status(171, 3, 9, 20480)


THREE = [
    Member(
        f"cp{n}",
        f"cp{n}",
        Starter("etcd", False, ("etcd.yaml",)),
        (Directory("/var/lib/etcd"),),
        f"https://192.168.56.1{n}:2380",
        "https://127.0.0.1:2379",
        "/ca",
        "/crt",
        "/key",
    )
    for n in (1, 2, 3)
]


def test_no_member_starts_before_all_are_stopped_and_no_server_meanwhile() -> None:
    steps = plan.restore(
        THREE, dict.fromkeys(("cp1", "cp2", "cp3"), Starter("kube-apiserver", True)), "7", 30, plan.Bump()
    )
    assert [step.name for step in steps] == [
        "restore",
        "stop-apiserver",
        "stop-etcd",
        "switch",
        "start-etcd",
        "check",
        "start-apiserver",
    ]
    assert all(step.scripts.keys() == {"cp1", "cp2", "cp3"} for step in steps)
    every = ",".join(f"cp{n}=https://192.168.56.1{n}:2380" for n in (1, 2, 3))
    for machine, script in steps[0].scripts.items():
        (call,) = (line for line in script if isinstance(line, Call))
        assert {f"--name={machine}", f"--initial-cluster={every}", "--initial-cluster-token=restored-7"} <= set(
            call.words
        )
        assert {"--bump-revision=1000000000", "--mark-compacted"} <= set(call.words)


def test_a_member_that_would_come_back_with_old_data_is_in_the_way() -> None:
    assert plan.refusal(THREE, dict.fromkeys(("cp1", "cp2", "cp3"), "running")) == ""
    said = plan.refusal(THREE, {"cp1": "running", "cp2": "off", "cp3": "running"})
    assert 'machine "cp2" is off' in said
    assert "kubette machine start cp2" in said


def test_the_snapshot_is_taken_of_a_member_that_answers() -> None:
    assert plan.chosen(THREE, {"cp1": False, "cp2": True, "cp3": True}).machine == "cp2"
    with pytest.raises(CommandError, match="no member of etcd responds"):
        plan.chosen(THREE, {})


def test_the_folders_are_switched_once_wherever_it_was_interrupted(tmp_path: Path) -> None:
    """The script itself, on real directories: killed before, between and after its two moves."""
    data = tmp_path / "etcd"
    one = Member(
        "cp",
        "cp",
        Starter("etcd", True),
        (Directory(str(data)),),
        "https://192.168.56.11:2380",
        "https://127.0.0.1:2379",
    )
    ((switch,),) = plan.restore([one], {}, "7", 30, plan.Bump())[3].scripts.values()
    assert isinstance(switch, str)
    new, before = tmp_path / "etcd-new-7", Path(*plan.old(one, "7"))
    data.mkdir(), new.mkdir()
    (data / "old").touch(), (new / "new").touch()
    data.rename(before)  # the first move was done
    for _ in range(2):
        subprocess.run(["bash", "-c", switch], check=True)
        assert [path.name for path in data.iterdir()] == ["new"]
        assert [path.name for path in before.iterdir()] == ["old"]
        assert not new.exists()
    (switch_back,) = plan.switch_back_script(one, "7")
    for _ in range(2):
        subprocess.run(["bash", "-c", switch_back], check=True)
        assert [path.name for path in data.iterdir()] == ["old"]
        assert [path.name for path in tmp_path.glob("etcd-abandoned-7.*/*")] == ["new"]


def test_the_data_at_a_mount_point_are_switched_once_wherever_it_was_interrupted(tmp_path: Path) -> None:
    data = tmp_path / "second disk"
    one = Member("cp", "cp", Starter("etcd", True), (Directory(str(data), is_mount_point=True),), "", "")
    ((switch,),) = plan.restore([one], {}, "7", 30, plan.Bump())[3].scripts.values()
    (switch_back,) = plan.switch_back_script(one, "7")
    for path in ("lost+found", "old", ".etcd-before-7.part/moved", ".etcd-new-7/new"):
        (data / path).mkdir(parents=True)
    for script, names in ((switch, ["new"]), (switch_back, ["moved", "old"])):
        for _ in range(2):
            subprocess.run(["bash", "-euc", script], check=True)
            assert sorted(path.name for path in data.glob("[!.]*")) == ["lost+found", *names]
    assert [path.name for path in data.glob(".*/*")] == ["new"]


def carried_out(lines: Sequence[Line]) -> tuple[int, str]:
    """In a process of its own, as on a machine. The program `count` fails when it has arguments."""
    code = f"""import sys
from kubette.cluster.access.calls import Programs
from kubette.tools.snapshots import script
from kubette.tools.snapshots.lines import *
sys.exit(script.carry_out({lines!r}, Programs({{"count": "builtins:len"}})))"""
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=False, start_new_session=True
    )
    return done.returncode, done.stdout + done.stderr


def test_a_script_that_is_told_to_stop_ends_what_its_shell_has_started() -> None:
    # The output ends only when every process has closed it.
    assert carried_out(["(kill $PPID; sleep 10; echo too late) & wait"]) == (1, "")


def test_a_script_ends_at_the_line_that_fails_and_what_runs_beside_ends_with_it(tmp_path: Path) -> None:
    pid, log = tmp_path / "pid", str(tmp_path / "log")
    wait = f"until [ -s {pid} ]; do sleep 0.01; done"
    server = Beside(["bash", "-c", f"echo $$ >{pid}; exec sleep 100"], log)
    assert carried_out([server, wait, Call(["count"]), Call(["count", "x"]), "echo never"]) == (1, "")
    assert not Path("/proc", pid.read_text().strip()).exists()
    # Who waits for a server that has ended is told its last words.
    assert carried_out([Beside(["bash", "-c", "echo no such disk; exit 3"], log), Until(Call(["count", "x"]))]) == (
        1,
        "no such disk\n",
    )


@pytest.mark.parametrize(("is_dry_run", "needed_mb"), [(False, 3 * (3 * 2 + 64) + 64), (True, 5 * 2 + 64 + 64)])
def test_a_restore_says_how_much_room_it_needs_before_it_takes_any(
    is_dry_run: bool, needed_mb: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    snapshot = tmp_path / "snapshot.db"
    snapshot.write_bytes(bytes(2 << 20))
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 30, free=100 << 20))
    monkeypatch.setattr(restore.Restore, "_members", ["one", "two", "three"])
    request = restore.Request(str(snapshot), is_dry_run, confirm=lambda: True)
    operation = restore.Restore(layout.Layout(tmp_path), Progress(), str(snapshot), request)
    with pytest.raises(CommandError, match=f"it needs {needed_mb} MB, and the disk of .* has 100 MB free") as refusal:
        operation.steps()["prepare"]()
    assert causes.explain(refusal.value, tmp_path) is refusal.value


class FakeMachines:
    """Three members with one more key than the snapshot. A script fails if it asks a member that does not respond."""

    def __init__(self, responding: set[str]) -> None:
        self.cluster = SimpleNamespace(
            style="kubeadm", servers=[], nodes=[], ancestor_machine_ids=(), abilities=ORDINARY
        )
        self.responding = responding
        self.restored: list[str] = []
        self.records: dict[str, str] = {}
        self.bumps: set[str] = set()

    def disk(self, machine: str) -> SimpleNamespace:
        return SimpleNamespace(text=lambda _path: self.records.get(machine, ""))

    def healthy(self, members: Sequence[Member]) -> dict[str, bool]:
        return {member.machine: member.machine in self.responding for member in members}

    def carry_out(self, scripts: dict[str, Sequence[Line]]) -> None:
        for machine, lines in scripts.items():
            words = [word for line in lines if isinstance(line, Call) for word in line.words]
            if any(word.endswith(":2379") for word in words) and machine not in self.responding:
                raise CommandError(f"on {machine}: context deadline exceeded")
            if "--mark-compacted" in words:
                self.restored.append(machine)
                self.bumps.update(word for word in words if word.startswith("--bump-revision"))

    def read(self, machine: str, work: str, name: str) -> str:
        names = ["earlier", "later"] if name == plan.NOW else ["earlier"]
        keys = [base64.b64encode(f"/registry/configmaps/default/{name}".encode()).decode() for name in names]
        return json.dumps({"kvs": [{"key": key, "create_revision": 1, "mod_revision": 1} for key in keys]})

    def values(self, machine: str, work: str, of: str, keys: Sequence[str]) -> list[str]:
        return ["{}" for _ in keys]

    def status(self, machine: str, work: str) -> plan.Status:
        return plan.Status(hash=1, revision=1, keys=1, size=1)

    def sum(self, machine: str, work: str, of: str) -> plan.Sum:
        return plan.Sum(revision=1, hash=1, compacted=0, keys=1)

    def bring(self, snapshot: Path, machine: str, work: str) -> None:
        pass

    def clean(self, machines: Sequence[str], work: str) -> None:
        pass


def restore_on(machines: FakeMachines, directory: Path, allow_foreign: bool = True, **recorded) -> restore.Restore:
    snapshot = directory / "snapshot.db"
    snapshot.touch()
    request = restore.Request(str(snapshot), dry_run=False, confirm=lambda: True, allow_foreign=allow_foreign)
    operation = restore.Restore(layout.Layout(directory), Progress(), str(snapshot), request, **recorded)
    operation._machines = machines
    operation._members = THREE
    return operation


@pytest.mark.parametrize(
    ("responding", "said"),
    [
        (set(), "etcd does not respond, so kubette cannot list what would be lost."),
        ({"cp2", "cp3"}, "  configmaps default/later"),
        ({"cp1", "cp2", "cp3"}, "  configmaps default/later"),
    ],
)
def test_a_restore_asks_only_the_members_that_respond_and_restores_all(
    responding: set[str], said: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 40, free=1 << 40))
    machines = FakeMachines(responding)
    machines.records = {"cp1": "damaged", "cp2": "2000000001\n", "cp3": "1000000001\n"}
    operation = restore_on(machines, tmp_path)
    operation.steps()["prepare"]()
    assert machines.bumps == {"--bump-revision=3000000000"}
    assert said in capsys.readouterr().out.splitlines()
    assert machines.restored == ["cp1", "cp2", "cp3"]
    assert operation.was_serving == bool(responding)


def test_a_snapshot_of_unknown_origin_is_refused_although_the_restore_is_confirmed(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 40, free=1 << 40))
    machines = FakeMachines(set())
    with pytest.raises(CommandError, match="cannot tell whether it is a snapshot of another cluster"):
        restore_on(machines, tmp_path, allow_foreign=False).steps()["prepare"]()
    assert machines.restored == []


@pytest.mark.parametrize(
    ("was_serving", "responding", "is_finished"),
    [(False, set(), True), (False, {"cp2", "cp3"}, False), (True, set(), False)],
)
def test_an_interrupted_restore_is_finished_if_the_old_etcd_was_down_and_still_is(
    was_serving: bool, responding: set[str], is_finished: bool, tmp_path: Path
) -> None:
    machines = FakeMachines(responding)
    operation = restore_on(machines, tmp_path, was_serving=was_serving, done=("prepare",), is_resumed=True)
    assert operation.is_committed() == is_finished
