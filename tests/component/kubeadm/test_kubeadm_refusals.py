"""What `kubeadm upgrade` and `kubeadm join` refuse or skip. Upstream's kubeadm must agree.

The machine is a directory and the cluster is an API server with a few objects. No kubelet runs, so each command is
stopped before it would need one.
"""

import contextlib
from collections.abc import Iterator

import pytest

from harness.clusters import real_server
from harness.clusters.kubeadm_refusals import CASES, SYSTEM, TOKEN, Case, Stage, check
from harness.kube_api import apiserver, guarded
from harness.kube_api.guarded import Guarded
from harness.session import isolation
from harness.tls import pki

pytestmark = [pytest.mark.slow, pytest.mark.root]

KUBEADMS = ["ours", pytest.param("real", marks=pytest.mark.needs("kubeadm"))]


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    directory = tmp_path_factory.mktemp("cluster")
    authority = pki.Authority(directory, "kubernetes")
    issued = authority.issue("server", addresses=["127.0.0.1"])
    flags = [
        f"--tls-cert-file={issued.cert}",
        f"--tls-private-key-file={issued.key}",
        f"--client-ca-file={authority.cert}",
        "--enable-bootstrap-token-auth",
    ]
    program = apiserver.ours_of_its_release()
    with contextlib.ExitStack() as stack:
        stack.enter_context(isolation.sealed())
        real_server.add_network()
        server = stack.enter_context(apiserver.running(directory, flags, etcd_program=apiserver.OURS, program=program))
        found = Guarded(server, authority, authority, is_real=False)
        token = {"token-id": "abcdef", "token-secret": TOKEN[7:], "usage-bootstrap-authentication": "true"}
        secret = {"metadata": {"name": "bootstrap-token-abcdef"}, "type": "bootstrap.kubernetes.io/token"}
        found.create(f"{SYSTEM}/secrets", secret | {"stringData": token})
        reading = {"verbs": ["get"], "resources": ["configmaps"]}
        for user in ("system:anonymous", "system:bootstrap:abcdef"):
            role = {"metadata": {"name": user}, "rules": [reading | {"apiGroups": [""]}]}
            found.create(f"{guarded.RBAC}/clusterroles", role)
            binding = {"roleRef": {"kind": "ClusterRole", "name": user}, "subjects": [{"kind": "User", "name": user}]}
            found.create(f"{guarded.RBAC}/clusterrolebindings", {"metadata": {"name": user}, **binding})
        yield found


@pytest.fixture(scope="module", params=KUBEADMS)
def stage(api: Guarded, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    made = Stage(api, api.clients, tmp_path_factory.mktemp("machine"), request.param)
    made.install()
    yield made
    made.clear()


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_kubeadm_ends_as_upstreams_does(stage: Stage, case: Case) -> None:
    check(stage, case)
