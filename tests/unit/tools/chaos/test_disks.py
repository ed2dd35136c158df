"""Which files a bad disk hits; files that are damaged, and repaired."""

import pytest

from kubette.cluster import fault_journal
from kubette.cluster.clock.api import Clock
from kubette.machines import layout, spec
from kubette.machines.disk import clock_errors
from kubette.machines.disk import damage as notes
from kubette.machines.tracing import disk_places
from kubette.tools.chaos import disk_faults, names, request
from kubette.tools.chaos.targets import Site

MACHINE = disk_places.parse_mounts(
    "1 0 8:1 /my\\040home/cp / rw - ext4 /dev/sda1 rw\n"
    "2 1 8:1 /my\\040home/shared /var/shared rw shared:1 - ext4 /dev/sda1 rw\n"
    "3 1 0:5 / /tmp rw - tmpfs tmpfs rw\n"
    "4 1 0:6 / /usr rw - overlay overlay rw,lowerdir=/usr,upperdir=/my\\040home/cp/usr,workdir=/b\n"
    "5 1 0:9 / /mnt rw - fuse.sshfs server rw\n"
)
CONTAINER = disk_places.parse_mounts(
    "11 0 0:7 / / rw - overlay overlay rw,lowerdir=4,upperdir=/var/lib/containerd/7,workdir=3\n"
    "12 11 8:1 /my\\040home/cp/var/lib/etcd /data rw - ext4 /dev/sda1 rw\n"
    "13 11 8:1 /my\\040home/cp2 /other rw - ext4 /dev/sda1 rw\n"
    "14 11 8:1 /my\\040home/shared/claim /claim rw - ext4 /dev/sda1 rw\n"
    "15 11 8:1 /my\\040home/cp/var/log/pods /logs rw - ext4 /dev/sda1 rw\n"
    "16 11 0:6 /local /tools rw - overlay overlay rw,lowerdir=/usr,upperdir=/my\\040home/cp/usr,workdir=/b\n"
    "17 11 0:8 / /spare rw - overlay overlay rw,lowerdir=/a,upperdir=/tmp/upper,workdir=/b\n"
)
CONTENT = b"some records" + bytes(3 << 20)


@pytest.mark.parametrize(
    ("mounts", "path", "folders"),
    [
        (MACHINE, "/etc/x", {"/"}),
        (MACHINE, "/var/logs", {"/", "/var"}),
        (MACHINE, "/var/log/x", {"/var/log"}),
        (MACHINE, "/tmp/x", set()),
        (MACHINE, "/mnt/x", set()),
        (MACHINE, "/usr/x", {"/", "/usr"}),
        (CONTAINER, "/var/log/x", {"/", "/var", "/var/lib/containerd"}),
        (CONTAINER, "/data/wal", {"/", "/var", "/var/lib/etcd"}),
        (CONTAINER, "/other/x", set()),
        (CONTAINER, "/claim/x", {"/", "/var"}),
        (CONTAINER, "/logs/x", {"/var/log"}),
        (CONTAINER, "/tools/x", {"/", "/usr"}),
        (CONTAINER, "/spare/x", set()),
    ],
)
def test_a_fault_on_a_directory_covers_its_files_under_any_name(mounts, path, folders):
    covering = set()
    for folder in ("/", "/var", "/var/log", "/var/lib/etcd", "/var/lib/containerd", "/usr"):
        if disk_places.Area(MACHINE, folder).covers(disk_places.mount_at(mounts, path), path):
            covering.add(folder)
    assert covering == folders


@pytest.fixture
def file(tmp_path):
    cluster_dir = layout.Layout(tmp_path)
    cluster_dir.save(spec.plan("some", 1, 0, "v1.34.0"))
    fault_journal.folder(cluster_dir).mkdir()
    cluster_dir.machine_root("controlplane").mkdir(parents=True)
    (path := cluster_dir.machine_root("controlplane") / "log").write_bytes(CONTENT)
    return path


def damage(file, line):
    asked = request.parse(["disk", "cp1", *line.split()])
    fault = {"flip": disk_faults.Flip, "cut": disk_faults.Cut}[asked.mode](Site(layout.Layout(file.parents[2])), asked)
    fault.aim()
    fault.hit()
    return fault


def test_the_seed_flips_one_bit_of_what_was_written_and_healing_flips_it_back(file):
    seen = []
    for seed in (1, 2, 1):
        fault = damage(file, f"flip --path /log --seed {seed}")
        seen.append(file.read_bytes()[:12])
        assert (int.from_bytes(seen[-1]) ^ int.from_bytes(CONTENT[:12])).bit_count() == 1
        fault.undo()
        assert file.read_bytes() == CONTENT
    assert seen[0] == seen[2] != seen[1]


def test_a_cut_takes_the_end_of_what_was_written_and_healing_brings_it_back(file):
    fault = damage(file, "cut --path /log --bytes 3")
    assert file.read_bytes() == b"some reco"
    fault.undo()
    assert file.read_bytes() == CONTENT
    assert not list(file.parents[2].glob("chaos/*"))


@pytest.mark.parametrize("line", ["flip --path /log --offset 10", "cut --path /log --bytes 3"])
def test_healing_leaves_alone_what_was_written_since(file, line):
    fault = damage(file, line)
    assert fault.lapse() == ""
    file.write_bytes(b"some recovery")
    assert "has been overwritten" in fault.lapse()
    assert "left as it is" in fault.undo()
    assert file.read_bytes() == b"some recovery"


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("flip --path /link", "leads off the disk"),
        ("flip --path /../../cluster.json", "has no file"),
        ("flip --path /log --offset 9999999", "has 3145740 bytes"),
        ("cut --path /log --bytes 13", "has 12 bytes"),
        ("cut", "has no log of etcd"),
    ],
)
def test_nothing_is_damaged_but_a_file_of_the_machine(file, line, said):
    outside = file.parents[2] / "cluster.json"
    before = outside.read_bytes()
    file.with_name("link").symlink_to(outside)
    with pytest.raises(names.ChaosError, match=said):
        damage(file, line)
    assert (outside.read_bytes(), file.read_bytes()) == (before, CONTENT)


def test_the_next_start_repairs_damages_that_cover_each_other(file):
    damage(file, "flip --path /log --offset 10")
    damage(file, "cut --path /log --bytes 3")
    damage(file, "flip --path /log --offset 2")
    notes.repair_leftovers(layout.Layout(file.parents[2]))
    assert file.read_bytes() == CONTENT
    assert not list(file.parents[2].glob("chaos/*"))


def test_the_faults_of_a_clock_come_and_go_without_its_own_skew(file):
    cluster_dir = layout.Layout(file.parents[2])
    clock = Clock(cluster_dir)
    clock.skew("cp1", 5)
    clock_errors.add(cluster_dir, "controlplane", "step", 60, 0)
    clock_errors.add(cluster_dir, "controlplane", "drift", 600, 0.001)
    clock.step("1h")
    assert clock_errors.maybe_remove(cluster_dir, "controlplane", "step")
    assert round(clock.offset("cp1")) == 3600 + 605
    clock_errors.remove_all(cluster_dir)
    assert (clock.offset("cp1"), clock.setting("cp1").drift) == (3600 + 5, 0)


def test_healing_leaves_a_clock_that_was_set_since(file):
    cluster_dir = layout.Layout(file.parents[2])
    clock_errors.add(cluster_dir, "controlplane", "step", 60, 0)
    Clock(cluster_dir).skew("cp1")
    assert not clock_errors.maybe_remove(cluster_dir, "controlplane", "step")
    assert Clock(cluster_dir).offset("cp1") == 0
