"""Row K04: kubeadm deploys no kubelet.

It says so when there is none, and when the one that is there does not begin with the machine.
"""

import pytest

from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.host import surroundings
from kubette.kubeadm.phases import preflight
from kubette.kubeadm.phases.context import Context, PhaseError


async def test_a_machine_without_a_kubelet_is_refused(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr("kubette.kubeadm.phases.preflight.shutil.which", lambda program: None)
    monkeypatch.setattr(surroundings, "_has_unit", lambda name: name == "kubelet")
    monkeypatch.setattr(surroundings, "_KUBELET_ENABLED", "/nonexistent/kubelet.service")
    local = Local("node01", "192.168.56.12", ignore_preflight_errors=frozenset({"isprivilegeduser"}))
    with pytest.raises(PhaseError) as refused:
        await preflight.run(Context(Cluster("v1.37.0"), local, print, control_plane=False), joining=True)
    missing = "couldn't get kubelet version: cannot execute 'kubelet --version': executable file not found in $PATH"
    assert f"\t[ERROR KubeletVersion]: {missing}\n" in str(refused.value)
    assert (
        "\t[WARNING Service-kubelet]: kubelet service is not enabled, please run 'systemctl enable kubelet.service'\n"
        in capsys.readouterr().err
    )
