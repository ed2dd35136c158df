"""`kubette export --data` by an ordinary user. GNU tar and umoci judge the archives, and test_move.py the steps."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness.images import debian_images, oci_images
from harness.processes import users

pytestmark = [pytest.mark.root, pytest.mark.needs("newuidmap", "skopeo", "umoci")]

USER = "kubette-mover"
WRITERS = {"first": "controlplane", "second": "node01"}
# The number goes into three files in turn. So at any instant, each file is at most one ahead of those after it.
COUNT = "while :; do n=$((n+1)); for to in /own/a /shared/$HOSTNAME /own/z; do echo $n >>$to; done; usleep 5000; done"
ODD_FILES = r"""set -e; mkdir -m 700 /own/odd; cd /own/odd
echo secret >private; chmod 400 private; ln private second-name; ln -s /etc/passwd link; mkfifo pipe
echo text >"$(printf 'gr\303\274n \377\n-')"; mkdir -m 1777 empty; chown -Rh 999:4242 .
head -c 30000000 /dev/urandom >large; chmod 6755 large"""


def volume(name, mode):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
    spec["storageClassName"] = "shared" if mode == "ReadWriteMany" else "standard"
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


def writer(name, node):
    claims = {"own": name, "shared": "shared"}
    mounts = [{"name": each, "mountPath": f"/{each}"} for each in claims]
    spec = {
        "nodeSelector": {"kubernetes.io/hostname": node},
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0,
        "volumes": [{"name": each, "persistentVolumeClaim": {"claimName": claim}} for each, claim in claims.items()],
        "containers": [
            {"name": "writer", "image": "layered:1", "command": ["sh", "-c", COUNT], "volumeMounts": mounts}
        ],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.fixture(scope="module")
def mine(new_cluster):
    with users.temporary(USER):
        home = Path(f"~{USER}").expanduser()
        cluster = new_cluster("mine", home, as_user=users.as_user(USER))
        try:
            cluster.up("--workers=1")
            for build in (debian_images.layered, debian_images.redis):
                build(oci_images.Layout(home / build.__name__))
                cluster("load", build.__name__, f"--tag={build.__name__}:1")
            cluster.kubectl.apply(volume("shared", "ReadWriteMany"))
            for name, node in WRITERS.items():
                cluster.kubectl.apply(volume(name, "ReadWriteOnce"), writer(name, node))
            cluster.kubectl.wait("condition=Ready", "pods", "--all", timeout_s=120)
            cluster.kubectl.exec("second", ODD_FILES)
            yield cluster
        finally:
            cluster.remove()


@pytest.fixture(scope="module")
def export(mine):
    mine("export", "--data", "out")
    return mine.directory / "out"


@pytest.fixture(scope="module")
def unpacked(export, tmp_path_factory):
    """The directories of the claims, by their names."""
    root = tmp_path_factory.mktemp("server")
    subprocess.run(["sha256sum", "--check", "SHA256SUMS"], cwd=export, check=True)
    for archive in export.glob("volumes/*.tar"):
        subprocess.run(["tar", "-xpkf", archive], cwd=root, check=True)
    return {path.name.rpartition("_")[2]: path for path in root.glob("var/*/pvc-*")}


def listing(busybox="busybox"):
    described = f"find . -exec {busybox} stat -c '%n %F %a %u:%g %h' {{}} + -type f -exec {busybox} md5sum {{}} +"
    return f"{described} | {busybox} sort | {busybox} cat -v"


def listing_of(directory):
    return subprocess.check_output(listing(debian_images.busybox_program()), shell=True, cwd=directory, text=True)


def assert_unharmed(cluster):
    assert {machine["state"] for machine in cluster.status()["machines"]} == {"running"}
    assert not list(cluster.home.glob("*/machines/*/var/lib/kubette-snapshots/*"))
    assert not list(cluster.directory.glob(".*kubette-draft*"))
    for name in WRITERS:
        cluster.kubectl.exec(name, 'n=$(wc -l </own/a); while [ "$(wc -l </own/a)" = "$n" ]; do usleep 9000; done')


def test_files_keep_their_contents_owners_modes_and_links(mine, export, unpacked):
    assert listing_of(unpacked["second"] / "odd") == mine.kubectl.exec("second", f"cd /own/odd; {listing()}")
    assert os.readlink(unpacked["second"] / "odd/link") == "/etc/passwd"
    files = [path for path in export.rglob("*") if path.is_file()]
    assert {(path.owner(), path.stat().st_mode & 0o777) for path in files} == {(USER, 0o600)}
    assert_unharmed(mine)


def test_all_volumes_show_one_instant_although_pods_write_to_them(unpacked):
    for name in WRITERS:
        files = (unpacked[name] / "a", unpacked["shared"] / name, unpacked[name] / "z")
        first, second, third = (int(file.read_text().split()[-1]) for file in files)
        assert first >= second >= third >= first - 1


@pytest.mark.parametrize("name", ["layered", "redis"])
def test_an_image_has_the_files_and_the_settings_that_were_loaded(mine, export, name, tmp_path):
    oci_images.skopeo("copy", f"docker-archive:{export}/images/loaded.tar:{name}:1", f"oci:{tmp_path}/{name}:{name}")
    found = []
    for side, directory in {"loaded": mine.directory, "exported": tmp_path}.items():
        image = f"{directory}/{name}:{name}"
        subprocess.run(["umoci", "raw", "unpack", f"--image={image}", tmp_path / side], check=True)
        settings = oci_images.skopeo("inspect", "--config", "--format={{.Config}}", f"oci:{image}")
        found.append((settings, listing_of(tmp_path / side)))
    assert found[0] == found[1]


@pytest.mark.parametrize("size", ["100k", "210m"])
def test_a_disk_that_is_too_small_is_named_and_stays_empty(mine, size):
    with tempfile.TemporaryDirectory() as disk:
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "small", disk], check=True)
        try:
            shutil.chown(disk, USER)
            done = mine.run("export", "--data", disk)
            assert os.listdir(disk) == []
        finally:
            subprocess.run(["umount", disk], check=True)
    assert done.returncode == 1
    assert disk in done.stderr
    assert "space" in done.stderr
    assert_unharmed(mine)


@pytest.mark.parametrize("after", ["Copying the volumes", "Pausing their machines"])
def test_ctrl_c_leaves_no_export_and_no_paused_machine(mine, after):
    command = mine.command("export", "--data", "cut")
    with subprocess.Popen(command, env=mine.environment, stderr=subprocess.PIPE, text=True, process_group=0) as process:
        assert any(f"✓ {after}" in line for line in process.stderr)
        os.killpg(process.pid, signal.SIGINT)
        assert "Traceback" not in process.stderr.read()
    assert not (mine.directory / "cut").exists()
    assert_unharmed(mine)


def test_a_machine_that_is_off_is_named_and_its_volumes_move_after_its_start(mine):
    mine("machine", "stop", "node01")
    assert 'machine "node01" is not running, and may hold the volume' in mine.run("export", "--data", "later").stderr
    mine("machine", "start", "node01")
    assert "(claim default/second)" in mine("export", "--data", "later")
    assert (mine.directory / "later/volumes/node01.tar").stat().st_size > 30_000_000
