"""A component's flags and paths are read alike from a disk, a saved /etc/kubernetes and a mirror pod."""

import subprocess
import sys

import pytest
import yaml

from kubette.machines import attachments
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions import static_pods

MANIFEST = """apiVersion: v1
kind: Pod
metadata:
  name: etcd
spec:
  containers:
  - command:
    - etcd
{more}    image: registry.k8s.io/etcd:3.6.4-0
    name: etcd
{after}    volumeMounts:
    - {{name: disk, mountPath: /var/lib/etcd/}}
    - {{name: disk, mountPath: /var/lib/etcd/member/wal, subPath: log}}
    - {{name: scratch, mountPath: /scratch}}
  volumes:
  - {{name: disk, hostPath: {{path: /mnt/etcd}}}}
  - {{name: scratch, emptyDir: {{}}}}
"""


def manifest(*lines, after=""):
    return MANIFEST.format(more="".join(f"    {line}\n" for line in lines), after=after)


def disk_with(root, files):
    for path, text in files.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)
    return Disk(root)


@pytest.mark.parametrize(
    "text",
    [
        manifest("- --name=right"),
        manifest("- --name", "- right"),
        manifest("- --name=wrong", "- --name=right"),
        manifest("# - --name=wrong", "- --name=right", "#- --name=wrong"),
        manifest("- --name=right # --name=wrong"),
        manifest('- "--name=right"'),
        manifest("- --name=wrong", after="    args: [--name, right]\n"),
        manifest("- --name=$(NAME)", after="    env: [{name: NAME, value: right}]\n"),
        manifest("- -c", "- exec etcd --name 'right'").replace("- etcd\n", "- /bin/sh\n"),
        manifest("- --name=right").replace("\n", "\r\n"),
    ],
)
def test_a_flag_is_found_however_it_is_written(tmp_path, text):
    on_disk = disk_with(tmp_path, {"etc/kubernetes/manifests/store.yml": text}).definition("etcd")
    saved = Disk.of_saved(tmp_path / "etc/kubernetes").definition("etcd")
    mirror = static_pods.of_pod(yaml.safe_load(text))
    assert [each.flags for each in (on_disk, saved, mirror)] == [{"name": "right"}] * 3


@pytest.mark.parametrize(
    ("inside", "outside"),
    [
        ("/var/lib/etcd", "/mnt/etcd"),
        ("/var/lib/etcd/data/", "/mnt/etcd/data"),
        ("/var/lib/etcd/member/wal/0.wal", "/mnt/etcd/log/0.wal"),
        ("/var/lib/etcd-other", None),
        ("/scratch/a", None),
    ],
)
def test_a_path_leads_through_the_innermost_volume(inside, outside):
    assert static_pods.of_pod(yaml.safe_load(manifest())).on_machine(inside) == outside


@pytest.mark.parametrize("spec_of_pod", ["3", "{containers: 3}", "{containers: [{command: 3, volumeMounts: [3, {}]}]}"])
def test_a_field_of_the_wrong_type_counts_as_missing(spec_of_pod):
    pod = static_pods.StaticPod(["etcd.yaml"], f"metadata: []\nspec: {spec_of_pod}\n")
    assert (pod.flags, pod.on_machine("/a")) == ({}, None)


def test_the_last_manifest_of_a_pod_counts_as_for_the_kubelet(tmp_path):
    names = ("etcd.yaml", "etcd.yaml.bak", ".etcd.yaml.swp")
    disk = disk_with(tmp_path, {f"etc/kubernetes/manifests/{name}": manifest(f"- --name={name}") for name in names})
    assert disk.definition("etcd").flag("name") == "etcd.yaml.bak"
    assert len(disk.definition("etcd").files) == 2


def test_a_unit_has_its_drop_ins_and_environment_files(tmp_path):
    files = {
        "etc/systemd/system/etcd.service": "[Service]\nExecStart=etcd --name=old\nEnvironmentFile=-/opt/etcd.env\n",
        "etc/systemd/system/etcd.service.d/a.conf": (
            '[Service]\nEnvironment="MORE=--name new" LOG=/wrong\nExecStart=\n'
            "ExecStart=/bin/etcd $MORE \\\n# --name=comment \\\n --wal-dir=${LOG}\n"
        ),
        "opt/etcd.env": "LOG=/fast\nETCD_DATA_DIR='/data'\n",
    }
    disk = disk_with(tmp_path, files)
    assert disk.definition("etcd").flags == {"name": "new", "wal-dir": "/fast"}
    assert disk.etcd_directories() == ("/data/member/snap", "/fast")


def test_a_mounted_directory_is_read_on_the_host(tmp_path):
    disk_with(tmp_path, {"shared/a": "shared", "root/mnt/a": "hidden"})
    assert Disk(tmp_path / "root", [attachments.Mount(str(tmp_path / "shared"), "/mnt")]).text("/mnt/a") == "shared"


def test_the_flags_of_a_plain_manifest_need_no_parser_of_yaml():
    program = f"""import sys
from kubette.program_options.definitions.static_pods import StaticPod
assert StaticPod([], {manifest("- --name=a")!r}).flag("name") == "a" and "yaml" not in sys.modules"""
    subprocess.run([sys.executable, "-c", program], check=True)
