"""A server's usual daemons run with Debian's own units: kubeadm's recipe for a virtual address, and a registry."""

from pathlib import Path

import pytest

from e2e.machines.test_server_commands import USER, cluster_of
from harness.processes.eventually import eventually

pytestmark = [pytest.mark.root, pytest.mark.needs("keepalived", "haproxy", "docker-registry", "ip", "curl", "openssl")]

BALANCERS = {"node01": 101, "node02": 100}
VIRTUAL = "192.168.56.200"
REGISTRY = "192.168.56.11:5000"
KEEPALIVED = """
global_defs {
  script_user root
}
vrrp_script balancer {
  script "/bin/bash -c ': </dev/tcp/127.0.0.1/8443'"
  interval 1
  timeout 10
  weight -10
}
vrrp_instance api {
  interface eth0
  virtual_router_id 51
  priority %d
  virtual_ipaddress {
    %s
  }
  track_script {
    balancer
  }
}
"""
HAPROXY = """
global
  log /dev/log local0
  chroot /var/lib/haproxy
  maxconn 100
listen api
  bind :8443
  log global
  option tcplog
  timeout connect 5s
  timeout client 1m
  timeout server 1m
  server controlplane 192.168.56.11:6443 check inter 500ms
"""
REGISTRY_CONFIG = """
version: 0.1
storage: {inmemory: {}}
auth: {htpasswd: {realm: shop, path: /dev/null}}
http: {addr: ":5000", tls: {certificate: /root/shop.crt, key: /root/shop.key}}
"""


@pytest.fixture(scope="module", params=["root", pytest.param(USER, marks=pytest.mark.long)])
def servers(request, new_cluster):
    with cluster_of(request.param, new_cluster) as cluster:
        cluster.up("--machines-only", "--workers=2")
        for machine in BALANCERS:
            cluster.typed(machine, "systemctl disable --now kubelet containerd")
        yield cluster


def write(cluster, machine, path, text):
    cluster("ssh", machine, "--", "sh", "-c", f"mkdir -p {Path(path).parent} && cat >{path}", stdin=text)


@pytest.mark.logs("failed to resolve reference")
def test_a_pull_trusts_the_machines_own_store_and_names_a_missing_login(servers):
    def pull_after(change):
        return servers.refused(
            "controlplane", f"{change} && systemctl restart containerd && crictl pull {REGISTRY}/app"
        )

    write(servers, "controlplane", "/root/registry.yaml", REGISTRY_CONFIG)
    start = (
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout shop.key -out shop.crt -subj /CN=shop "
        "-addext subjectAltName=IP:192.168.56.11 && systemd-run -d docker-registry serve registry.yaml && "
        f"curl -sk --noproxy '*' --retry 30 --retry-delay 1 --retry-connrefused https://{REGISTRY}"
    )
    assert "unknown authority" in pull_after(start)
    trust = "cp shop.crt /usr/local/share/ca-certificates && update-ca-certificates"
    assert "no basic auth credentials" in pull_after(trust)
    distrust = "rm /usr/local/share/ca-certificates/shop.crt && update-ca-certificates"
    assert "unknown authority" in pull_after(distrust)
    hosts = f'server = "https://{REGISTRY}"\n[host."https://{REGISTRY}"]\nca = "/root/shop.crt"\n'
    write(servers, "controlplane", f"/etc/containerd/certs.d/{REGISTRY}/hosts.toml", hosts)
    assert "no basic auth credentials" in pull_after("true")


def test_a_scope_holds_its_processes_and_stops_them(servers):
    servers.typed("node01", "setsid -f systemd-run --scope -u job sh -c 'echo begun; exec sleep 999' >out 2>&1")
    eventually(lambda: servers.typed("node01", "cat out"), lambda text: "begun" in text)
    assert "sleep 999" in servers.typed("node01", "systemctl status job.scope | sed 1d")
    servers.typed("node01", "systemctl stop job.scope && ! pgrep -fx 'sleep 999'")


def test_the_virtual_address_of_the_api_fails_over(servers):
    def wait_for_holder(holder, among=tuple(BALANCERS)):
        eventually(lambda: [each for each in among if VIRTUAL in servers.on(each, "ip", "address")], [holder].__eq__)
        command = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 5s get nodes -o name || true"
        eventually(lambda: servers.typed("controlplane", command), lambda text: "node/controlplane" in text)

    for machine, priority in BALANCERS.items():
        write(servers, machine, "/etc/keepalived/keepalived.conf", KEEPALIVED % (priority, VIRTUAL))
        write(servers, machine, "/etc/haproxy/haproxy.cfg", HAPROXY)
        for unit in ("keepalived.service", "haproxy.service"):
            write(servers, machine, f"/etc/systemd/system/{unit}", Path("/lib/systemd/system", unit).read_text())
        servers.typed(machine, "mkdir -p /var/lib/haproxy/dev && systemctl enable --now haproxy keepalived")
    servers.typed("controlplane", f"kubeadm init --control-plane-endpoint {VIRTUAL}:8443 --skip-phases addon")
    servers.typed("node01", "systemctl reload haproxy keepalived")
    wait_for_holder("node01")
    assert "Entering MASTER STATE" in servers.typed("node01", "journalctl -u keepalived")
    assert "api/controlplane" in servers.typed("node01", "journalctl -u haproxy _TRANSPORT=syslog")
    for fault in ("kill", "partition"):
        servers("chaos", fault, "node01")
        wait_for_holder("node02", among=["node02"])
        servers("chaos", "heal")
        wait_for_holder("node01")
    servers.typed("node01", "systemctl stop haproxy")
    wait_for_holder("node02")
