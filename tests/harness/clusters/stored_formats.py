"""Stopped clusters of each earlier format, as their releases wrote them. HACKING.md names the commits.

Each has the namespace shop with a deployment, a service, a secret and a cron job. Its backup has the ConfigMap colours,
which was deleted afterwards. From format 2 on, a user has changed some files of the control plane.
Logs, containers, CNI plugins and what was copied from the host, such as its /etc and its packages, are left out.

Archives 1 to 4 had their certificates signed again, to hold as long as their authority. Archive 4 has its machine only
in a packed checkpoint, which was made of the stopped cluster of format 3. Archive 5 is that cluster in format 5,
with a setting for each of four components that stops the real program.

The archives with a word in their name are from version 0.2.0. Their deployment has a volume, and their checkpoint
`stored` has the ConfigMap saved. `4-systemd` has three control planes, and `4-copy` is a copy of a backup.
"""

import hashlib
import json
import tarfile
from pathlib import Path

from harness.samples.checkout import ROOT
from kubette.machines import layout

DIRECTORY = ROOT / "tests/e2e/lifecycle/formats"
ARCHIVES = sorted(path.name.removesuffix(".tar.xz") for path in DIRECTORY.iterdir())


def cluster_name(archive: str) -> str:
    return archive.partition("-")[2] or "first"


def unpack(archive: str, home: Path) -> layout.Layout:
    with tarfile.open(DIRECTORY / f"{archive}.tar.xz") as opened:
        opened.extraction_filter = lambda member, _: member  # The links of a machine lead to places of that machine.
        opened.extractall(home)
    return layout.Layout(home / cluster_name(archive))


def forget_format(cluster_dir: layout.Layout) -> None:
    """Make a cluster look like one of a release that did not record its format."""
    record = json.loads(cluster_dir.cluster_file.read_text())
    del record["format"]
    record["wayOut"] = record.pop("egress")
    cluster_dir.cluster_file.write_text(json.dumps(record))


def interrupt_a_restore(root: Path) -> None:
    """Leave what a restore of format 1 left when it was killed between the two moves of etcd's directory."""
    machine = root / "machines/controlplane"
    (machine / "etc/kubernetes/kubette-restore").mkdir()
    for name in ("etcd.yaml", "kube-apiserver.yaml"):
        (machine / "etc/kubernetes/manifests" / name).rename(machine / "etc/kubernetes/kubette-restore" / name)
    (machine / "var/lib/etcd").rename(machine / "var/lib/etcd-before-7-7")
    (machine / "var/lib/etcd-new-7-7").mkdir()
    done = ["restore", "stop-apiserver", "stop-etcd"]
    (root / "restore.json").write_text(json.dumps({"identity": "7-7", "snapshot": "/gone.db", "keys": 1, "done": done}))


def contents(root: Path) -> dict[str, tuple[int, str]]:
    """Return the mode of each path, and a digest of each file."""
    found = {}
    for path in root.rglob("*"):
        is_file = path.is_file() and not path.is_symlink()
        digest = hashlib.sha1(path.read_bytes()).hexdigest() if is_file else ""
        found[str(path.relative_to(root))] = (path.lstat().st_mode, digest)
    return found
