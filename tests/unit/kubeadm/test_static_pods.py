"""Static Pods upgraded one by one: backups, the way back, going on after a kill; the kubelet is played by a fake that
reads the manifests.
"""

import asyncio
import dataclasses
import hashlib
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from kubette.apimachinery import status
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster, Local
from kubette.kubeadm.control_plane import static_pods
from kubette.kubeadm.phases import control_plane
from kubette.kubeadm.phases.context import Context, PhaseError

COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
LOCAL = Local("cp", "192.168.56.11")
pytestmark = pytest.mark.looptime  # waiting for what never gets healthy costs nothing, and no load makes it longer


class Kubelet:
    """Answers for mirror Pods as they follow from the files;
    a component of `broken` never gets Ready in its new form.
    """

    def __init__(self, manifests: Path, broken: str = "") -> None:
        self.manifests, self.broken, self.first = manifests, broken, self._hashes(manifests)
        self.order: list[str] = []

    @staticmethod
    def _hashes(manifests: Path) -> dict[str, str]:
        return {path.stem: hashlib.md5(path.read_bytes()).hexdigest() for path in manifests.glob("*.yaml")}

    async def get(self, _resource: Any, _namespace: str, name: str) -> dict[str, Any]:
        component = name.removesuffix("-cp")
        now = self._hashes(self.manifests)[component]
        changed = now != self.first[component]
        if changed and component not in self.order:
            self.order.append(component)
            # The API server is away for a moment while it is replaced.
            raise status.ApiError(503, "ServiceUnavailable", "apiserver not ready")
        ready = not (changed and component == self.broken)
        condition = {"type": "Ready", "status": "True" if ready else "False"}
        return {"metadata": {"annotations": {"kubernetes.io/config.hash": now}}, "status": {"conditions": [condition]}}

    async def list_all(self, _resource: Any, _namespace: str, **_: str) -> tuple[list[dict[str, Any]], str]:
        return [{}], ""


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Context:
    """A control plane at v1.33.0; the release after it has another etcd."""
    monkeypatch.setattr(config, "KUBERNETES_DIR", str(tmp_path))
    monkeypatch.setattr(config, "MANIFESTS_DIR", str(tmp_path / "manifests"))
    data = tmp_path / "etcd-data"
    data.mkdir()
    (data / "db").write_text("revision 7")
    cluster = Cluster("v1.33.0", components={"etcd": {"dataDir": str(data)}})
    context = Context(cluster, LOCAL, lambda _: None)
    control_plane.run_etcd(context, {"cp": "https://192.168.56.11:2380", "cp2": "https://192.168.56.12:2380"})
    control_plane.run(context)
    return context


def run_of(context: Context, kubelet: Kubelet, version: str = "v1.34.0") -> static_pods.Run:
    context.cluster = replace(context.cluster, kubernetes_version=version)
    return static_pods.Run(context, kubelet, renew=False, timeout_s=5.0)  # type: ignore[arg-type]


def texts() -> dict[str, str]:
    return {name: static_pods.manifest_path(name).read_text() for name in COMPONENTS}


async def test_the_backup_of_etcd_has_no_inner_directory_from_1_37_3_on(machine: Context) -> None:
    machine.cluster = dataclasses.replace(machine.cluster, kubeadm_version="v1.37.3")
    run = run_of(machine, Kubelet(Path(config.MANIFESTS_DIR)))
    await static_pods.upgrade(run)
    assert (run.etcd_backup / "db").read_text() == "revision 7"


async def test_components_are_replaced_in_order_with_dated_backups(machine: Context) -> None:
    before, kubelet = texts(), Kubelet(Path(config.MANIFESTS_DIR))
    run = run_of(machine, kubelet)
    await static_pods.upgrade(run)
    assert kubelet.order == list(COMPONENTS)
    assert {name: (run.backup / f"{name}.yaml").read_text() for name in COMPONENTS} == before
    images = [yaml.safe_load(text)["spec"]["containers"][0]["image"].rpartition(":")[2] for text in texts().values()]
    assert images == ["3.6.4-0", "v1.34.0", "v1.34.0", "v1.34.0"]
    assert (run.etcd_backup / "etcd" / "db").read_text() == "revision 7"
    assert not run.fresh.exists()


async def test_ctrl_c_rolls_nothing_back(machine: Context) -> None:
    before = texts()
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(3):
            await static_pods.upgrade(run_of(machine, Kubelet(Path(config.MANIFESTS_DIR), broken="kube-apiserver")))
    assert texts()["kube-apiserver"] != before["kube-apiserver"]


async def test_a_component_that_does_not_get_healthy_takes_all_back_but_etcd(machine: Context) -> None:
    before = texts()
    kubelet = Kubelet(Path(config.MANIFESTS_DIR), broken="kube-controller-manager")
    with pytest.raises(
        PhaseError,
        match=(
            "kubeadm has tried to recover everything into the earlier state. .*kube-controller-manager did "
            "not become healthy"
        ),
    ):
        await static_pods.upgrade(run_of(machine, kubelet))
    after = texts()
    assert {name for name in COMPONENTS if after[name] != before[name]} == {"etcd"}


async def test_an_etcd_that_does_not_get_healthy_goes_back_and_its_data_stays(machine: Context) -> None:
    before = texts()
    with pytest.raises(PhaseError, match="etcd did not become healthy"):
        await static_pods.upgrade(run_of(machine, Kubelet(Path(config.MANIFESTS_DIR), broken="etcd")))
    assert texts() == before
    assert (Path(machine.cluster.etcd_data_dir) / "db").read_text() == "revision 7"


async def test_the_previous_etcd_is_waited_for_and_missed(machine: Context) -> None:
    """Its checks: before the upgrade, and after the way back."""
    said, answers = [], [None, None, None, TimeoutError("no answer")]

    async def check() -> None:
        answer = answers.pop(0)
        if answer:
            raise answer

    machine.say = said.append
    for end, reason in (
        ("Etcd was rolled back and is now available", "etcd did not become healthy"),
        ("Failed to", "the backup of etcd database is st"),
    ):
        run = run_of(machine, Kubelet(Path(config.MANIFESTS_DIR), broken="etcd"))
        run.check_etcd = check
        with pytest.raises(PhaseError, match=reason):
            await static_pods.upgrade(run)
        assert said[-1].startswith(f"[upgrade/etcd] {end}")


async def test_a_killed_upgrade_goes_on_with_what_is_left(machine: Context) -> None:
    first = Kubelet(Path(config.MANIFESTS_DIR))
    await static_pods.upgrade(run_of(machine, first))
    # As if the first run had been killed before the scheduler: that one is old again.
    machine.cluster = replace(machine.cluster, kubernetes_version="v1.33.0")
    control_plane.run(machine, ["scheduler"])
    leftover = Path(config.KUBERNETES_DIR) / "tmp" / "kubeadm-upgraded-manifests2026-01-01-00-00-00"
    leftover.mkdir(parents=True)
    second = Kubelet(Path(config.MANIFESTS_DIR))
    run = run_of(machine, second)
    run.stamp = "2026-01-02-00-00-00"
    await static_pods.upgrade(run)
    assert second.order == ["kube-scheduler"]
    assert [path.name for path in run.backup.iterdir()] == ["kube-scheduler.yaml"]
    assert not leftover.exists()


async def test_etcd_is_left_alone_when_asked(machine: Context) -> None:
    before = texts()["etcd"]
    run = run_of(machine, Kubelet(Path(config.MANIFESTS_DIR)))
    run.with_etcd = False
    await static_pods.upgrade(run)
    assert texts()["etcd"] == before


def edit_etcd(old: str, new: str) -> None:
    path = static_pods.manifest_path("etcd")
    path.write_text(path.read_text().replace(old, new))


async def test_an_edit_is_undone_even_if_etcd_keeps_its_version(machine: Context) -> None:
    edit_etcd("--snapshot-count=10000", "--snapshot-count=500")
    kubelet = Kubelet(Path(config.MANIFESTS_DIR))
    await static_pods.upgrade(run_of(machine, kubelet, "v1.33.1"))
    assert static_pods.flags_of("etcd")["snapshot-count"] == "10000"


async def test_an_unchanged_etcd_is_backed_up_and_takes_part_when_the_api_server_changes(machine, monkeypatch) -> None:
    restarted = []

    async def restart_pod(_socket, _namespace, name):
        restarted.append(name.partition("-")[0])

    monkeypatch.setattr(static_pods.container_runtime, "restart_pod", restart_pod)
    control_plane.run_etcd(machine)
    run = run_of(machine, Kubelet(Path(config.MANIFESTS_DIR)), "v1.33.1")
    await static_pods.upgrade(run)
    assert (run.replaced, restarted) == (list(COMPONENTS), ["etcd"])
    assert (run.etcd_backup / "etcd" / "db").exists()


def test_the_proxy_variables_of_the_shell_reach_all_manifests_but_that_of_etcd(machine: Context, monkeypatch) -> None:
    monkeypatch.setattr(os, "environ", {"https_proxy": "http://proxy", "NO_PROXY": ".svc", "ftp_proxy": "", "A": "b"})
    found = [static_pods.wanted(machine, name)["spec"]["containers"][0].get("env") for name in COMPONENTS]
    variables = [{"name": "NO_PROXY", "value": ".svc"}, {"name": "https_proxy", "value": "http://proxy"}]
    assert found == [None, variables, variables, variables]


def test_a_manifest_with_a_typo_is_named(machine: Context) -> None:
    edit_etcd("containers:", "container:")
    with pytest.raises(PhaseError, match="failed to read the static Pod manifest .*etcd.yaml"):
        static_pods.flags_of("etcd")


async def test_nothing_is_touched_when_another_etcd_member_is_away(machine: Context) -> None:
    async def away() -> None:
        raise TimeoutError("etcd cluster is not healthy: https://192.168.56.12:2379 (no answer)")

    before, kubelet = texts(), Kubelet(Path(config.MANIFESTS_DIR))
    run = run_of(machine, kubelet)
    run.check_etcd = away
    with pytest.raises(PhaseError, match="etcd cluster is not healthy"):
        await static_pods.upgrade(run)
    assert texts() == before
    assert not run.backup.exists()
