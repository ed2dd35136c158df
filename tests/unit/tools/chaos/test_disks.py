"""Which files a bad disk hits; files that are damaged, and repaired."""

import pytest

from kubette.cluster import fault_journal
from kubette.machines import layout, spec
from kubette.tools.chaos import disk_calls, disk_faults, names, request
from kubette.tools.chaos.targets import Site

MOUNTS = disk_calls.parse_mounts(
    "1 0 8:1 /my\\040home/cp / rw - ext4 /dev/sda1 rw\n"
    "2 1 8:1 /my\\040home/cp/var/lib/etcd /data rw - ext4 /dev/sda1 rw\n"
    "3 1 8:1 /my\\040home/cp2 /other rw - ext4 /dev/sda1 rw\n"
    "4 1 0:5 / /tmp rw - tmpfs tmpfs rw\n"
    "5 1 0:6 / /usr rw shared:1 - overlay overlay rw,lowerdir=/a,upperdir=/var/lib/containerd/7,workdir=/b\n"
)
CONTENT = b"some records" + bytes(3 << 20)


@pytest.mark.parametrize(
    ("mount", "path", "on_machine"),
    [
        (1, "/", "/"),
        (1, "/etc/x", "/etc/x"),
        (2, "/data/wal", "/var/lib/etcd/wal"),
        (3, "/other/x", ""),
        (4, "/tmp/x", ""),
        (5, "/usr/x", "/var/lib/containerd/7/x"),
    ],
)
def test_a_container_s_file_is_found_on_its_machine(mount, path, on_machine):
    assert disk_calls.on_machine(MOUNTS[1], MOUNTS[mount], path) == on_machine


def test_logs_are_spared_unless_they_are_named():
    assert [disk_calls.is_hit(path, "/") for path in ("/var/lib/x", "/var/log/x", "/var/logs", "")] == [
        True,
        False,
        True,
        False,
    ]
    assert [disk_calls.is_hit(path, "/var/log") for path in ("/var/lib/x", "/var/log/x")] == [False, True]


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
    file.write_bytes(b"some recovery")
    assert "left as it is" in fault.undo()
    assert file.read_bytes() == b"some recovery"


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("flip --path /link", "leads off the disk"),
        ("flip --path /../../cluster.json", "has no file"),
        ("flip --path /log --offset 9999999", "has 3145740 bytes"),
        ("cut --path /log --bytes 13", "has 12 bytes"),
        ("cut", "has no etcd"),
    ],
)
def test_nothing_is_damaged_but_a_file_of_the_machine(file, line, said):
    outside = file.parents[2] / "cluster.json"
    before = outside.read_bytes()
    file.with_name("link").symlink_to(outside)
    with pytest.raises(names.ChaosError, match=said):
        damage(file, line)
    assert (outside.read_bytes(), file.read_bytes()) == (before, CONTENT)
