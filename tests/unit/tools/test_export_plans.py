"""What an export does with volumes and webhooks, what it names as left behind, and how it packs files."""

import collections
import io
import os
import subprocess

import pytest

from kubette.api import releases
from kubette.cluster import progress
from kubette.machines import spec
from kubette.stdx import tar
from kubette.tools.export import left_behind, tar_stream, transfer, volumes, webhooks
from kubette.tools.export.facts import Facts


def facts_of(objects, **more):
    cluster = spec.Cluster("a", "v1.34.3", (spec.Machine("controlplane", "control-plane", 0),))
    return Facts(cluster, releases.parse("v1.34.3"), {}, collections.defaultdict(list, objects), **more)


def but_namespaces(*names):
    requirement = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": names}
    return {"namespaceSelector": {"matchExpressions": [requirement]}}


@pytest.mark.parametrize(
    ("resource", "fields", "is_blocking"),
    [
        ("notes", {}, False),
        ("pods", {}, True),
        ("nodes", {}, True),
        ("*", {"failurePolicy": "Ignore"}, True),
        ("configmaps", but_namespaces("hooks"), True),
        ("pods", {"namespaceSelector": {"matchLabels": {"inject": "yes"}}}, False),
        ("pods", {"namespaceSelector": {"matchLabels": {"team": "hooks"}}}, True),
        ("pods", {"objectSelector": {"matchLabels": {"inject": "yes"}}}, False),
    ],
)
def test_only_a_webhook_that_would_stop_the_move_is_turned_off(resource, fields, is_blocking):
    rule = {"apiGroups": ["*"], "operations": ["CREATE"], "resources": [resource]}
    hook = {"name": "a", "failurePolicy": "Fail", "rules": [rule], "clientConfig": {"service": {"namespace": "hooks"}}}
    objects = {
        "mutatingwebhookconfigurations": [{"metadata": {"name": "all"}, "webhooks": [hook | fields]}],
        "namespaces": [{"metadata": {"name": "hooks", "labels": {"team": "hooks"}}}],
    }
    assert bool(webhooks.blocking(facts_of(objects))) == is_blocking


def test_no_volume_is_unpacked_over_the_servers_own_files_or_twice():
    paths = ("/", "/var", "/etc/db", "/var/lib/kubelet/x", "//mnt/data/", "/mnt/data/inner", "/mnt/data2", "/etcetera")
    directories = [volumes.directory_of({"spec": {"hostPath": {"path": path}}}) for path in paths]
    assert volumes.outermost([path for path in directories if path]) == ["/etcetera", "/mnt/data", "/mnt/data2"]


def test_what_would_keep_a_pod_from_running_there_is_named():
    def pod(name, container, owners=({"kind": "ReplicaSet"},), **more):
        metadata = {"name": name, "namespace": "a", "ownerReferences": owners}
        return {"metadata": metadata, "spec": {"nodeName": "node01", "containers": [container], **more}}

    pods = [
        pod("fine", {"image": "localhost/app:1"}),
        pod("pushed", {"image": "localhost:5000/app:1"}),
        pod("pulls", {"image": "app", "imagePullPolicy": "Always"}),
        pod("bare", {"image": "app"}, owners=()),
        pod("pinned", {"image": "app"}, nodeSelector={"kubernetes.io/hostname": "node01"}),
    ]
    node = {
        "metadata": {"name": "node01", "labels": {"kubernetes.io/os": "linux", "disk": "ssd"}},
        "spec": {"taints": [{"key": "gpu", "effect": "NoSchedule"}]},
    }
    loaded = ["localhost/app:1", "docker.io/library/app:latest"]
    groups = left_behind.groups(facts_of({"pods": pods, "nodes": [node]}, loaded_images=loaded, has_data=True))
    named = ["localhost:5000/app:1", "a/pulls: app", "a/bare", "a/pinned", "node01: disk=ssd gpu=:NoSchedule"]
    assert [group.items for group in groups] == [[one] for one in named]


def test_tar_restores_holes_and_attributes(tmp_path):
    source = tmp_path / "source"
    with source.open("wb") as file:
        file.seek(9 << 30)
        file.write(b"far")
        file.truncate(10 << 30)
    try:
        os.setxattr(source, "user.note", b"\xff\0")
    except OSError:
        pytest.skip("this file system has no extended attributes")
    name = "ü" * 100
    archive = b"".join([*tar_stream.Packer(keeps_holes=True).entry(str(source), name), tar.END])
    subprocess.run(["tar", "-x", "--xattrs"], input=archive, cwd=tmp_path, check=True)
    with (tmp_path / name).open("rb") as copy:
        assert os.pread(copy.fileno(), 5, (9 << 30) - 1) == b"\0far\0"
        assert copy.seek(0, os.SEEK_END) == 10 << 30
    assert os.getxattr(tmp_path / name, "user.note") == b"\xff\0"


def test_a_long_copy_shows_how_far_it_has_come(tmp_path, monkeypatch):
    monkeypatch.setattr(progress, "_LOG_PERIOD_S", 0.0)
    output = io.StringIO()
    display = progress.Progress(output)
    with display.phase("Copying"):
        transfer.Transfer(display, tmp_path, 2 * 10**9).count(5 * 10**8)
    assert output.getvalue().startswith(" • Copying … 500 MB of 2,000 MB\n ✓ Copying")
