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
        f"the path /run/netns/cni-{SANDBOX[:32]}",
        f"the path /run/containerd/io.containerd.runtime.v2.task/k8s.io/{SANDBOX}",
        f"the link /var/log/containers/{'a' * 12}_default_web.log to /var/log/pods/default_web_{UID}/web/0.log",
        f"the address /var/lib/cni/networks/kubette/10.244.0.2 of sandbox {SANDBOX}",
        f"the unit cri-{SANDBOX}.scope",
        f"an entry of pod {UID} in /var/lib/kubelet/dra_claims.json",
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


def test_the_rules_of_a_deleted_service_are_left_over():
    rules = [
        '-A KUBE-SERVICES -d 10.96.0.9/32 -m comment --comment "shop/idle:http has no endpoints" -j REJECT',
        '-A KUBE-SEP-ABC -m comment --comment "shop/web" -j DNAT',
        '-A INPUT -m comment --comment "my/own" -j ACCEPT',
    ]
    chains = ["services", "service-0A1B2C3D-shop/db/tcp/", "service-0A1B2C3D-shop/cut-o"]
    held = Holdings([], [], [], [], leftovers.services_in("\n".join(rules), chains))
    found = sorted(leftovers.find(held, set(), {"shop/web"}))
    assert found == ["firewall rules of Service shop/db", "firewall rules of Service shop/idle"]


def test_a_staged_volume_is_left_over_when_no_pod_can_be_using_it():
    held = Holdings([], [], [], [], staged_volumes=["the staged volume"])
    assert list(leftovers.find(held, set())) == ["the staged volume"]
    assert list(leftovers.find(held._replace(has_volume_users=True), set())) == []
