"""An IPAddress that somebody deletes comes back, with the same warning as from the real server."""

import json
import subprocess

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.session import judges

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl", "etcd", "kubectl")]


@pytest.mark.parametrize(
    "program",
    [
        apiserver.ours_of_its_release,
        pytest.param(apiserver.real, marks=pytest.mark.needs("kube-apiserver")),
    ],
)
def test_a_deleted_address_comes_back(tmp_path, program):
    with apiserver.running(tmp_path, program=program()) as server:

        def kubectl(*words):
            argv = [judges.find("kubectl"), f"--kubeconfig={server.kubeconfig}", *words]
            return subprocess.run(argv, check=True, capture_output=True, text=True).stdout

        def warning():
            # the real one looks when the Service changes
            kubectl("annotate", "service", "web", "--overwrite", f"look={next(looks)}")
            return json.loads(kubectl("get", "events", "--field-selector=involvedObject.name=web", "-o", "json"))[
                "items"
            ]

        looks = iter(range(1000))
        kubectl("create", "service", "clusterip", "web", "--tcp=80", "--clusterip=10.96.0.7")
        kubectl("delete", "ipaddress", "10.96.0.7", "--wait=false")
        event = eventually(warning)[0]
        assert [event[key] for key in ("type", "reason", "action", "reportingComponent", "message")] == [
            "Warning",
            "ClusterIPNotAllocated",
            "ClusterIPAllocation",
            "ipallocator-repair-controller",
            "Cluster IP [IPv4]: 10.96.0.7 is not allocated; repairing",
        ]
        kubectl("wait", "--for=create", "ipaddress/10.96.0.7")
