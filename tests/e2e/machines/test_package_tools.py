"""The real apt, and Ansible's modules on top of it, manage a machine's packages without a network."""

import json
import shlex
from collections.abc import Callable, Iterator

import pytest

from e2e.machines.test_server_commands import MACHINE, USER, cluster_of
from harness.clusters.cluster import Cluster
from kubette.machines.packages import real_apt

pytestmark = [
    pytest.mark.root,
    pytest.mark.needs("useradd"),
    pytest.mark.skipif(not real_apt.is_on_host(), reason="the host is not of Debian's family"),
]

SITE = "http://127.0.0.1:8099"
KEYRING = "/etc/apt/keyrings/kubernetes.asc"
OWN_REPOSITORY = rf"""set -e
mkdir -p /srv/own p/DEBIAN
for name in first second; do
  printf 'Package: %s\nVersion: 1+a\nArchitecture: all\nMaintainer: m\nDescription: d\n' $name >p/DEBIAN/control
  [ $name = first ] || echo 'Depends: first, libc6' >>p/DEBIAN/control
  deb=/srv/own/$name+a.deb
  dpkg-deb --build p $deb
  printf 'Filename: %s\nSize: %s\nSHA256: %.64s\n\n' $name+a.deb $(stat -c%s $deb) "$(sha256sum $deb)" |
    cat p/DEBIAN/control - >>/srv/own/Packages
done
cd /srv/own
gpg --batch --passphrase '' --quick-gen-key own ed25519
gpg --armor --export >Release.key
printf 'Date: %s\nSHA256:\n %.64s %s Packages\n' "$(date -Ru)" "$(sha256sum Packages)" $(stat -c%s Packages) |
  gpg --clearsign >InRelease
systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv/own 8099
curl -fsS --retry 9 --retry-connrefused {SITE}/Release.key | gpg --dearmor -o /etc/apt/keyrings/own.gpg
"""


def source(line: str, options: str = f"[signed-by={KEYRING}] ") -> str:
    return f"deb {options}https://pkgs.k8s.io/core:/stable:/{line}/deb/ /"


@pytest.fixture(scope="module", params=["root", *(pytest.param(u, marks=pytest.mark.long) for u in (USER, "nobody"))])
def booted(request: pytest.FixtureRequest, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    with cluster_of(request.param, new_cluster) as cluster:
        cluster.up("--machines-only", "--workers=0", "--kubernetes-version=v1.34.0")
        cluster.typed(MACHINE, OWN_REPOSITORY)
        cluster.typed(MACHINE, "tar -cf apt.tar /etc/apt /var/lib/apt /var/lib/dpkg/status /var/lib/kubette/releases")
        yield cluster


@pytest.fixture
def server(booted: Cluster) -> Cluster:
    booted.typed(MACHINE, "rm -r /etc/apt /var/lib/apt && tar -C / --no-same-owner -xf apt.tar")
    return booted


def play(server: Cluster, changing: list[dict], idle: list[dict]) -> None:
    """Run each changing task in check mode, for real, and again. Then run the tasks that must change nothing."""
    runs = []
    for task in changing:
        runs += [(task | {"check_mode": True}, True), (task, True), (task, False)]
    runs += [(task, False) for task in idle]
    tasks = [
        task | {"name": str(task), "register": "r", "failed_when": f"r is failed or (r is changed) != {changes}"}
        for task, changes in runs
    ]
    playbook = json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": tasks}])
    command = "LC_ALL=C.UTF-8 ansible-playbook -c local -e ansible_python_interpreter=/usr/bin/python3 play.json"
    server.typed(MACHINE, f"echo {shlex.quote(playbook)} >play.json && {command}", timeout_s=900)


def test_a_new_machine_installs_a_pinned_version_without_an_update(server: Cluster) -> None:
    pin = r"printf 'Package: kube*\nPin: version 1.34.2-*\nPin-Priority: 1000\n' >/etc/apt/preferences.d/kubernetes"
    said = server.typed(MACHINE, f"{pin} && apt-get install -y kubeadm kubelet kubectl")
    assert "W: " not in said
    assert "warning" not in said
    assert server.typed(MACHINE, "kubeadm version -o short && kubelet --version") == "v1.34.2\nKubernetes v1.34.2\n"
    server.typed(MACHINE, "kubectl version --client")


def test_apt_says_why_it_refuses(server: Cluster) -> None:
    assert "install it on the host" in server.refused(MACHINE, "apt-get install -y no-such")
    assert "Essential packages" in server.refused(MACHINE, "apt-get remove -y containerd")
    lines = f"{source('v1.35')}\n{source('v1.99')}"
    said = server.refused(MACHINE, f"echo '{lines}' >/etc/apt/sources.list && apt-get update")
    assert "NO_PUBKEY 234654DA9A296436" in said
    assert "kubette has v1.30 to" in said
    retired = "echo deb https://apt.kubernetes.io/ kubernetes-xenial main >/etc/apt/sources.list && apt-get update"
    assert "does not have a Release file" in server.refused(MACHINE, retired)


def test_another_repository_needs_its_own_key(server: Cluster) -> None:
    update = f"echo 'deb [signed-by=%s] {SITE} ./' >/etc/apt/sources.list && apt-get update"
    assert "is not signed" in server.refused(MACHINE, update % "/etc/apt/keyrings/kubette.gpg")
    server.typed(MACHINE, update % "/etc/apt/keyrings/own.gpg")
    assert "Setting up first" in server.typed(MACHINE, "apt-get install -y second")
    assert "Removing first" in server.typed(MACHINE, "apt-get autoremove -y second")


@pytest.mark.needs("ansible-playbook")
def test_ansible_upgrades_held_packages(server: Cluster) -> None:
    changing = [
        {"get_url": {"url": f"{SITE}/Release.key", "dest": KEYRING}},
        {"apt_repository": {"repo": source("v1.35"), "filename": "kubernetes"}},
        {"dpkg_selections": {"name": "kubeadm", "selection": "hold"}},
        {"apt": {"name": ["kubeadm=1.35.1-*", "kubelet=1.35.0-1.1"], "allow_change_held_packages": True}},
    ]
    idle = [
        {"apt": {"name": ["apt-transport-https", "bash"], "update_cache": True}},
        {"package_facts": {}},
        {"assert": {"that": "ansible_facts.packages.kubelet[0].version == '1.35.0-1.1'"}},
    ]
    play(server, changing, idle)
    assert server.typed(MACHINE, "kubeadm version -o short") == "v1.35.1\n"


@pytest.mark.long
@pytest.mark.needs("ansible-playbook")
def test_ansible_installs_downgrades_and_removes(server: Cluster) -> None:
    changing = [
        {"apt_key": {"url": f"{SITE}/Release.key"}},
        {"apt_repository": {"repo": source("v1.34", options=""), "filename": "k8s"}},
        {"apt": {"name": "kubelet", "state": "latest"}},
        {"apt": {"name": "kubelet=1.34.1-1.1", "allow_downgrade": True}},
        {"package": {"name": "kubeadm", "state": "absent"}},
        {"package": {"name": "kubeadm=1.34.*"}},
        {"apt": {"upgrade": "dist"}},
        {"apt": {"deb": "/srv/own/first+a.deb"}},
    ]
    idle = [
        {"apt": {"update_cache": True}},
        {"apt": {"update_cache": True, "cache_valid_time": 3600}},
        {"apt": {"upgrade": "yes"}},
        {"apt": {"autoremove": True}},
    ]
    play(server, changing, idle)
    assert "kube" not in server.typed(MACHINE, "apt list --upgradable")
