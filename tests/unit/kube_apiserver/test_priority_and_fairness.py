"""Requests are sorted into priority levels, and none can take the seats of another."""

import asyncio
import collections
import json
import math
import random
import types

import pytest

from harness.kube_api import api_in_process
from kubette.apimachinery.status import ApiError
from kubette.component_base.installation import shipped_files
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.auth.interfaces import AuthzAttributes, UserInfo
from kubette.kube_apiserver.bootstrap import flow_control as defaults
from kubette.kube_apiserver.flow_control import controller
from kubette.kube_apiserver.flow_control import gate as gate_module
from kubette.kube_apiserver.flow_control.gate import Gate
from kubette.kube_apiserver.flow_control.retry_after import RetryAfter
from kubette.kube_apiserver.flow_control.seats import (
    BEGUN_A_TURN_ALONE,
    BEGUN_A_TURN_MAX,
    BEGUN_A_TURN_SHARED,
    TURN_S,
    Rejected,
    Seats,
)
from kubette.kube_apiserver.kinds.core.config_map import ConfigMapStrategy

API = "/apis/flowcontrol.apiserver.k8s.io/v1"
LEASE = {"verb": "update", "group": "coordination.k8s.io", "resource": "leases"}


def asks(name, *groups, **what):
    return AuthzAttributes(
        UserInfo(name, groups=(*groups, "system:authenticated")),
        **{"verb": "list", "resource": "pods", "namespace": "a", **what},
    )


def seats(total):
    made = Seats(total)
    made.configure(defaults.priority_levels())
    return made


def fill(made, name):
    while not list(made.next_turn()) and made.maybe_take(made.levels[name]):
        pass
    return made.levels[name].executing


@pytest.mark.parametrize(
    ("asked", "level"),
    [
        (asks("admin", "system:masters"), "exempt"),
        (asks("user", verb="get", is_resource=False, path="/readyz/etcd"), "exempt"),
        (asks("user", verb="get", is_resource=False, path="/readyzz"), "global-default"),
        (asks("system:kube-scheduler", **LEASE), "leader-election"),
        (asks("system:kube-scheduler"), "workload-high"),
        (asks("system:node:n", "system:nodes", resource="nodes", subresource="status", namespace=""), "node-high"),
        (asks("system:node:n", "system:nodes"), "system"),
        (asks("system:serviceaccount:kube-system:x", "system:serviceaccounts"), "workload-high"),
        (asks("system:serviceaccount:a:x", "system:serviceaccounts", **LEASE), "workload-low"),
        (AuthzAttributes(UserInfo("in no group"), "get"), "catch-all"),
    ],
)
def test_a_request_has_the_level_of_the_first_schema_that_covers_it(asked, level):
    assert Gate(600, Registry()).classify(asked).level.name == level


def test_a_level_borrows_what_is_lendable_and_the_lenders_keep_their_own():
    made = seats(600)
    assert (made.levels["global-default"].nominal, made.levels["workload-low"].nominal) == (49, 245)
    assert fill(made, "global-default") == 49 + sum(
        each.lendable for each in made.levels.values() if each.name != "global-default"
    )
    assert (fill(made, "leader-election"), fill(made, "node-high")) == (25, 98)


def test_a_greedy_flow_fills_only_its_own_queues_and_a_modest_one_passes_it():
    made = seats(600)
    level = made.levels["global-default"]
    for _ in range(6 * 50):
        level.enqueue("greedy", "greedy")
    with pytest.raises(Rejected, match="queue-full"):
        level.enqueue("greedy", "greedy")
    level.enqueue("modest", "modest")
    assert [*made.next_turn(), *made.next_turn()].index("modest") == 6


def test_turns_are_short_while_another_level_has_work():
    made = seats(600)
    flood, heartbeats = made.levels["workload-low"], made.levels["node-high"]
    for _ in range(100):
        flood.enqueue("flow", "ticket")
    begun = [len(list(made.next_turn()))]
    assert made.maybe_take(heartbeats)
    begun.append(len(list(made.next_turn())))
    made.release(heartbeats)
    begun.append(len(list(made.next_turn())))
    assert begun == [BEGUN_A_TURN_ALONE, BEGUN_A_TURN_SHARED, BEGUN_A_TURN_ALONE]


def begun_in_each_turn(made, request_s, turns):
    """Keep one level's queues full of requests that take `request_s` each, beside a level that has work too."""
    level = made.levels["workload-high"]
    counts = [0]
    for _ in range(turns):
        while not level.is_full_for("flow"):
            level.enqueue("flow", "ticket")
        counts.append(len(list(made.next_turn(counts[-1] * request_s))))
        for _ in range(counts[-1]):
            made.release(level)
    return counts


def test_a_turn_takes_many_cheap_requests_and_few_costly_ones():
    made = seats(600)
    assert made.maybe_take(made.levels["node-high"])
    assert begun_in_each_turn(made, TURN_S / 1000, turns=50)[-1] == BEGUN_A_TURN_MAX
    assert begun_in_each_turn(made, TURN_S, turns=7)[-1] == BEGUN_A_TURN_SHARED
    assert set(begun_in_each_turn(made, TURN_S / 10.5, turns=50)[-20:]) <= {9, 10, 11}


def test_retry_after_doubles_while_refusals_go_on_and_then_shrinks():
    retry_after = RetryAfter()
    told = {}
    for second in range(100):
        for _ in range(3):
            told[second] = retry_after.refused(1000 + second)
    assert [told[second] for second in (0, 1, 2, 3, 6, 7, 14, 15, 30, 31, 99)] == [1, 2, 2, 4, 4, 8, 8, 16, 16, 32, 32]
    assert [retry_after.refused(2000 + second * 60) for second in range(3)] == [31, 30, 29]


async def test_a_request_whose_queues_are_full_is_refused_counted_and_audited_as_upstream(tmp_path):
    log = tmp_path / "audit.log"
    flags = [f"--audit-log-path={log}", f"--audit-policy-file={shipped_files.MANIFESTS / 'audit-policy.yaml'}"]
    path = "/api/v1/namespaces/default/configmaps"
    async with api_in_process.serving(tmp_path, flags) as api:
        level = api.app.gate.classify(asks("noisy")).level
        while not level.is_full_for("global-default/noisy"):
            level.enqueue("global-default/noisy", asyncio.Event())
        refused = await api("POST", path, {}, **{"Impersonate-User": "noisy"})
        level.queues.clear()
        metrics = (await api("GET", "/metrics")).body.splitlines()
    assert (refused.status, refused.body) == (429, "Too many requests, please try again later.\n")
    assert refused.headers["Content-Type"] == "text/plain; charset=utf-8"
    assert refused.headers["Retry-After"] == "1"
    assert "X-Kubernetes-Pf-Prioritylevel-Uid" in refused.headers
    event = json.loads(log.read_text().splitlines()[-1])
    assert event["auditID"] == refused.headers["Audit-Id"]
    assert event["responseStatus"] == {"metadata": {}, "code": 429}
    counted = [line.partition("{")[0] for line in metrics if '"configmaps"' in line and '"POST"' in line]
    assert counted == ["apiserver_request_terminations_total", "apiserver_request_total"]
    assert any(line.endswith('priority_level="global-default",reason="queue-full"} 1') for line in metrics)


@pytest.mark.parametrize("seed", range(5))
async def test_no_seat_is_lost_whenever_requests_give_up(seed):
    rng, gate, asked = random.Random(seed), Gate(10, Registry()), asks("user")
    kind = gate.classify(asked)

    async def request():
        batch = await gate.enter(kind, asked, rng.choice((0, 600)))
        try:
            await batch.pause()
            await asyncio.sleep(0)
        finally:
            gate.leave(kind)

    running = [asyncio.create_task(request()) for _ in range(100)]
    for task in rng.sample(running, 50):
        await asyncio.sleep(0)
        task.cancel()
    ends = await asyncio.gather(*running, return_exceptions=True)
    assert {type(end) for end in ends} == {type(None), ApiError, asyncio.CancelledError}
    assert (kind.level.executing, kind.level.queues) == (0, {})


async def test_a_request_that_gets_no_seat_in_time_is_refused():
    gate, asked = Gate(1, Registry()), asks("user")
    kind = gate.classify(asked)
    kind.level.seats_max = 1
    await gate.enter(kind, asked, 600)
    with pytest.raises(ApiError, match="Too many requests"):
        await asyncio.wait_for(gate.enter(kind, asked, 0.001), 10)
    assert (kind.level.executing, kind.level.queues) == (1, {})


async def test_writes_that_begin_together_pass_their_stages_side_by_side(tmp_path, monkeypatch):
    monkeypatch.setattr(gate_module, "_BATCH_S_MAX", math.inf)
    stages = []
    monkeypatch.setattr(ConfigMapStrategy, "default", lambda *_: stages.append("d"))
    monkeypatch.setattr(ConfigMapStrategy, "validate_spec", lambda *_: stages.append("v") or [])
    path = "/api/v1/namespaces/default/configmaps"
    async with api_in_process.serving(tmp_path, ["--authorization-mode=AlwaysAllow"]) as api:

        async def stages_of(count, method, **headers):
            stages.clear()
            body = {"metadata": {"generateName": "a", "labels": {"by": method}}}
            if method == "POST":
                requests = [api(method, path, body, **headers) for _ in range(count)]
            else:
                names = [item["metadata"]["name"] for item in (await api("GET", path)).body["items"][:count]]
                merge = "application/merge-patch+json"
                requests = [api(method, f"{path}/{name}", body, content_type=merge, **headers) for name in names]
            responses = await asyncio.gather(*requests)
            assert len({response.body["metadata"]["resourceVersion"] for response in responses}) == count
            return "".join(stages)

        # A create is defaulted twice. The administrator is exempt, and its first write fills the caches.
        await stages_of(1, "POST")
        assert await stages_of(8, "POST") == "ddv" * 8
        # Four requests are let in at once, and the next four when those have passed all their stages.
        user = {"Impersonate-User": "noisy"}
        assert await stages_of(8, "POST", **user) == "ddv" * 4 + "dd" * 4 + "v" * 4
        assert await stages_of(8, "PATCH", **user) == "dv" * 4 + "d" * 4 + "v" * 4


@pytest.mark.parametrize(
    ("clients", "stage_s", "size"), [(50, TURN_S / 20, 20), (50, TURN_S / 2, BEGUN_A_TURN_ALONE), (16, 0, 8)]
)
async def test_a_batch_grows_while_its_longest_stage_is_short_and_as_many_wait(monkeypatch, clients, stage_s, size):
    clock = types.SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(gate_module, "SYSTEM_CLOCK", clock)
    monkeypatch.setattr(gate_module, "_BATCH_S_MAX", math.inf)
    gate, asked = Gate(600, Registry()), asks("user")
    kind = gate.classify(asked)
    sizes = collections.Counter()

    async def client():
        for _ in range(10):
            batch = await gate.enter(kind, asked, 600)
            sizes[batch] += 1
            for _ in range(5):
                await batch.pause()
                clock.now += stage_s * 0.99
            await asyncio.sleep(0)  # for etcd
            gate.leave(kind)

    await asyncio.gather(*(client() for _ in range(clients)))
    assert max(sizes.values()) in (size, size + 1)


async def test_a_batch_that_does_not_end_holds_up_the_queues_only_for_a_while(monkeypatch):
    monkeypatch.setattr(gate_module, "_BATCH_S_MAX", 0.01)
    gate, asked = Gate(600, Registry()), asks("user")
    kind = gate.classify(asked)
    for _ in range(BEGUN_A_TURN_ALONE):
        batch = await gate.enter(kind, asked, 600)
    queued = asyncio.create_task(gate.enter(kind, asked, 600))
    async with asyncio.timeout(10):
        while not batch._has_ended:
            await batch.pause()
        await queued


async def test_an_own_schema_dangles_until_its_level_exists_and_then_limits(tmp_path):
    everything = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "clusterScope": True}
    rule = {"subjects": [{"kind": "User", "user": {"name": "noisy"}}], "resourceRules": [everything]}
    limited = {"nominalConcurrencyShares": 0, "borrowingLimitPercent": 0, "limitResponse": {"type": "Reject"}}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"generateName": "n"}}
    async with api_in_process.serving(tmp_path) as api:

        async def dangling_after(resource, spec):
            assert (await api("POST", f"{API}/{resource}", {"metadata": {"name": "jail"}, "spec": spec})).status == 201
            await api("GET", f"{API}/{resource}")  # the cache has it
            await controller.reconcile(api.app.core, api.app.gate)
            return (await api("GET", f"{API}/flowschemas")).body["items"][0]["status"]["conditions"][0]["status"]

        assert (
            await dangling_after("flowschemas", {"priorityLevelConfiguration": {"name": "jail"}, "rules": [rule]})
            == "True"
        )
        assert await dangling_after("prioritylevelconfigurations", {"type": "Limited", "limited": limited}) == "False"
        noisy = asks("noisy", namespace="")
        await api.app.gate.enter(api.app.gate.classify(noisy), noisy, 600)  # takes its one seat
        refused = await api("POST", "/api/v1/namespaces", namespace, **{"Impersonate-User": "noisy"})
        assert (refused.status, refused.headers["Retry-After"]) == (429, "1")
        assert (
            refused.headers["X-Kubernetes-Pf-Flowschema-Uid"]
            == (await api("GET", f"{API}/flowschemas/jail")).body["metadata"]["uid"]
        )
        assert (
            'rejected_requests_total{flow_schema="jail",priority_level="jail",reason="concurrency-limit"} 1'
            in (await api("GET", "/metrics")).body
        )
