"""Feature gates of a real API server: what is off drops or refuses what belongs to it, in upstream's words; the release
says what is on.
"""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.processes.kubectl import Kubectl
from harness.session import judges

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl", "openssl")]

TEMPLATE = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "db", "image": "nginx"}]}}
SPEC = {
    "serviceName": "db",
    "selector": {"matchLabels": {"app": "db"}},
    "template": TEMPLATE,
    "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 2}},
}
WATCH_LIST = (
    "/api/v1/namespaces?watch=1&timeoutSeconds=1&allowWatchBookmarks=1&resourceVersionMatch=NotOlderThan&"
    "sendInitialEvents=true"
)


def test_a_feature_is_off_in_the_alpha_releases_of_its_minor_and_on_from_the_first_beta(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    kept = {}
    with apiserver.running_etcd(tmp_path, apiserver.OURS) as etcd:
        for release, flags in (("v1.37.0-alpha.3", []), ("v1.37.0-beta.0", ["--feature-gates=WatchList=false"])):
            monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", release)
            with apiserver.running(tmp_path / release, flags, etcd) as server:
                kubectl = Kubectl(judges.find("kubectl") or "", server.kubeconfig)
                name = release.partition("-")[2].replace(".", "-")
                kubectl.apply(
                    {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": SPEC}
                )
                kept[name] = kubectl.json("get", "statefulset", name)["spec"]["updateStrategy"]["rollingUpdate"]
                if not flags:
                    assert '"k8s.io/initial-events-end":"true"' in kubectl("get", "--raw", WATCH_LIST)
                    continue
                said = kubectl.refused("get", "--raw", WATCH_LIST)
                assert "sendInitialEvents is forbidden for watch unless the WatchList feature gate is enabled" in said
                assert 'kubernetes_feature_enabled{name="WatchList",stage="BETA"} 0\n' in kubectl(
                    "get", "--raw", "/metrics"
                )
    assert kept == {"alpha-3": {"partition": 0}, "beta-0": {"partition": 0, "maxUnavailable": 2}}


@pytest.mark.parametrize(
    "program", ["kube_apiserver", "kube_controller_manager", "kube_scheduler", "kubelet", "kube_proxy"]
)
def test_every_component_refuses_a_gate_that_nobody_knows(program: str) -> None:
    command = [sys.executable, "-m", f"kubette.{program}", "--feature-gates=NoSuchThing=true"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 1
    assert 'unrecognized feature gate: NoSuchThing"\n' in done.stderr
