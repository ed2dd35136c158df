"""A thing is left over once its pod, or the runtime's record of it, is gone."""

import pytest

from kubette.tools.check import leftovers
from kubette.tools.check.leftovers import Holdings

UID = "c61c75e8-1b8b-4fef-846f-f4bc05302c3b"
SANDBOX = "5122c812" * 8


@pytest.mark.parametrize(
    "thing",
    [
        f"the directory /var/lib/kubelet/pods/{UID}",
        f"the mount /var/lib/kubelet/pods/{UID}/volumes/kubernetes.io~projected/token",
        f"the mount /run/containerd/io.containerd.grpc.v1.cri/sandboxes/{SANDBOX}/shm",
        f"the cgroup /sys/fs/cgroup/kubepods.slice/kubepods-pod{UID.replace('-', '_')}.slice",
        f"the cgroup /sys/fs/cgroup/kubepods.slice/cri-{SANDBOX}.scope",
        f"the firewall table kubette-hostport-{SANDBOX[:12]}",
        f"init's descriptor of /var/log/pods/default_web_{UID}/web/0.log (deleted)",
    ],
)
def test_a_thing_is_left_over_only_after_its_owner_has_gone(thing):
    assert list(leftovers.find(Holdings([thing], [], [SANDBOX], []), {UID})) == []
    assert list(leftovers.find(Holdings([thing], [], [], []), set())) == [thing]


def test_static_pods_and_a_users_interfaces_are_not_left_over():
    held = Holdings([f"the directory /var/lib/kubelet/pods/{UID.replace('-', '')}"], ["eth0", "veth-red"], [], [])
    assert list(leftovers.find(held, set())) == []


def test_each_pod_interface_needs_a_sandbox():
    held = Holdings([], ["veth5122c812", "veth00c0ffee"], [SANDBOX], [])
    assert list(leftovers.find(held, set())) == ["more pod interfaces than sandboxes"]
