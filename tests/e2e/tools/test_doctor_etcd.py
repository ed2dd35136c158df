"""The doctor knows etcd's classic accidents, and it accepts the layouts of upstream's guides."""

import json

import pytest

from harness.clusters import doctor_visits
from harness.processes.eventually import eventually

pytestmark = pytest.mark.batch

FIRST = "controlplane"
SECOND = "controlplane02"
MANIFESTS = "/etc/kubernetes/manifests"
PKI = "/etc/kubernetes/pki/etcd"
SUPER_ADMIN = "/etc/kubernetes/super-admin.conf"
SAVE = f"etcdctl --cacert={PKI}/ca.crt --cert={PKI}/server.crt --key={PKI}/server.key snapshot save /root/saved.db"


def about_etcd(cluster):
    report = json.loads(cluster.run("doctor", "--output=json").stdout)
    found = [each for each in (*report["findings"], *report["notes"]) if each["id"].startswith(("etcd", "host-busy"))]
    return {each["id"]: " ".join(map(str, each.values())) for each in found}


def wait_for(cluster, *ids):
    def look():
        # A busy computer can hide a finding, so it matters only when none is expected.
        return {name: text for name, text in about_etcd(cluster).items() if not ids or name != "host-busy"}

    return eventually(look, lambda found: set(found) == set(ids), timeout_s=180)


def stop_etcd(cluster, machine):
    cluster.typed(machine, f"mv {MANIFESTS}/etcd.yaml /root/")
    eventually(lambda: not cluster.on(machine, "crictl", "ps", "-q", "--name=etcd").strip(), timeout_s=120)


def type_remedy(cluster, condition):
    """Wait until the doctor finds nothing but this condition, and type its remedy."""

    def findings():
        found = json.loads(cluster.run("doctor", "--output=json").stdout)["findings"]
        return [each for each in found if each["id"] != "host-busy"]

    (finding,) = eventually(findings, lambda found: [each["id"] for each in found] == [condition], timeout_s=120)
    for command in finding["cure"]["commands"]:
        cluster.typed(command["machine"], command["line"], 120)


def restore(cluster):
    """As in the course, the revision is not bumped and nothing but etcd restarts."""
    cluster.typed(FIRST, "etcdutl snapshot restore /root/saved.db --data-dir=/var/lib/etcd-new")
    cluster.typed(FIRST, f"sed -i 's|path: /var/lib/etcd$|&-new|' {MANIFESTS}/etcd.yaml")


def test_a_restore_without_restarts_leaves_pods_pending_until_the_remedies_are_typed(new_cluster):
    cluster = new_cluster("stale")
    cluster.boot_prepared(workers=1)
    kubectl = cluster.kubectl
    cluster.typed(FIRST, SAVE)
    later = "printf -- '---\\n{apiVersion: v1, kind: ConfigMap, metadata: {name: later-%s}}\\n' $(seq 1500)"
    cluster.typed(FIRST, f"{later} | kubectl create --validate=false -f -", 120)
    restore(cluster)
    eventually(lambda: "NotFound" in kubectl.run("get", "configmap", "later-1").stderr, timeout_s=120)
    kubectl("run", "new", "--image=nginx")
    assert "configmap/later-1\n" in kubectl("get", "configmaps", "-o", "name")
    type_remedy(cluster, "apiserver-stale-after-restore")
    eventually(lambda: kubectl("get", "pods", "-o", "name"), lambda listed: listed == "pod/new\n", timeout_s=120)
    type_remedy(cluster, "clients-stale-after-restore")
    kubectl("wait", "pod/new", "--for=condition=Ready", "--timeout=120s", timeout_s=130)
    doctor_visits.wait_healthy(cluster)
    cluster.remove()


@pytest.mark.long
@pytest.mark.logs("node updates may not change podCIDR", "forbidden")
def test_the_courses_restore_of_a_snapshot_that_was_never_compacted_leaves_the_administrator_forbidden(new_cluster):
    cluster = new_cluster("young")
    cluster.up("--workers=0")
    cluster.typed(FIRST, f"kubectl create configmap saved && {SAVE} && rm -r /var/lib/etcd/member")
    cluster("machine", "reboot", FIRST)
    wait_for(cluster, "etcd-emptied")
    restore(cluster)
    eventually(lambda: cluster.typed(FIRST, f"kubectl --kubeconfig={SUPER_ADMIN} get configmap saved"), timeout_s=120)
    assert "Forbidden" in cluster.kubectl.refused("get", "configmap", "saved")
    type_remedy(cluster, "apiserver-stale-after-restore")
    eventually(lambda: cluster.kubectl("get", "configmap", "saved"), timeout_s=120)
    cluster.remove()


@pytest.mark.logs('nodes .*"controlplane.*" not found')  # The kubelet does not notice that etcd is empty.
def test_a_restored_directory_without_a_volume_is_named(new_cluster):
    cluster = new_cluster("unmounted")
    cluster.up("--workers=0")
    cluster.typed(FIRST, f"{SAVE} && etcdutl snapshot restore /root/saved.db --data-dir=/var/lib/etcd-new")
    cluster.typed(FIRST, f"sed -i '/--data-dir/s/$/-new/' {MANIFESTS}/etcd.yaml")
    asking = ("get", "node", FIRST, "--request-timeout=5s")
    eventually(lambda: "NotFound" in cluster.kubectl.run(*asking).stderr, timeout_s=180)
    (finding,) = wait_for(cluster, "etcd-data-dir-not-mounted").values()
    assert "the mountPath /var/lib/etcd-new" in finding
    cluster.typed(FIRST, f"sed -i 's|ath: /var/lib/etcd$|&-new|' {MANIFESTS}/etcd.yaml")
    eventually(lambda: cluster.kubectl(*asking), timeout_s=180)
    wait_for(cluster)
    cluster.remove()


@pytest.mark.logs("Container kube-apiserver failed (liveness|startup) probe")  # It has no etcd for a long time.
def test_a_lost_quorum_and_members_that_were_restored_alone_are_named(new_cluster):
    cluster = new_cluster("accidents")
    cluster.up("--control-planes=2", "--workers=0")
    wait_for(cluster, "etcd-members-even")
    cluster.typed(FIRST, f"{SAVE} && scp /root/saved.db {SECOND}:/root/")

    cluster.typed(SECOND, f"cp -a {PKI} own && scp {FIRST}:{PKI}/peer.crt {FIRST}:{PKI}/peer.key {PKI}")
    said = eventually(
        lambda: about_etcd(cluster).get("etcd-peer-unreachable", ""), lambda said: "x509" in said, timeout_s=180
    )
    assert f"on {SECOND}: openssl" in said
    cluster.typed(SECOND, f"cp own/peer.* {PKI}")

    stop_etcd(cluster, SECOND)
    (finding,) = wait_for(cluster, "etcd-unavailable").values()
    assert "1 of 2 members respond, and the quorum is 2" in finding
    assert f"these do not respond: {SECOND}" in finding
    stop_etcd(cluster, FIRST)
    cluster.typed(FIRST, f"mv /root/etcd.yaml {MANIFESTS}")
    eventually(lambda: str(about_etcd(cluster)), lambda said: "before it has a leader" in said, timeout_s=180)
    cluster.typed(FIRST, f"sed -i '/--data-dir/a\\    - --force-new-cluster' {MANIFESTS}/etcd.yaml")
    wait_for(cluster, "etcd-still-forced")

    stop_etcd(cluster, FIRST)
    for machine in (FIRST, SECOND):
        cluster.typed(
            machine, "rm -r /var/lib/etcd && etcdutl snapshot restore /root/saved.db --data-dir=/var/lib/etcd"
        )
        cluster.typed(machine, f"sed -i /--force-new-cluster/d /root/etcd.yaml && mv /root/etcd.yaml {MANIFESTS}")
    (finding,) = wait_for(cluster, "etcd-split").values()
    assert "these are 2 separate clusters" in finding
    cluster.remove()


@pytest.mark.parametrize("way", ["variables", "file"])
def test_a_unit_that_has_its_settings_elsewhere_is_asked_too(new_cluster, way):
    cluster = new_cluster(f"by-{way}")
    cluster.up("--workers=0", "--kubernetes-version=1.34")  # Its etcd image has the release of /usr/bin/etcd.
    stop_etcd(cluster, FIRST)
    settings = {
        "name": FIRST,
        "data-dir": "/var/lib/etcd",
        "listen-client-urls": "https://0.0.0.0:2379",
        "advertise-client-urls": "https://127.0.0.1:2379",
    }
    security = {"cert-file": f"{PKI}/server.crt", "key-file": f"{PKI}/server.key", "trusted-ca-file": f"{PKI}/ca.crt"}
    if way == "file":
        text = json.dumps({**settings, "client-transport-security": security})
        service = "ExecStart=/usr/bin/etcd --config-file=/etc/default/etcd"
    else:
        lines = [f"ETCD_{name.upper().replace('-', '_')}={value}" for name, value in (settings | security).items()]
        text = "\n".join(lines)
        service = "EnvironmentFile=/etc/default/etcd\nExecStart=/usr/bin/etcd"
    cluster.typed(FIRST, f"echo '{text}' >/etc/default/etcd")
    cluster.typed(FIRST, f"echo '[Service]\n{service}' >/etc/systemd/system/etcd.service")
    cluster.typed(FIRST, "systemctl daemon-reload && systemctl start etcd")
    eventually(lambda: cluster("doctor"), lambda said: "no failure found" in said, timeout_s=120)
    cluster.typed(FIRST, "chmod 755 /var/lib/etcd")
    wait_for(cluster, "etcd-data-dir-open")
    cluster.remove()


def test_an_external_etcd_under_standalone_kubelets_is_healthy(new_cluster):
    cluster = new_cluster("apart")
    cluster.up("--machines-only", "--workers=3")
    addresses = {name: cluster.on(name, "hostname", "-i").strip() for name in ("node01", "node02", "node03")}
    peers = ",".join(f"{name}=https://{address}:2380" for name, address in addresses.items())
    kubelet = "--address=127.0.0.1 --pod-manifest-path=/etc/kubernetes/manifests"
    drop_in = "/etc/systemd/system/kubelet.service.d/20-etcd.conf"

    def configure(machine, etcd, **others):
        settings = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration", "etcd": etcd, **others}
        cluster.typed(machine, f"echo '{json.dumps(settings)}' >/root/kubeadm.yaml")

    cluster.typed(FIRST, "kubeadm init phase certs etcd-ca && kubeadm init phase certs apiserver-etcd-client")
    for name, address in addresses.items():
        flags = {"initial-cluster": peers, "listen-client-urls": f"https://{address}:2379"}
        configure(name, {"local": {"extraArgs": [{"name": flag, "value": value} for flag, value in flags.items()]}})
        steps = [
            f"mkdir -p {PKI} $(dirname {drop_in})",
            f"scp {FIRST}:{PKI}/ca.crt {FIRST}:{PKI}/ca.key {PKI}",
            "kubeadm init phase certs etcd-server --config=/root/kubeadm.yaml",
            "kubeadm init phase certs etcd-peer --config=/root/kubeadm.yaml",
            "kubeadm init phase etcd local --config=/root/kubeadm.yaml",
            f"rm {PKI}/ca.key",
            f"echo '[Service]\nExecStart=\nExecStart=/usr/bin/kubelet {kubelet}' >{drop_in}",
            "systemctl daemon-reload && systemctl enable kubelet && systemctl restart kubelet",
        ]
        cluster.typed(name, " && ".join(steps))
    external = {
        "endpoints": [f"https://{address}:2379" for address in addresses.values()],
        "caFile": f"{PKI}/ca.crt",
        "certFile": "/etc/kubernetes/pki/apiserver-etcd-client.crt",
        "keyFile": "/etc/kubernetes/pki/apiserver-etcd-client.key",
    }
    configure(FIRST, {"external": external}, networking={"podSubnet": "10.244.0.0/16"})
    cluster.typed(FIRST, "systemctl enable kubelet && kubeadm init --config=/root/kubeadm.yaml")
    said = eventually(lambda: cluster("doctor"), lambda said: "no failure found" in said, timeout_s=120)
    assert "node-not-joined" not in said
    stop_etcd(cluster, "node02")
    (finding,) = wait_for(cluster, "etcd-member-unreachable").values()
    assert "2 of 3 voting members respond, and the quorum is 2, so no more may be lost" in finding
    cluster.remove()
