"""Lists what `commands.py` times, in the order in which it is typed. Each entry is a script for bash."""

from dataclasses import dataclass
from typing import Literal

NAMESPACE = "filled"
# The first pod serves HTTP behind a Service. The second is its client, and has a long log.
PREPARATION = """
kubectl run web --image=nginx --port=80 --expose
kubectl run client --image=busybox --command -- sh -c 'seq 100000; trap exit TERM; sleep 100000 & wait'
kubectl wait --for=condition=Ready pod/web pod/client --timeout=300s
head -c 20000000 /dev/urandom >large-file
"""
ON_MACHINE = """
export ETCDCTL_CACERT=/etc/kubernetes/pki/etcd/ca.crt
export ETCDCTL_CERT=/etc/kubernetes/pki/etcd/server.crt ETCDCTL_KEY=/etc/kubernetes/pki/etcd/server.key
"""
# These commands of `kubette` have no row.
LEFT_OUT = {
    "check": "It runs for a given time.",
    "explore": "It has a benchmark of its own.",
    "rehearse": "It has a benchmark of its own.",
    "scale-test": "It has a benchmark of its own.",
    "load": "The benchmark of images covers it.",
    "swap": "It needs another program, whose start it awaits.",
}

_FORWARD = """
coproc { exec kubectl port-forward pod/web :80; }; read -r line <&"$COPROC"; address=${line#*from }
for _ in $(seq 20); do curl -sSf "http://${address% -*}"; done; kill "$COPROC_PID"
"""
_PAGE = """
coproc { exec kubette ui --open=false 2>&1; }; until [[ ${line-} =~ http://[^\\ ]+ ]]; do read -r line <&"$COPROC"; done
curl -sSfL "$BASH_REMATCH"; kill "$COPROC_PID"
"""
_FIXTURE = "echo 'def test(kubette_cluster): kubette_cluster()' >test_one.py; pytest -q test_one.py"


@dataclass(frozen=True, slots=True)
class Typed:
    """One row. `before` and `after` run on the host, and are not timed.

    `real` names the judge that can run the same script. A script that `is_costly` is typed only once.
    """

    script: str
    place: Literal["host", "machine", "pod"] = "host"
    title: str = ""
    real: str = ""
    before: str = ""
    after: str = ""
    is_costly: bool = False


def _python(title: str, statement: str) -> Typed:
    script = f"python -c 'import kubette; cluster = kubette.Cluster.open(); {statement}'"
    return Typed(script, title=f"Python: {title}")


def _with_findings(command: str) -> Typed:
    """Return the row of a command whose exit code is 1 if it finds something, such as a Service without pods."""
    return Typed(f"{command} || [ $? = 1 ]", title=command)


ALL = (
    Typed("etcdctl version", real="etcdctl"),
    Typed("kubeadm token generate", real="kubeadm"),
    Typed("etcdctl version", "machine", real="etcdctl"),
    Typed("etcdctl get /registry/namespaces/default", "machine", real="etcdctl"),
    Typed("etcdctl get / --prefix --keys-only", "machine", real="etcdctl"),
    Typed("etcdctl snapshot save /root/snapshot.db", "machine", real="etcdctl"),
    Typed("etcdutl snapshot status /root/snapshot.db", "machine"),
    Typed("kubeadm token generate", "machine", real="kubeadm"),
    Typed("kubeadm token list", "machine", real="kubeadm"),
    Typed("kubeadm certs check-expiration", "machine", real="kubeadm"),
    Typed("kubelet --version", "machine", real="kubelet"),
    Typed("crictl ps", "machine", real="crictl"),
    Typed("crictl images", "machine", real="crictl"),
    Typed("ctr -n k8s.io images ls", "machine"),
    Typed("systemctl status kubelet", "machine"),
    Typed("service kubelet status", "machine"),
    Typed("journalctl -u kubelet -n 50", "machine"),
    Typed("hostnamectl", "machine"),
    Typed("systemd-run --wait true", "machine"),
    Typed("ssh node01 true", "machine"),
    Typed("kubectl get all -A"),
    Typed("kubectl logs client", title="kubectl logs, 100,000 lines"),
    Typed("kubectl exec client -- true"),
    Typed("kubectl cp large-file client:/tmp/file", title="kubectl cp to a pod, 20 MB"),
    Typed("kubectl cp client:/tmp/file copy", title="kubectl cp from a pod, 20 MB"),
    Typed(_FORWARD, title="kubectl port-forward, and 20 requests"),
    Typed("for _ in $(seq 100); do getent hosts web; done", "pod", title="100 lookups of a Service"),
    Typed("curl -sSf 'http://web/?[1-500]' -H 'Connection: close'", "pod", title="500 connections to a Service"),
    _python("open a cluster", "cluster.status()"),
    _python("list the ConfigMaps", f'cluster.list("configmaps", namespace="{NAMESPACE}")'),
    _python("run a command on a machine", 'cluster.machines["node01"].run("true")'),
    Typed(_PAGE, title="kubette ui, until the page is served"),
    Typed("kubette version"),
    Typed("kubette versions"),
    Typed("kubette completion bash"),
    Typed("kubette config schema"),
    Typed("kubette shim kind"),
    Typed("kubette envtest"),
    Typed("kubette go-package package", after="rm -r package"),
    Typed("kubette status"),
    Typed("kubette list"),
    Typed("kubette kubeconfig"),
    Typed("kubette images"),
    Typed("kubette addon list"),
    Typed("kubette lab list"),
    Typed("kubette clock"),
    Typed("kubette abandon"),
    Typed("kubette ssh-config"),
    Typed("kubette ssh node01 -- true"),
    Typed("kubette network run -- true"),
    Typed("kubette logs controlplane kubelet"),
    Typed("kubette trace pod/web"),
    Typed("kubette why pod/web"),
    Typed(
        "kubette at $(cat revision) get pods", before="kubectl get pod web -o jsonpath={..resourceVersion} >revision"
    ),
    _with_findings("kubette audit cis"),
    Typed("kubette report"),
    _with_findings("kubette doctor"),
    Typed("kubette backup"),
    Typed("kubette checkpoint timed", after="kubette checkpoint --delete timed"),
    Typed("kubette rollback saved", before="kubette checkpoint saved", is_costly=True),
    Typed("kubette export exported", is_costly=True),
    Typed("kubette fork second", after="kubette down --name second --purge", is_costly=True),
    Typed("kubette temporary -- true", is_costly=True),
    Typed(_FIXTURE, title="pytest with one test that takes a cluster", is_costly=True),
    Typed("kubette spawn -- true", is_costly=True),
    Typed("kubette chaos restart kubelet node02", after="kubette chaos heal", is_costly=True),
    Typed("kubette machine start node02", before="kubette machine stop node02", is_costly=True),
    Typed("kubette restore --yes"),
    Typed("kubette down", after="kubette up"),
    Typed("kubette up", title="kubette up of a stopped cluster", before="kubette down"),
    Typed(f"kubectl delete namespace {NAMESPACE}", title="deleting the namespace, just after that", is_costly=True),
)
