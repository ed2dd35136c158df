"""The refusals that the component tests confirm with upstream's kubeadm, run in this process."""

import subprocess
from types import SimpleNamespace

import pytest

from harness.clusters import kubeadm_machine, kubeadm_refusals
from harness.tls.pki import Authority

pytestmark = pytest.mark.root


class Stage(kubeadm_refusals.Stage):
    def __init__(self, machine, authority):
        self.machine = machine
        server = SimpleNamespace(url="https://127.0.0.1:6443", etcd="https://192.0.2.10:2379")
        super().__init__(SimpleNamespace(server=server, port=6443), authority, machine.root, "ours")

    def kubeadm(self, words):
        done = self.machine.run(words, "n\n")
        return subprocess.CompletedProcess(words, done.code, done.out + done.err)

    def reset(self, changes):
        self._stored.clear()
        self.machine.api.objects.clear()
        super().reset(changes)

    def _store(self, path, wanted):
        self.machine.api.put(path, wanted)


@pytest.mark.slow
def test_upgrade_and_join_end_as_upstreams_do(tmp_path):
    with kubeadm_machine.running(tmp_path / "root", kubeadm_refusals.RELEASE) as machine:
        machine.kubelet_works = False
        machine.api.release = kubeadm_refusals.RELEASE
        stage = Stage(machine, Authority(tmp_path, "kubernetes"))
        stage.install()
        wrong = {}
        for name, case in kubeadm_refusals.CASES.items():
            try:
                kubeadm_refusals.check(stage, case)
            except AssertionError as error:
                wrong[name] = str(error)
    assert wrong == {}
