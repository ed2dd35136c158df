"""The first of the reference servers, on which a trial is a whole upgrade."""

import shlex
import time
from pathlib import Path

import yaml

from harness.session import judges
from judging.upgrades import trials
from judging.upgrades.setups import NODE, Setup
from judging.upgrades.trials import CONFIGURATION, Failure
from reference_servers import fleet

_SETTLING_S = 20  # A component that starts has time to end again.
_READY_S_MAX = 240
_RESET = f"""
kubeadm reset --force
rm -rf /etc/kubernetes/* /var/lib/kubelet/*.yaml {trials.MOVED_ETCD_DATA} /root/chart /root/etcd.db
"""
_IS_HEALTHY = f"""set -ex
systemctl is-active kubelet
kubectl get node {NODE} -o jsonpath={{.status.nodeInfo.kubeletVersion}} | grep -Fx "$(kubeadm version -o short)"
kubectl wait node/{NODE} --for=condition=Ready --timeout=20s
kubectl -n kube-system wait pods --field-selector=spec.nodeName={NODE} --for=condition=Ready --timeout=20s \
  -l 'k8s-app notin (kube-dns), !job-name'
kubectl -n kube-system get pods --field-selector=spec.nodeName={NODE} -l k8s-app=kube-proxy -o yaml |
  grep -F "kube-proxy:$(kubeadm version -o short)"
"""


class WholeServer(trials.Machine):
    """The server. Making this object destroys its cluster."""

    def __init__(self, programs: dict[int, Path], servers: Path) -> None:
        super().__init__(programs)
        self._servers = servers
        self._install(max(programs), "kubeadm")
        self.run(_RESET)

    def shell(self, script: str) -> list[str]:
        return fleet.ssh_command(
            self._servers, NODE, f"KUBECONFIG=/etc/kubernetes/admin.conf bash -c {shlex.quote(script)}"
        )

    def _install(self, minor: int, *programs: str) -> None:
        for program in programs:
            self.run(f"ln -sf /opt/kubernetes/{self.release(minor)}/{program} /usr/bin/{program}")

    def create(self, setup: Setup) -> None:
        if setup.habits and (helm := judges.find("helm")):
            self.run("install /dev/stdin /usr/local/bin/helm", Path(helm).read_bytes())
        self._install(setup.start, "kubeadm", "kubelet", "kubectl")
        # Before 1.32, the preflight of init needs crictl, which the servers lack.
        self.run(f"kubeadm init --config {CONFIGURATION} --skip-phases=preflight")
        self.run("systemctl enable pod-network && systemctl restart pod-network")
        self._wait_healthy()
        if setup.edited_flags or setup.edited_fields or setup.moves_etcd:
            self.edit(setup)
            self.run("systemctl restart kubelet")
            time.sleep(_SETTLING_S)
            self._wait_healthy()

    def upgrade(self, minor: int) -> None:
        self._install(minor, "kubeadm")
        configuration = {
            "apiVersion": "kubeadm.k8s.io/v1beta4",
            "kind": "UpgradeConfiguration",
            "apply": {"kubernetesVersion": self.release(minor)},
            "timeouts": {"upgradeManifests": "3m"},
        }
        self.write(CONFIGURATION, yaml.safe_dump(configuration))
        self.run(f"yes | kubeadm upgrade apply --config {CONFIGURATION}")
        self._install(minor, "kubelet", "kubectl")
        self.run("systemctl restart kubelet")
        time.sleep(_SETTLING_S)
        self._wait_healthy()
        # The other Nodes are only objects, so they are upgraded by a word.
        status = f'{{"status": {{"nodeInfo": {{"kubeletVersion": "{self.release(minor)}"}}}}}}'
        self.run(f"kubectl patch $(kubectl get nodes -o name) --subresource=status -p '{status}'")

    def _wait_healthy(self) -> None:
        deadline = time.monotonic() + _READY_S_MAX
        while True:
            try:
                self.run(_IS_HEALTHY)
                return
            except Failure as failure:
                if time.monotonic() > deadline:
                    log = trials.last_words(self.run("journalctl -u kubelet -o cat --since -1min"))
                    raise Failure(f"the node is not healthy: {failure}; the kubelet says: {log}") from None
            time.sleep(5)
