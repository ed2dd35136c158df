"""How a night evicts a pod, follows a wave and explains what stays. Fakes stand in for the simulation."""

import asyncio
from types import SimpleNamespace

import pytest

from harness.samples import nights
from harness.samples.originals import UNREADY, Original, ago, pod_spec
from kubette.apimachinery import meta, status
from kubette.client.store import Store, by_namespace
from kubette.rehearsal.findings import Finding
from kubette.rehearsal.night import drain, outage
from kubette.rehearsal.night.control_plane import ControlPlane
from kubette.rehearsal.night.kubectl_drain import Eviction
from kubette.rehearsal.night.witness import Witness
from kubette.rehearsal.night.workloads import Tally
from kubette.rehearsal.report import Dip

WEB = "deployment/default/web"
FULL = {"type": "PodScheduled", "status": "False", "message": "0/2 nodes are available: 2 Insufficient cpu."}


@pytest.fixture
def original() -> Original:
    made = nights.cluster("a b")
    made.deployment("web", ["a", "b"])
    made.budget("unrelated", minAvailable=1)
    return made


def refusal(code: int) -> status.ApiError:
    return status.ApiError(code, "", "no")


def why_held(original: Original, code: int = 0, scales: bool = False) -> Finding:
    """Return the finding about the first pod, whose eviction was refused with `code`, or else accepted."""
    tally = Tally(original.survey(), original.record())
    for pod in original.of("Pod"):
        tally.note(pod, is_gone=False)
    budgets = Store({"namespace": by_namespace})
    for budget in original.of("PodDisruptionBudget"):
        budgets.put(budget)
    nodes = {meta.name(node): node for node in original.of("Node")}
    witness = SimpleNamespace(tally=tally, refusals={}, nodes=nodes, budgets=SimpleNamespace(store=budgets))
    eviction = SimpleNamespace(pod=original.of("Pod")[0], error=refusal(code) if code else None)
    (finding,) = drain._why_held(SimpleNamespace(witness=witness, scales=scales), eviction)
    return finding


@pytest.mark.parametrize(
    ("budgets", "code", "cause"),
    [
        (1, 429, "has no pod to spare"),
        (2, 500, "several budgets"),
        (1, 403, "kubectl cannot evict its pod"),
        (0, 429, "kubectl cannot evict its pod"),
    ],
)
def test_a_budget_is_blamed_only_if_it_has_refused_the_eviction(original, budgets, code, cause) -> None:
    for number in range(budgets):
        original.budget("web", minAvailable=2)["metadata"]["name"] = f"web-{number}"
    finding = why_held(original, code)
    assert finding.severity == "fails"
    assert cause in finding.cause


@pytest.mark.parametrize(
    ("kind", "name", "severity"), [("Cache", "c", "undecided"), ("ReplicaSet", "web-5d8f", "fails")]
)
def test_an_operator_may_lift_its_own_budget(original, kind, name, severity) -> None:
    original.cache("c")
    spec = {"selector": {"matchLabels": {"app": "web"}}}
    original.add("policy/v1", "PodDisruptionBudget", "web", owner=original.named(kind, name), spec=spec)
    assert why_held(original, 429).severity == severity


def test_an_autoscaler_may_free_a_drain_only_from_a_lack_of_room(original) -> None:
    original.budget("web", minAvailable=2)
    new = original.pod("web-5d8f-new", "b", original.named("ReplicaSet", "web-5d8f"), UNREADY)
    assert why_held(original, 429, scales=True).severity == "fails"
    del new["spec"]["nodeName"]
    new["status"] = {"conditions": [FULL]}
    assert why_held(original, 429, scales=True).severity == "undecided"
    assert why_held(original, 429).severity == "fails"


@pytest.mark.parametrize(
    ("ready", "metadata", "severity", "cause"),
    [
        ("Unknown", {"finalizers": ["example.com/hold"]}, "fails", "the node is not ready"),
        ("True", {"finalizers": ["example.com/hold"]}, "undecided", "removes the finalizer example.com/hold"),
        ("True", {"finalizers": ["example.com/hold"], "deletionTimestamp": ago(600)}, "fails", "long been Terminating"),
        ("True", {}, "fails", "long been Terminating"),
    ],
)
def test_a_finalizer_is_only_a_doubt_until_it_has_held_a_pod(original, ready, metadata, severity, cause) -> None:
    meta.condition(original.named("Node", "a"), "Ready")["status"] = ready
    original.of("Pod")[0]["metadata"] |= metadata
    finding = why_held(original)
    assert finding.severity == severity
    assert cause in finding.cause


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("responses", "has_succeeded", "was_refused"),
    [
        ([None], True, False),
        ([status.path_not_found()], True, False),
        ([refusal(429), refusal(429), None], True, True),
        ([refusal(500)], False, False),
    ],
    ids=["accepted", "gone", "refused for a while", "failed"],
)
async def test_an_eviction_is_retried_only_while_a_budget_refuses_it(
    original, responses, has_succeeded, was_refused
) -> None:
    pod = original.of("Pod")[0]
    pods = {meta.key(pod): pod}
    remaining = list(responses)

    async def request(*_, **__) -> None:
        error = remaining.pop(0)
        if error is None or error.code == 404:
            asyncio.get_running_loop().call_later(30, pods.clear)
        if error:
            raise error

    def next_change() -> asyncio.Event:
        change = asyncio.Event()
        asyncio.get_running_loop().call_later(1, change.set)
        return change

    witness = SimpleNamespace(pods=pods, next_change=next_change, note_progress=lambda: None)
    eviction = Eviction(SimpleNamespace(request=request), witness, pod)
    assert not eviction.has_succeeded
    await asyncio.wait_for(eviction.run(), 60)
    assert (eviction.has_succeeded, eviction.was_refused, remaining) == (has_succeeded, was_refused, [])
    assert (not pods) == has_succeeded


def witness_of(original: Original) -> Witness:
    """Return a witness at the beginning of a wave. Its informers never start, so a test tells it each change."""
    simulation = SimpleNamespace(client=None, listeners=[], follow=lambda _: None)
    witness = Witness(simulation, Tally(original.survey(), original.record()), lambda _: None)
    for pod in original.of("Pod"):
        witness._pod_added(pod)
    witness.begin_wave("a")
    return witness


def test_a_wave_is_over_when_the_replacement_is_ready_and_the_old_pod_has_gone(original) -> None:
    witness = witness_of(original)
    old = original.of("Pod")[0]
    old["metadata"]["deletionTimestamp"] = ago(0)
    old["status"]["conditions"].append({"type": "DisruptionTarget", "reason": "PreemptionByScheduler"})
    witness._pod_seen(old)
    witness._pod_added(original.pod("web-5d8f-new", "b", original.named("ReplicaSet", "web-5d8f")))
    assert (witness.is_whole(), witness.preempted) == (False, {WEB})
    witness._pod_gone(old)
    assert witness.is_whole()


def test_only_a_refusal_and_a_jobs_failure_are_kept_of_the_events(original) -> None:
    witness = witness_of(original)
    events = [("Job", "FailedCreate"), ("Job", "PodFailurePolicy"), ("Job", "Completed"), ("Run", "PodFailurePolicy")]
    for kind, reason in events:
        about = {"kind": kind, "namespace": "default", "name": "a", "uid": "1"}
        witness._hear({"involvedObject": about, "reason": reason, "message": reason})
    assert witness.refusals == {"job/default/a": "FailedCreate"}
    assert witness.failed_jobs == {"job/default/a": "PodFailurePolicy"}


def test_an_outage_waits_for_a_toleration_of_up_to_a_day(original) -> None:
    tolerations = [{}, {"tolerationSeconds": 86_400}, {"tolerationSeconds": 86_401}]
    original.deployment("patient", ["a"], spec=pod_spec(tolerations=tolerations))
    witness = witness_of(original)
    witness.tally.lose({"a"})
    assert witness._own_timers_s() == 86_400


@pytest.mark.parametrize(("node", "dips"), [("a", [Dip(WEB, 2, 1, 1, "no control plane")]), ("c", [])])
async def test_without_a_quorum_an_outage_never_ends_and_nothing_moves(original, node, dips) -> None:
    witness = witness_of(original)
    stage = SimpleNamespace(witness=witness, by_workload=lambda pods: dict(zip([WEB], pods, strict=False)), bugs=list)
    played = await outage.play(stage, ControlPlane({node}, set()), node, [node])
    assert (played.wave.ends, played.wave.dips, played.moved) == (False, dips, {})
    assert [one.name for one in played.findings] == ["quorum-lost:etcd"]
