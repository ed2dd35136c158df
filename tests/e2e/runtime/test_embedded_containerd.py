"""What guides type for containerd works with the embedded runtime: its config.toml and ctr."""

import json
import re

import pytest

from harness.images.oci_images import Layout, file, layer, skopeo
from harness.processes.eventually import eventually

CONFIG = "/etc/containerd/config.toml"
CTR = "ctr -n k8s.io"


@pytest.fixture(scope="module")
def mine(new_cluster):
    cluster = new_cluster("embedded")
    cluster.boot_prepared(workers=1)
    return cluster


@pytest.mark.needs("skopeo")
def test_ctr_imports_names_and_removes_an_image_on_one_machine(mine, tmp_path):
    image = Layout(tmp_path / "layout").add("one", [layer(file("hello", b"hello"))])
    skopeo("copy", image, f"docker-archive:{mine.home / mine.name}/machines/node01/root/app.tar:example.test/app:1")
    assert "use ctr -n k8s.io" in mine.refused("node01", "ctr images import /root/app.tar")
    said = mine.typed("node01", f"gzip </root/app.tar | {CTR} images import - && {CTR} i tag example.test/app:{{1,2}}")
    assert re.match(r"example.test/app:1 +\tsaved\t\napplication/\S+ sha256:\w+\nImporting\telapsed: ", said)
    mine.typed("node01", f"{CTR} images rm example.test/app:1")
    assert mine.typed("node01", f"{CTR} images ls -q | grep example").split() == ["example.test/app:2"]
    assert mine.typed("node01", "ctr images ls").split()[-1] == "LABELS"
    assert "example.test" not in mine.typed("controlplane", "crictl images")
    assert "example.test" not in mine.typed("node01", f"{CTR} images rm example.test/app:2 >/dev/null; crictl images")


@pytest.mark.needs("skopeo")
def test_ctr_imports_with_the_flags_that_kind_passes(mine, tmp_path):
    image = Layout(tmp_path / "layout").add("one", [layer(file("hello", b"kind"))])
    skopeo("copy", image, f"docker-archive:{mine.home / mine.name}/machines/node01/root/kind.tar:kind.test/app:1")
    load = "ctr --namespace=k8s.io images import --all-platforms --digests {} - </root/kind.tar 2>&1"
    assert "has only overlayfs" in mine.refused("node01", load.format("--snapshotter=zfs"))
    assert "keeps only those for linux/" in mine.refused("node01", load.format("--platform=windows/amd64"))
    assert "no effect" not in mine.typed("node01", load.format("--snapshotter=overlayfs"))
    said = mine.typed("node01", load.format("--label=io.cri-containerd.pinned=pinned --no-unpack"))
    assert said.count("has no effect") == 2
    status = json.loads(mine.typed("node01", "crictl inspecti kind.test/app:1"))["status"]
    assert status["repoTags"] == ["kind.test/app:1"]
    assert re.fullmatch(r"docker.io/library/import-[\d-]{10}@sha256:\w{64}", status["repoDigests"][0])
    mine.typed("node01", f"{CTR} images tag --force {status['id']} kind.test/app:2 && crictl inspecti kind.test/app:2")


@pytest.mark.logs("command failed|unknown service|sandbox image")
def test_settings_take_effect_after_a_restart_or_stop_the_runtime(mine):
    def configure(change):
        return f"containerd config default | sed '{change}' >{CONFIG}; systemctl restart containerd"

    mine.refused("node01", configure("s/overlayfs/zfs/"))
    assert "snapshotter = 'zfs' is not supported" in mine.typed("node01", "journalctl -u containerd")
    mine.typed("node01", f"""echo 'disabled_plugins = ["cri"]' >{CONFIG}; systemctl restart containerd""")
    assert "unknown service runtime.v1.RuntimeService" in mine.refused("node01", "crictl ps")
    mine.typed("node01", configure("s/ports = true/ports = false/") + " kubelet")
    mine.kubectl("run", "web", "--image=nginx", '--overrides={"spec":{"nodeName":"node01"}}')
    mine.kubectl("wait", "--for=condition=Ready", "pod/web", "--timeout=120s")
    assert mine.kubectl("exec", "web", "--", "cat", "/proc/sys/net/ipv4/ip_unprivileged_port_start").strip() == "1024"
    container = mine.typed("node01", f"{CTR} containers ls | grep nginx").split()[0]
    assert container in mine.typed("node01", f"{CTR} tasks ls")
    mine.typed("node01", f"{CTR} tasks kill -s SIGKILL {container}")
    eventually(lambda: container not in mine.typed("node01", f"{CTR} tasks ls -q"))
