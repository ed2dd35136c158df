"""A used cluster moves to the servers of scripts/servers, by exactly the steps that `kubette export` prints."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from harness.clusters import used_cluster
from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.session import isolation

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.online,  # The first run installs the servers' packages.
    pytest.mark.needs("kubeadm", "debootstrap", "ssh", "micromamba", "openssl", "ctr"),
    pytest.mark.timeout(2400),
]

SCRIPT = Path(__file__).parents[3] / "scripts/servers"
AS_ADMIN = "export KUBECONFIG=/etc/kubernetes/admin.conf"
# Two steps ask for something in words. These commands do it.
BY_HAND = {
    "A CNI plugin": "for ONE in $NAME $CONTROL_PLANES $WORKERS; do ssh $ONE systemctl enable --now pod-network; done",
    "When the webhooks' pods are Ready": "kubectl rollout status deployment/censor --timeout=10m",
}
# pgbench adds each amount to an account, a branch and the history in one transaction.
BOOKS = """select count(*), (table own), (select count(*) > 0 from pgbench_history),
  sum(abalance) = all (select sum(delta) from pgbench_history union select sum(bbalance) from pgbench_branches)
  from pgbench_accounts"""


class Servers:
    def __init__(self, directory, count):
        self.directory = directory
        self.names = [f"server{number}" for number in range(1, count + 1)]

    def __enter__(self):
        up = [SCRIPT, "up", self.directory, "--bare", f"--count={len(self.names)}"]
        subprocess.run([*isolation.outside(), *up], check=True)
        return self

    def __exit__(self, *_):
        subprocess.run([SCRIPT, "down", self.directory], check=True)

    def typed(self, script, name="server1"):
        command = ["ssh", "-F", self.directory / "ssh_config", name, f"set -eo pipefail\n{script}"]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
        return done.stdout.strip()

    def kubectl(self, words):
        return self.typed(f"{AS_ADMIN}; kubectl {words}")

    def copy(self, *paths):
        subprocess.run(["scp", "-F", self.directory / "ssh_config", "-r", *paths, "server1:"], check=True)

    def reboot(self):
        def boot_ids():
            return {self.typed("cat /proc/sys/kernel/random/boot_id", name) for name in self.names}

        before = boot_ids()
        for name in self.names:
            self.typed("systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot", name)
        eventually(boot_ids, before.isdisjoint, timeout_s=300)


def script_of(printed, variables):
    lines = ["set -x", "cd export", variables]
    for step in re.split(r"^\d+\. ", printed.partition("\nSteps\n")[2], flags=re.MULTILINE):
        lines += [command for words, command in BY_HAND.items() if words in step]
        lines += re.findall(r"^ {5}(\S.*)", step, re.MULTILINE)
    return "\n".join(lines)


def export_under_load(old, directory):
    for pod in used_cluster.DATABASES:
        old.kubectl.exec(pod, "pgbench --transactions=5; pgbench --no-vacuum --time=600 --rate=50 >/dev/null 2>&1 &")
    printed = old("export", "--data", str(directory), timeout_s=300)
    old.remove()
    return printed


def assert_everything_works(servers, control_planes):
    def expect(words, output):
        eventually(lambda: servers.kubectl(words), lambda said: said == output, timeout_s=400, what=words)

    ready = "\n".join(f"node/{name} condition met" for name in servers.names)
    expect("wait nodes --all --for=condition=Ready", ready)
    for pod in used_cluster.DATABASES:
        expect(f"exec {pod} -- psql -At -c '{BOOKS}'", f"100000|{pod}|t|t")
    pages = "http://web.default.svc.cluster.local"
    expect(f"exec db-0 -- timeout 10 wget -qO- {pages} {pages}/shared/", "from the image\nfrom the claim")
    expect("get pvc,pv --output=jsonpath={..phase}", "Bound " * 6 + "Available")
    expect("get notes --output=name", "note.example.test/old")
    create = "create --dry-run=server --output=name --filename=- <<<'{}'"
    expect(create.format(json.dumps(used_cluster.note("kind"))), "note.example.test/kind")
    expect(create.format(json.dumps(used_cluster.note("rude"))) + " |& grep -o 'be polite' || true", "be polite")
    expect("get validatingwebhookconfigurations --output=jsonpath={..matchConditions}", "")
    for name in control_planes:
        server = f"--server=https://{name}:6443"
        expect(f"{server} get secret password --template='{{{{base64decode .data.word}}}}'", "grüne Wiese")
        for credentials in ("--client-certificate=user.crt --client-key=user.key", "--token=$(cat token)"):
            user = f"--kubeconfig=/dev/null --certificate-authority=ca.crt {credentials}"
            expect(f"{server} {user} get service web --output=name", "service/web")
    etcdctl = "cd /etc/kubernetes/pki/etcd; etcdctl --cacert=ca.crt --cert=peer.crt --key=peer.key"
    assert servers.typed(f"{etcdctl} member list").count(", started,") == len(control_planes)
    assert servers.typed(f"{etcdctl} get /registry/secrets/default/password | grep -ac k8s:enc:") == "1"


def move(old, directory, count, control_planes, variables):
    printed = export_under_load(old, directory / "export")
    with Servers(directory / "servers", count) as servers:
        servers.copy(*(directory / name for name in ("export", "ca.crt", "user.crt", "user.key", "token")))
        servers.typed(script_of(printed, f"NAME=server1 ADDRESS=198.51.100.11 {variables}"))
        assert_everything_works(servers, servers.names[:control_planes])
        servers.reboot()
        assert_everything_works(servers, servers.names[:control_planes])

        # Nothing of kubette's is left that would hold up a deletion.
        assert "kubette" not in servers.kubectl("get clusterroles,clusterrolebindings --output=name")
        servers.kubectl("create namespace brief")
        servers.kubectl("delete service/web namespace/brief --timeout=3m")
    return printed


def test_the_default_style_moves_with_its_data_and_survives_a_reboot(new_cluster, tmp_path):
    old = new_cluster("default-style")
    old.up(f"--kubernetes-version={apiserver.REAL_RELEASE}")
    used_cluster.encrypt_secrets(old)
    used_cluster.fill(old, tmp_path, censored=["notes"])
    variables = "WORKERS='server2 server3' NEW_NODE01=server3 NEW_NODE02=server2 SHARED_SERVER=server2"
    assert "matchConditions" not in move(old, tmp_path, count=3, control_planes=1, variables=variables)


def test_three_control_planes_of_units_move_although_a_webhook_reviews_its_own_pods(new_cluster, tmp_path):
    old = new_cluster("units")
    old.up("--style=systemd", "--control-planes=3", "--workers=1", f"--kubernetes-version={apiserver.REAL_RELEASE}")
    used_cluster.fill(old, tmp_path, censored=["notes", "pods", "configmaps"])
    variables = (
        "CONTROL_PLANES='server2 server3' ENDPOINT=loadbalancer:8443"
        " WORKERS=server4 NEW_NODE01=server4 SHARED_SERVER=server4"
    )
    move(old, tmp_path, count=4, control_planes=3, variables=variables)


def test_a_machine_with_containerd_moves_to_a_server_of_the_same_name(new_cluster, tmp_path):
    config = {"apiVersion": "kubette.io/v1alpha1", "kind": "Cluster", "kubernetesVersion": apiserver.REAL_RELEASE}
    (tmp_path / "old.json").write_text(
        json.dumps(config | {"machines": [{"role": "control-plane", "name": "server1"}]})
    )
    old = new_cluster("alone")
    old.up("--style=systemd", "--runtime=containerd", f"--config={tmp_path}/old.json")
    used_cluster.fill(old, tmp_path, censored=["notes"])
    move(old, tmp_path, count=1, control_planes=1, variables="NEW_SERVER1=server1")
