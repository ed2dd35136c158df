"""How a kubelet starts, gets its certificates, reports its node and shuts it down."""

import asyncio
import base64
import contextlib
import dataclasses
import json
import re
import time
from pathlib import Path

import pytest
from cryptography import x509

from harness.nodes.kubelet_in_process import GIB, NODE_IP, container, pod
from kubette.apimachinery import timestamps
from kubette.client import kubeconfig
from kubette.component_base.node import init_client
from kubette.component_base.run import FatalError, StartupError
from kubette.kubelet.node import node_addresses

pytestmark = pytest.mark.slow

READY = "True KubeletReady kubelet is posting ready status"
CSR = "CertificateSigningRequest"
OPEN = {
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
}


def readiness(node):
    return node.conditions("n1", "Node")["Ready"]


def test_a_node_registers_and_its_pods_wait_for_its_network(bare):
    taints = [{"key": "k", "effect": "NoSchedule"}]
    reserved = {"cpu": "500m", "memory": "924Mi", "ephemeral-storage": "1Gi"}
    bare.machine = dataclasses.replace(bare.machine, swap_bytes=5)
    bare.launch("--node-labels=a=b", registerWithTaints=taints, providerID="cloud://1", systemReserved=reserved)
    found = bare.get("Node", "n1")
    assert found["metadata"]["labels"].items() >= {"a": "b", "kubernetes.io/hostname": "n1"}.items()
    assert (found["spec"]["providerID"], found["spec"]["taints"][:1]) == ("cloud://1", taints)
    assert readiness(bare).startswith("False KubeletNotReady container runtime network not ready: NetworkReady=false")
    bare.create(pod(), pod(name="host", hostNetwork=True))
    assert bare.phases() == {"web": "Pending", "host": "Running"}
    assert bare.warnings()[0].startswith("NetworkNotReady: network is not ready: ")
    bare.patch("Node", "n1", spec={"podCIDRs": ["127.10.0.0/24", "fd00::/64"], "podCIDR": "127.10.0.0/24"})
    assert bare.runtime.pod_cidr == "127.10.0.0/24,fd00::/64"
    assert (readiness(bare), bare.phases()["web"]) == (READY, "Running")
    status = bare.get("Node", "n1")["status"]
    assert status["capacity"].items() >= {"cpu": "4", "memory": "8Gi", "ephemeral-storage": "107374182400"}.items()
    assert status["allocatable"] == status["capacity"] | {
        "cpu": "3500m",
        "memory": "7Gi",
        "ephemeral-storage": str(89 * GIB),
    }
    assert [one["address"] for one in status["addresses"]] == [NODE_IP, "n1"]
    assert status["images"] == [{"names": ["app:1"], "sizeBytes": 1000}]
    assert status["runtimeHandlers"][0]["features"] == {"recursiveReadOnlyMounts": False, "userNamespaces": True}
    assert status["features"] == {"supplementalGroupsPolicy": False}
    info = {"containerRuntimeVersion": "containerd://2.0.0-fake", "swap": {"capacity": 5}, "kubeProxyVersion": ""}
    assert status["nodeInfo"].items() >= info.items()
    for is_cordoned in (True, False):
        bare.patch("Node", "n1", spec={"unschedulable": is_cordoned})
    assert [one.partition(":")[0].removeprefix("Node") for one in bare.events("n1", count=1)] == [
        *("AllocatableEnforced", "Starting", "HasSufficientMemory", "HasNoDiskPressure", "HasSufficientPID"),
        *("Ready", "NotSchedulable", "Schedulable"),
    ]


def test_the_lease_is_the_heartbeat_and_an_unchanged_status_is_seldom_written(bare):
    def age_s(stamp):
        return int(time.time() - timestamps.parse_time(stamp))

    bare.start(nodeStatusReportFrequency="25s")
    before = bare.get("Node", "n1")
    bare.advance(23)
    lease = bare.get("Lease", "n1")
    assert age_s(lease["spec"].pop("renewTime")) == 3
    assert lease["spec"] == {"holderIdentity": "n1", "leaseDurationSeconds": 40}
    assert bare.get("Node", "n1") == before
    bare.patch("Lease", "n1", metadata={"ownerReferences": None})
    bare.advance(8)
    assert [one["uid"] for one in bare.get("Lease", "n1")["metadata"]["ownerReferences"]] == [before["metadata"]["uid"]]
    ready = bare.get("Node", "n1")["status"]["conditions"][-1]
    assert (age_s(ready["lastHeartbeatTime"]), age_s(ready["lastTransitionTime"])) == (1, 31)


def test_a_node_stays_ready_for_half_a_minute_without_its_runtime(node):
    node.runtime.failures["Status"] = ("UNAVAILABLE", "down")
    node.advance(29)
    assert readiness(node) == READY
    node.advance(2)
    assert readiness(node) == "False KubeletNotReady container runtime is down"
    assert node.events("n1")[-1] == "NodeNotReady: Node n1 status is now: NodeNotReady"
    node.runtime.failures.clear()
    node.runtime.pod_cidr = ""
    node.advance(1)
    assert readiness(node) == READY


@pytest.mark.more
def test_the_pleg_is_unhealthy_three_minutes_after_the_runtimes_last_response(bare):
    bare.start(nodeStatusUpdateFrequency="30s")
    bare.advance(255)
    bare.runtime.failures = dict.fromkeys(["Version", "Status", "ListPodSandbox"], ("UNAVAILABLE", "down"))
    bare.advance(170)
    assert readiness(bare) == "False KubeletNotReady container runtime is down"
    bare.advance(40)
    assert re.search(r"pleg was last seen active 3m[\d.]+s ago; threshold is 3m0s", readiness(bare))


@pytest.mark.more
def test_garbage_collections_that_fail_are_events_of_the_node(node):
    node.runtime.failures = dict.fromkeys(["ListPodSandbox", "ListContainers"], ("UNAVAILABLE", "down"))
    node.advance(65)
    assert node.events("n1", reason="ContainerGCFailed", count=1) == [
        "ContainerGCFailed: rpc error: code = Unavailable desc = down"
    ]
    node.advance(250)
    assert not node.events("n1", reason="ImageGCFailed")
    node.advance(300)
    assert node.events("n1", reason="ImageGCFailed")


@pytest.mark.more
def test_a_node_that_was_given_up_records_that_it_is_ready_again(node):
    node.patch("Node", "n1/status", status={"conditions": [{"type": "Ready", "status": "Unknown"}]})
    node.advance(10)
    assert node.events("n1", reason="NodeReady", count=2)


def test_a_new_kubelet_updates_its_node_and_keeps_what_others_have_added(node):
    node.patch("Node", "n1/status", status={"capacity": {"a.test/dongle": "2"}})
    assert node.get("Node", "n1")["status"]["allocatable"]["a.test/dongle"] == "2"
    node.machine = dataclasses.replace(node.machine, boot_id="boot-2")
    node.launch("--node-labels=new=1", "--node-ip=127.0.0.8", maxPods=5)
    found = node.get("Node", "n1")
    assert found["metadata"]["labels"]["new"] == "1"
    assert found["status"]["allocatable"].items() >= {"pods": "5", "a.test/dongle": "2"}.items()
    assert [one["address"] for one in found["status"]["addresses"]] == ["127.0.0.8", "n1"]
    assert node.events("n1", reason="NodeReady", count=1)
    assert node.events("n1", reason="NodeHasSufficientPID", count=2)
    assert node.warnings("n1") == ["Rebooted: Node n1 has been rebooted, boot id: boot-2"]
    node.patch("Node", "n1/status", status={"capacity": {"a.test/dongle": None}})
    assert "a.test/dongle" not in node.get("Node", "n1")["status"]["allocatable"]
    node.launch("--node-ip=192.0.2.9")
    assert node.get("Node", "n1")["status"]["addresses"] == found["status"]["addresses"]


def test_a_node_is_registered_only_if_wanted_and_as_soon_as_possible(bare):
    bare.launch(registerNode=False)
    bare.refused = ["POST /api/v1/nodes"]
    bare.launch()
    assert bare.all("Node") == bare.all("Lease") == []
    bare.refused = []
    bare.advance(1)
    assert len(bare.all("Lease")) == 1


def test_a_standalone_kubelet_runs_static_pods(bare):
    (bare.directory / "manifests/web.json").write_text(json.dumps(pod(container(resources={"requests": {"cpu": "1"}}))))
    bare.launch("--kubeconfig=", podCIDR="127.10.0.0/24", cgroupsPerQOS=False, enforceNodeAllocatable=[], **OPEN)
    [shown] = json.loads(bare.ask("/pods", token="")[1])["items"]
    assert (shown["metadata"]["name"], shown["status"]["phase"]) == ("web-n1", "Running")
    assert not bare.all("Node")
    assert not bare.cgroups.limits


def test_a_kubelet_that_cannot_work_ends_with_the_cause(bare, monkeypatch):
    def failure(flags, **fields):
        try:
            bare.launch(*flags.split(), **fields)
            bare.advance(2)
        except (StartupError, FatalError) as error:
            return repr(error)
        return "It runs."

    monkeypatch.setattr(node_addresses, "choose", lambda *_: (NODE_IP,))  # It would look up the node's name.
    monkeypatch.setenv("PATH", str(bare.directory))  # It has no systemctl.
    absent = bare.directory / "absent"
    (bare.directory / "kubelet.crt").touch()
    for flags, words in {
        "--kubeconfig=": "no client provided, cannot use webhook authentication",
        "--kubeconfig= --authentication-token-webhook=false": "cannot use webhook authorization",
        f"--kubeconfig={absent}": "invalid kubeconfig",
        f"--kubeconfig={absent} --rotate-certificates": "unable to load kubeconfig",
        f"--bootstrap-kubeconfig={absent}": "unable to load bootstrap kubeconfig",
        f"--client-ca-file={absent}": "unable to load client CA file",
        f"--cert-dir={bare.directory}": "certificate and key must be supplied as a pair",
        f"--tls-cert-file={absent} --tls-private-key-file={absent}": "file based certificate manager",
        "--container-runtime-endpoint=tcp://runtime.test": "only support unix socket endpoint",
        "--container-runtime-endpoint=ftp://runtime.test": 'protocol "ftp" not supported',
        f"--container-runtime-endpoint={absent}": f"dial unix {absent}: connect: no such file or directory",
        "--node-ip=127.0.0.1,127.0.0.2": "either a single IP or a dual-stack pair of IPs",
        "--node-ip=127.0.0.1,::": "dual-stack node IP cannot include",
        "--node-labels=a=-": "invalid node labels",
        f"--config-dir={absent}": "failed to walk through kubelet dropin directory",
        f"--config={bare.directory}/kubelet.crt": "was empty",
        "--kube-reserved=cpu=3 --system-reserved=cpu=2": "has a reservation of 5 but capacity of 4",
        f"--image-credential-provider-bin-dir={absent}": "Failed to register CRI auth plugins",
    }.items():
        assert words in failure(flags)
    bare.write_kubeconfig(
        "broken", **dict.fromkeys(["client-certificate", "client-key"], f"{bare.directory}/resolv.conf")
    )
    assert "failed to initialize client certificate manager" in failure(
        f"--kubeconfig={bare.directory}/broken --rotate-certificates"
    )
    (bare.root / "dra_claims.json").write_text("{")
    assert "cannot read the checkpoint" in failure("")
    bare.runtime.failures["Version"] = ("UNIMPLEMENTED", "old")
    assert "validate CRI v1 runtime API" in failure("")


def test_a_shutdown_ends_critical_pods_last_and_admits_no_new_one(bare, monkeypatch):
    class Init:
        async def call(self, method, who, delay):
            self.delay_s = delay

        async def events(self):
            yield "Other", None
            await asyncio.sleep(2)
            yield "PrepareForShutdown", None

    init = Init()
    monkeypatch.setattr(init_client, "connect", lambda: contextlib.nullcontext(init))
    bare.start(shutdownGracePeriod="9s", shutdownGracePeriodCriticalPods="4s")
    bare.create(pod(container("vital"), name="vital", priority=2_000_000_000, terminationGracePeriodSeconds=3))
    bare.create(pod(container(args=["stubborn"])))
    bare.advance(2)
    assert readiness(bare) == "False KubeletNotReady node is shutting down"
    bare.create(pod(name="late"))
    bare.advance(6)
    assert init.delay_s == 9
    assert bare.runtime.history()[2:] == ["2s main: stop within 5s", "7s vital: stop within 3s"]
    assert bare.phases() == {"web": "Terminated", "vital": "Terminated", "late": "NodeShutdown"}
    assert "Shutdown: Shutdown manager detected shutdown event" in bare.events("n1")
    assert "DisruptionTarget" in bare.conditions()


def unsigned(node):
    return [one for one in node.all(CSR) if not one["status"]]


def decide(node, verdict):
    """Approve or deny the only open request, and return it. A certificate lasts twenty seconds."""
    [found] = unsigned(node)
    name = found["metadata"]["name"]
    request = x509.load_pem_x509_csr(base64.b64decode(found["spec"]["request"]))
    node.patch(CSR, f"{name}/approval", status={"conditions": [{"type": verdict, "status": "True", "reason": "Why"}]})
    pem = node.certify(request.public_key(), 20)
    node.patch(CSR, f"{name}/status", status={"certificate": base64.b64encode(pem).decode()})
    return request


def test_a_kubelet_bootstraps_unless_its_certificate_is_still_valid(bare):
    flags = [f"--bootstrap-kubeconfig={bare.directory}/kubeconfig", f"--kubeconfig={bare.directory}/new/kubelet.conf"]
    bare.launch(*flags)
    pending_key = (bare.root / "pki/kubelet-client.key.tmp").read_text()
    bare.delete(unsigned(bare)[0]["metadata"]["name"], kind=CSR)
    bare.advance(3)
    assert unsigned(bare)[0]["metadata"]["name"].startswith("node-csr-")
    bare.launch(*flags)
    assert len(unsigned(bare)) == 1
    assert decide(bare, "Approved").subject.rfc4514_string() == "CN=system:node:n1,O=system:nodes"
    written = kubeconfig.load(f"{bare.directory}/new/kubelet.conf")
    assert written.cert_file == written.key_file == f"{bare.root}/pki/kubelet-client-current.pem"
    assert Path(written.key_file).stat().st_mode & 0o777 == 0o600
    assert Path(written.key_file).read_text().endswith(pending_key)
    assert list(bare.root.glob("pki/*.tmp")) == []
    bare.launch(*flags, rotateCertificates=True)
    assert unsigned(bare) == []
    bare.stop()
    bare.advance(20)
    bare.launch(*flags)
    with pytest.raises(StartupError, match="certificate signing request is denied, reason: Why"):
        decide(bare, "Denied")


def test_a_serving_certificate_is_requested_and_renewed_late_in_its_life(bare):
    def seconds_left():
        return bare.metrics("kubelet_certificate")["kubelet_certificate_manager_server_ttl_seconds"]

    bare.start(serverTLSBootstrap=True)
    assert unsigned(bare)[0]["spec"]["signerName"] == "kubernetes.io/kubelet-serving"
    with pytest.raises(Exception, match="no serving certificate available"):
        bare.tls[10250]()
    decide(bare, "Denied")
    assert bare.metrics("kubelet_server_expiration")["kubelet_server_expiration_renew_errors"] == 1
    bare.advance(3)
    first = decide(bare, "Approved")
    assert [str(one.value) for one in first.extensions[0].value] == ["n1", NODE_IP]
    context = bare.tls[10250]()
    bare.advance(13)
    assert (unsigned(bare), int(seconds_left())) == ([], 6)
    bare.advance(5)
    assert decide(bare, "Approved").public_key() != first.public_key()
    assert int(seconds_left()) == 19
    assert bare.tls[10250]() is not context


def test_a_client_certificate_from_the_kubeconfig_is_rotated(bare):
    issued = bare.authority.issue("system:node:n1", years=(2020, 2021))
    files = {"client-certificate-data": issued.cert, "client-key-data": issued.key}
    embedded = {field: base64.b64encode(Path(path).read_bytes()).decode() for field, path in files.items()}
    bare.write_kubeconfig("kubeconfig", token=kubeconfig.load(f"{bare.directory}/kubeconfig").token, **embedded)
    bare.launch(rotateCertificates=True)
    request = decide(bare, "Approved")
    current = x509.load_pem_x509_certificate((bare.root / "pki/kubelet-client-current.pem").read_bytes())
    assert current.public_key() == request.public_key()
