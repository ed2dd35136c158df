"""The container runtime's socket of one machine: init and join tell its kubelet, and an upgrade leaves it as it is."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from kubette.api import releases
from kubette.component_base import version
from kubette.kubeadm import release_words
from kubette.kubeadm.configuration import config, kubelet_config
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.phases import kubelet_start, upgrade, workflow
from kubette.kubeadm.phases.context import Context

SOCKET = "unix:///run/other.sock"


class Api:
    """The cluster, which knows no machine's socket."""

    async def get(self, *_: str) -> dict[str, Any]:
        return {"data": {"kubelet": yaml.safe_dump(kubelet_config.kubelet_configuration(Cluster("v1.37.0")))}}

    async def patch(self, *_: object) -> None:
        """Take the removal of the Node's annotation."""


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Its /var/lib/kubelet."""
    monkeypatch.setattr(config, "KUBELET_DIR", str(tmp_path))
    monkeypatch.setattr(config, "KUBERNETES_DIR", str(tmp_path / "kubernetes"))
    monkeypatch.setattr(config, "MANIFESTS_DIR", str(tmp_path / "manifests"))
    return tmp_path


async def test_it_goes_from_a_flag_to_a_file_and_the_flag_of_the_pause_image_goes(
    machine: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def endpoint(name: str) -> str:
        return str(yaml.safe_load((machine / name).read_text())["containerRuntimeEndpoint"])

    def flags() -> list[str]:
        variable, _, value = (machine / "kubeadm-flags.env").read_text().partition("=")
        assert variable == "KUBELET_KUBEADM_ARGS"
        return [word.partition("=")[0].removeprefix("--") for word in value.strip().strip('"').split(" ")]

    monkeypatch.setenv(version.VARIABLE, "v1.32.0")
    kubelet_start.write(
        Context(
            Cluster("v1.32.0"),
            Local("not-the-hostname", "192.0.2.1", cri_socket=SOCKET),
            lambda _: None,
            control_plane=False,
        )
    )
    always = ["hostname-override"]
    for minor, wanted in (
        (33, ["container-runtime-endpoint", *always, "pod-infra-container-image"]),
        (34, [*always, "pod-infra-container-image"]),
        (35, always),
        (36, always),
    ):
        monkeypatch.setenv(version.VARIABLE, f"v1.{minor}.0")
        context = await upgrade.context_of(Api(), Cluster(f"v1.{minor}.0"), lambda _: None, 0)  # type: ignore[arg-type]
        own = releases.parse(version.git_version())
        run = upgrade.Upgrade(Api(), context, own, upgrade.Options(), release_words.of(own.minor), instance=True)  # type: ignore[arg-type]
        for phase in ("kubelet-config", "post-upgrade"):
            await workflow.run_one(upgrade.NODE, [phase], run)
        assert (context.local.cri_socket, flags()) == (SOCKET, wanted)
        assert endpoint("config.yaml") == (SOCKET if minor >= 34 else "")
        assert (machine / "instance-config.yaml").exists() == (minor >= 34)
    (kept,) = (machine / "kubernetes" / "tmp").glob("kubeadm-kubelet-env-*/kubeadm-flags.env")
    assert "--pod-infra-container-image=registry.k8s.io/pause:" in kept.read_text()
