"""Flags of the controller manager, the scheduler and kube-proxy that guides use, and the JSON log format."""

import json
from pathlib import Path

import pytest

from kubette.component_base import logs, run
from kubette.component_base.run import StartupError
from kubette.kube_scheduler import config as scheduler
from kubette.program_options.kube_controller_manager import checks, signing_files
from kubette.program_options.kube_controller_manager import options as controller_manager_options
from kubette.program_options.kube_proxy import config as proxy
from kubette.program_options.kube_scheduler import options as scheduler_options


def test_a_signer_may_have_a_ca_of_its_own(tmp_path: Path) -> None:
    ca = tmp_path / "ca.pem"
    ca.touch()
    own = [f"--cluster-signing-kubelet-serving-{kind}-file={ca}" for kind in ("cert", "key")]
    options = controller_manager_options.flag_set().parse(own)
    assert "certificatesigningrequest-signing-controller" in [one.name for one in checks.validate(options, 38)]
    assert list(signing_files.by_signer(options)) == ["kubernetes.io/kubelet-serving"]
    shared = [f"--cluster-signing-{kind}-file={ca}" for kind in ("cert", "key")]
    with pytest.raises(StartupError, match="at the same time"):
        checks.validate(controller_manager_options.flag_set().parse([*own, *shared]), 38)


def test_flags_set_what_the_configuration_files_set() -> None:
    assert scheduler.load(scheduler_options.flag_set().parse(["--kube-api-qps=5"])).writes_per_s == 5
    settings = proxy.load(proxy.flag_set().parse(["--iptables-localhost-nodeports=false", "--metrics-port=9"]))
    assert not settings.localhost_node_ports
    assert settings.metrics_address == "127.0.0.1:9"


def test_a_field_without_effect_must_still_have_its_type(tmp_path: Path) -> None:
    (tmp_path / "proxy.yaml").write_text(
        "apiVersion: kubeproxy.config.k8s.io/v1alpha1\nkind: KubeProxyConfiguration\nconntrack: {min: many}"
    )
    with pytest.raises(StartupError, match=r"conntrack\.min: .* must be an integer"):
        proxy.load(proxy.flag_set().parse([f"--config={tmp_path}/proxy.yaml"]))


def test_the_log_can_be_json(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    async def serve(options: object) -> None:
        raise StartupError("no reason")

    monkeypatch.setattr(run, "set_title", lambda *_: None)
    monkeypatch.setattr(logs, "_sink", None)  # This restores the sink after the test.
    assert run.run(scheduler_options.flag_set(), ["--logging-format=json"], serve) == 1
    line = json.loads(capsys.readouterr().err)
    assert (line["msg"], line["err"]) == ("command failed", "no reason")
