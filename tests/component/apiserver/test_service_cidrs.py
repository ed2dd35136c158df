"""The ServiceCIDR objects decide which addresses Services get. Upstream's server must pass too."""

import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.session import judges

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl", "etcd", "kubectl")]

PATIENCE_S = 120.0
MISMATCH = "the provided network does not match the current range"


def kubectl(server: apiserver.Server, *words: str) -> str:
    """Return the output, or the error if the command fails."""
    argv = [judges.find("kubectl"), f"--kubeconfig={server.kubeconfig}", *words]
    done = subprocess.run(argv, check=False, capture_output=True, text=True)
    return done.stderr if done.returncode else done.stdout


def try_service(server: apiserver.Server, address: str = "") -> str:
    """Return the address that a new Service gets, or the refusal. The Service is deleted again."""
    create = ["create", "service", "clusterip", "web", "--tcp=80", f"--clusterip={address}"]
    result = kubectl(server, *create, "--output=jsonpath={.spec.clusterIP}")
    kubectl(server, "delete", "service", "web", "--wait=false")
    return result


@pytest.mark.parametrize(
    "program",
    [
        apiserver.ours_of_its_release,
        pytest.param(apiserver.real, marks=pytest.mark.needs("kube-apiserver")),
    ],
)
def test_a_new_flag_counts_only_after_the_default_range_is_deleted(
    tmp_path: Path, program: Callable[[], list[str]]
) -> None:
    with apiserver.running_etcd(tmp_path) as etcd:
        with apiserver.running(tmp_path, ["--service-cluster-ip-range=10.1.0.0/24"], etcd, program=program()):
            pass
        # The host bits of the flag are ignored.
        flags = ["--service-cluster-ip-range=10.2.0.1/24"]
        with apiserver.running(tmp_path, flags, etcd, program=program()) as server:
            assert try_service(server).startswith("10.1.0.")
            for address in ("10.2.0.9", "10.1.0.0", "10.1.0.255"):
                assert f"failed to allocate IP {address}: {MISMATCH}" in try_service(server, address)

            events = ["get", "events", "--field-selector=reason=KubernetesDefaultServiceCIDRInconsistent"]
            message = eventually(lambda: kubectl(server, *events, "-ojsonpath={..message}"), timeout_s=PATIENCE_S)
            assert message == (
                "The default ServiceCIDR [10.1.0.0/24] does not match the controller flag configurations [10.2.0.0/24]"
            )

            kubectl(server, "delete", "servicecidr", "kubernetes", "--wait=false")
            default_range = [
                "get",
                "servicecidr",
                "kubernetes",
                "-ojsonpath={.spec.cidrs[0]} {..status.conditions..status}",
            ]
            eventually(lambda: kubectl(server, *default_range) == "10.2.0.0/24 True", timeout_s=PATIENCE_S)
            eventually(lambda: try_service(server).startswith("10.2.0."), timeout_s=PATIENCE_S)
            assert MISMATCH in try_service(server, "10.1.0.9")
