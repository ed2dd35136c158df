"""How a drain evicts one pod, and what it says about a pod that stays. Fakes stand in for the simulation."""

import asyncio
from types import SimpleNamespace

import pytest

from harness.samples import nights
from harness.samples.originals import UNREADY, Original, ago
from kubette.apimachinery import meta, status
from kubette.client.store import Store, by_namespace
from kubette.rehearsal.findings import Finding
from kubette.rehearsal.night import drain
from kubette.rehearsal.night.kubectl_drain import Eviction
from kubette.rehearsal.night.workloads import Tally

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
            pods.clear()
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
