"""Asks the doctor at random moments of each outage and each kind of fault. No report may give wrong advice.

The seed chooses the moments, and the one fault that runs without `--long`. `harness/checks/doctor_advice.py` judges.
"""

import contextlib
import json
import random
import shutil
import tempfile
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.checks import doctor_advice, log_check
from harness.clusters import doctor_visits
from harness.clusters.cluster import Cluster
from harness.clusters.learner import lab
from harness.session import rotation
from kubette.tools.chaos import request
from kubette.tools.lab import outage_list

pytestmark = pytest.mark.timeout(1200)

# The conditions whose advice is right in each outage. All others may only show where to look.
OUTAGES = {
    "outage-devops-hof": ("node-cordoned", "budget-blocks-drain"),
    "outage-grafana": (),
    "outage-jetstack": ("webhook-unavailable",),
    "outage-moonlight": (),
    "outage-openai": ("apiserver-unreachable",),
    "outage-reddit": (),
    "outage-zalando-dns": (),
    "outage-zalando-jobs": (),
}
# Each of these heals within seconds, and needs nothing of the kernel.
CHEAP_FAULTS = ("pause apiserver", "pause etcd", "pause scheduler", "pause kubelet w1", "pause app=web")
# A semicolon separates the commands of one situation.
FAULTS = (
    *CHEAP_FAULTS,
    *("kill etcd", "kill app=web", "kill w1", "kill cp1", "restart kubelet --all", "pause w1", "pause containerd cp1"),
    *("partition w1", "partition cp1 / gateway", "partition app=web", "link cp1 / w1 --loss=50% --delay=300ms"),
    *("dns app=web fail", "dns app=web hang", "clock w1 -2h", "clock cp1 +9000h"),
    *("disk cp1 full", "disk w1 read-only", "disk cp1 fsync-fails", "disk cp1 slow --delay=2s"),
    *("disk cp1 lose-unsynced; kill cp1", "kill cp1; disk cp1 flip", "kill cp1; disk cp1 cut"),
    *("limit apiserver --cpu=5%", "limit etcd --memory=10Mi", "limit app=web --descriptors=3"),
    *("fail scheduler 500 --resource=pods/binding", "delay controller-manager", "hide scheduler"),
    "stale scheduler REVISION",
)
FAULTS_OF_MEMBERS = ("partition cp2 / cp1,cp3", "kill cp2,cp3", "pause etcd --leader")
# A node is NotReady after 50 seconds, so the last moment may show other failures than the first.
SPAN_S = 70.0
MOMENTS = 3


def ask(cluster: Cluster, right: Collection[str]) -> doctor_advice.Report:
    report = json.loads(cluster.run("doctor", "--output=json").stdout)
    print(report["verdict"], *report["evidence"], sep="\n")
    for each in (*report["findings"], *report["notes"]):
        print(" | ".join(each[key] for key in ("severity", "id", "where", "what", "why", "remedy")))
    assert doctor_advice.mistakes(report, right) == []
    return report


def moments(situation: str, count: int, span_s: float) -> Iterator[None]:
    """Yield once at a random moment of each part of the span. Any moment will do, so a late one does no harm."""
    chance = random.Random(f"{rotation.seed()} {situation}")
    began = time.monotonic()
    for part in range(count):
        time.sleep(max(0.0, began + (part + chance.random()) * span_s / count - time.monotonic()))
        print(f"--- {situation}, after {time.monotonic() - began:.0f} s")
        yield


@contextlib.contextmanager
def running_cluster(name: str, *flags: str) -> Iterator[Cluster]:
    """Faults and outages provoke too many kinds of error to list. So only crashes and internal errors count."""
    folder = Path(tempfile.mkdtemp(prefix="kubette-e2e-"))
    cluster = Cluster(name, folder)
    try:
        with log_check.no_faults_in(cluster.home):
            cluster.up(*flags)
            yield cluster
    finally:
        cluster.run("down", "--purge")
        shutil.rmtree(folder, ignore_errors=True)


def serving(cluster: Cluster) -> Cluster:
    cluster.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=2", "--port=80")
    cluster.kubectl("expose", "deployment", "web")
    cluster.kubectl.wait("condition=Available", "deployment/web")
    return cluster


@pytest.fixture(scope="module")
def small() -> Iterator[Cluster]:
    with running_cluster("moments", "--workers=1") as cluster:
        yield serving(cluster)


@pytest.fixture(scope="module")
def replicated() -> Iterator[Cluster]:
    with running_cluster("members", "--control-planes=3", "--workers=1") as cluster:
        yield serving(cluster)


@pytest.fixture(scope="module")
def on_call() -> Iterator[Cluster]:
    with running_cluster("on-call") as cluster:
        yield cluster


def ask_during_and_after(cluster: Cluster, fault: str, count: int = MOMENTS, span_s: float = SPAN_S) -> None:
    doctor_visits.wait_for(cluster, doctor_visits.has_no_error)
    revision = cluster.kubectl.jsonpath("{.metadata.resourceVersion}", "lease", "kube-scheduler", "-nkube-system")
    try:
        for command in fault.replace("REVISION", revision).split(";"):
            cluster("chaos", *command.split())
        if fault.split()[0] in request.ON_CLIENTS:  # Such a fault waits for its client to have work.
            cluster.kubectl("rollout", "restart", "deployment/web")
        for _ in moments(fault, count, span_s):
            ask(cluster, right=["fault-injected"])
    finally:
        cluster("chaos", "heal", timeout_s=600)
    for _ in moments(f"healed {fault}", 1, span_s / 10):
        ask(cluster, right=["fault-injected"])


def test_every_outage_and_every_kind_of_fault_has_a_case() -> None:
    words = " ".join(FAULTS).replace(";", " ").split()
    kinds = {*request.FAULTS, *request.DISK_MODES, *request.DNS_MODES} - {"resume"}
    assert kinds - set(words) == set(), (
        "give the kind of fault a case in FAULTS here, and a row in tests/harness/faults/fault_table.py"
    )
    assert sorted(OUTAGES) == sorted(outage_list.names()), "give the outage a case in OUTAGES here"


def test_no_advice_is_wrong_during_a_sample_fault(small: Cluster) -> None:
    ask_during_and_after(small, random.Random(rotation.seed()).choice(CHEAP_FAULTS), count=2, span_s=6)


@pytest.mark.long
@pytest.mark.parametrize("fault", [pytest.param(one, marks=pytest.mark.batch(one.split()[0])) for one in FAULTS])
def test_no_advice_is_wrong_during_a_fault(small: Cluster, fault: str) -> None:
    ask_during_and_after(small, fault)


@pytest.mark.long
@pytest.mark.batch("members")
@pytest.mark.parametrize("fault", FAULTS_OF_MEMBERS)
def test_no_advice_is_wrong_during_a_fault_of_members(replicated: Cluster, fault: str) -> None:
    ask_during_and_after(replicated, fault)


@pytest.mark.long
@pytest.mark.parametrize("attempt", range(6))
def test_a_restart_of_the_api_server_during_a_run_is_one_finding(small: Cluster, attempt: int) -> None:
    doctor_visits.wait_for(small, doctor_visits.has_no_error)
    with ThreadPoolExecutor() as pool:
        asking = pool.submit(ask, small, ["fault-injected"])
        for _ in moments(f"restart {attempt}", 1, 3):
            small.typed("controlplane", "crictl stop --timeout 0 $(crictl ps -q --name kube-apiserver)")
    ids = [finding["id"] for finding in asking.result()["findings"]]
    assert ids.count("apiserver-unreachable") <= 1
    small.typed("controlplane", "systemctl restart kubelet")  # This ends the server's back-off.


@pytest.mark.long
@pytest.mark.batch("outages")
@pytest.mark.parametrize("outage", OUTAGES)
def test_no_advice_is_wrong_during_an_outage(on_call: Cluster, outage: str) -> None:
    try:
        lab(on_call, "start", outage)
        for _ in moments(outage, MOMENTS + 1, SPAN_S):
            ask(on_call, OUTAGES[outage])
    finally:
        lab(on_call, "reset")
