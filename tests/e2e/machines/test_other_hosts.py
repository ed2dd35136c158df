"""Clusters on hosts that are laid out otherwise than Debian."""

import time
from pathlib import Path

import pytest

from harness.clusters import other_hosts
from harness.images import debian_images

pytestmark = [pytest.mark.root, pytest.mark.needs("unshare", "nsenter", "pivot_root")]

POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "shell"},
    "spec": {
        "shareProcessNamespace": True,
        "containers": [{"name": "shell", "image": "busybox", "command": ["sleep", "600"]}],
    },
}


@pytest.fixture(params=["BUSYBOX", "NIXOS"])
def elsewhere(request, new_cluster, tmp_path):
    changes = getattr(other_hosts, request.param)
    with other_hosts.rearranged(changes, tmp_path, debian_images.busybox_program()) as enter:
        cluster = new_cluster(request.param.lower().replace("_", "-"), as_user=enter)
        yield cluster
        cluster.remove()
        cluster.as_user = ()


def test_pods_run_and_machines_have_their_units_and_commands(elsewhere):
    elsewhere.up("--workers=0")
    elsewhere.kubectl.apply(POD)
    elsewhere.kubectl.wait("condition=Ready", "pod/shell")
    assert elsewhere.kubectl.exec("shell", "cat /proc/1/cmdline") == "/pause\0"
    assert "ExecStart" in elsewhere.on("controlplane", "cat /usr/lib/systemd/system/kubelet.service")
    elsewhere.on("controlplane", "touch /usr/bin/of-machine")
    elsewhere.kubectl.exec("shell", "touch /usr/share/of-pod")  # The root of these hosts is already an overlay.
    for name in ("reboot", "poweroff", "service"):
        assert "kubette" in elsewhere.on("controlplane", f"cat $(which {name})")
    elsewhere("clock", "+10h")
    lead_h = (int(elsewhere.on("controlplane", "date", "+%s")) - time.time()) / 3600
    assert round(lead_h) == 10
    elsewhere("backup", str(elsewhere.directory / "backup.db"))


@pytest.mark.parametrize("elsewhere", ["WITHOUT_CGROUP_V2"], indirect=True)
def test_machines_without_cgroups_of_their_own_leave_the_hosts_alone(elsewhere):
    elsewhere.up("--workers=1")
    for machine in ("controlplane", "node01"):
        kubelet = elsewhere.on(machine, "systemctl show --property=MainPID --value kubelet").strip()
        assert elsewhere.on(machine, f"cat /proc/{kubelet}/cgroup") == Path("/proc/self/cgroup").read_text()
    elsewhere("check", "--for=1s")
