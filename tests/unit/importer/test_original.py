"""What the importer concludes from the pods of an original."""

import pytest

from harness.samples.originals import (
    CRASHING,
    DAY_S,
    GATE,
    HEALTHY,
    PROBE,
    UNPULLED,
    UNREADY,
    Original,
    ago,
    container,
    pod_spec,
    running,
    terminated,
    waiting,
)
from kubette.api.copies import signatures
from kubette.apimachinery import meta
from kubette.importer import guesses

WEB = "default/ReplicaSet/web-5d8f"
CRASH = {"runsFor": 1.0, "exitCode": 3, "exitReason": "Error"}


@pytest.fixture
def original() -> Original:
    made = Original()
    made.node("a1")
    return made


def troubles(conduct: dict) -> dict:
    """Return the trouble of each container, without its signature."""
    found = conduct.get("troubles", {})
    return {name: {key: one[key] for key in one.keys() - {"signature"}} for name, one in found.items()}


def add_young_sibling(original: Original, state: dict, age_s: float) -> dict:
    return original.pod("web-5d8f-young", "a1", original.named("ReplicaSet", "web-5d8f"), state, age_s=age_s)


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (UNREADY, {"failedProbe": "readiness"}),
        (UNPULLED, {"waiting": ["ImagePullBackOff", "Back-off pulling image"]}),
        (CRASHING, CRASH | {"failedProbe": "readiness"}),
        (running(since_s=2, restartCount=9, lastState=terminated(3)), CRASH),
        (waiting("ContainerCreating"), {"waiting": ["ContainerCreating", ""]}),
    ],
    ids=["unready", "unpulled", "crashing", "between crashes", "stuck"],
)
def test_a_troubled_pod_stays_so_and_is_the_model_of_its_replacement(original, state, expected):
    (pod,) = original.deployment("web", ["a1"], state)
    record = original.record()
    assert troubles(record["troubled"][meta.uid(pod)]) == {"main": expected}
    assert troubles(record["models"][WEB]["conduct"]) == {"main": expected}
    assert record["models"][WEB]["doubts"] == ["New pods fail in the way that web-5d8f-00000 does."]


@pytest.mark.parametrize(
    "state",
    [
        HEALTHY,
        running(since_s=3600, restartCount=9, lastState=terminated(3, since_s=3600)),
        running(since_s=2, restartCount=2, lastState=terminated(137, ran_s=DAY_S)),
        running(since_s=2, restartCount=2, lastState=terminated(255, reason="Unknown")),
    ],
    ids=["never restarted", "has recovered", "ran for long", "its node has rebooted"],
)
def test_a_healthy_workload_needs_no_guess(original, state):
    original.deployment("web", ["a1"], state)
    record = original.record()
    assert record["troubled"] == {}
    assert record["models"][WEB] == {"additions": {}, "conduct": {}, "startsIn": 0, "doubts": []}


def test_a_replacement_takes_after_a_later_sibling_that_fails(original):
    (old,) = original.deployment("web", ["a1"])
    add_young_sibling(original, UNPULLED, age_s=5)
    record = original.record()
    assert "waiting" in troubles(record["models"][WEB]["conduct"])["main"]
    assert record["spared"] == [meta.uid(old)]


def test_a_replacement_takes_after_a_healthy_sibling_of_the_same_age_and_says_so(original):
    original.deployment("web", ["a1"])
    unready = add_young_sibling(original, UNREADY, age_s=DAY_S)
    record = original.record()
    assert list(record["troubled"]) == [meta.uid(unready)]
    assert record["models"][WEB]["doubts"] == [
        "New pods work like web-5d8f-00000, although some of its siblings are not ready."
    ]


@pytest.mark.parametrize(
    ("ready_after_s", "age_s", "is_troubled"), [(0, 5, False), (0, 60, True), (70, 60, False), (3600, 60, True)]
)
def test_a_young_pod_is_only_starting_if_its_siblings_took_as_long(original, ready_after_s, age_s, is_troubled):
    """A sibling that became ready after an hour was not starting, but had been unready for a moment."""
    (old,) = original.deployment("web", ["a1"])
    meta.condition(old, "Ready")["lastTransitionTime"] = ago(DAY_S - ready_after_s)
    young = add_young_sibling(original, running(age_s, ready=False), age_s)
    assert (meta.uid(young) in original.record()["troubled"]) == is_troubled


def test_a_container_status_without_a_state_is_no_error(original):
    (pod,) = original.deployment("web", ["a1"])
    del pod["status"]["containerStatuses"][0]["state"]
    assert original.record()["troubled"] == {}


def test_a_container_that_waits_for_a_failing_init_container_has_no_trouble_itself(original):
    """Otherwise its replacement would go on waiting after the user has repaired the init container."""
    spec = pod_spec(initContainers=[container("migrate")])
    (pod,) = original.deployment("web", ["a1"], waiting("PodInitializing"), spec)
    pod["status"]["initContainerStatuses"] = [{"name": "migrate", **UNPULLED}]
    assert list(troubles(original.record()["models"][WEB]["conduct"])) == ["migrate"]


def test_a_gate_opens_only_if_the_siblings_gate_is_open(original):
    (pod,) = original.deployment("web", ["a1"], spec=pod_spec(readinessGates=[{"conditionType": GATE}]))
    assert original.record()["models"][WEB]["conduct"] == {"openGates": [GATE]}
    meta.condition(pod, GATE)["status"] = "False"
    record = original.record()
    assert record["models"][WEB]["conduct"] == {}
    assert meta.uid(pod) in record["troubled"]


def test_the_next_replica_set_of_a_deployment_gets_the_injected_container(original):
    original.deployment("web", ["a1"], added={"containers": [container(), container("proxy")]})
    (added,) = original.record()["models"]["default/ReplicaSet/web-*"]["additions"]["spec"]["containers"]
    assert added["name"] == "proxy"


@pytest.mark.parametrize(("age_s", "is_inherited"), [(3600, True), (DAY_S, False)])
def test_a_container_of_one_sibling_is_inherited_only_if_the_others_are_older(original, age_s, is_inherited):
    original.deployment("web", ["a1"])
    add_young_sibling(original, HEALTHY, age_s)["spec"]["containers"].append(container("proxy"))
    assert bool(original.record()["models"][WEB]["additions"]) == is_inherited


def test_a_trouble_stays_with_a_container_whose_image_a_webhook_rewrites(original):
    mirrored = container(image="mirrored", readinessProbe=PROBE)
    original.deployment("web", ["a1"], UNPULLED, added={"containers": [mirrored]})
    assert original.record()["models"][WEB]["conduct"]["troubles"]["main"]["signature"] == signatures.of(mirrored)


def test_the_old_pods_of_a_replica_set_do_not_undo_a_change_of_its_template(original):
    template = {"spec": {"containers": [container(image="next")]}}
    owner = original.add("apps/v1", "ReplicaSet", "web-5d8f", metadata={"generation": 2}, spec={"template": template})
    original.pod("web-5d8f-old", "a1", owner, spec={"containers": [container()]})
    assert original.record()["models"][WEB]["additions"] == {}


def test_a_pod_of_a_stateful_set_takes_after_its_namesake(original):
    owner = original.add("apps/v1", "StatefulSet", "db", spec={"template": {"spec": pod_spec()}})
    original.pod("db-0", "a1", owner)
    original.pod("db-1", "a1", owner, UNREADY)
    models = original.record()["models"]
    assert models["default/StatefulSet/db"]["conduct"] == {}
    assert troubles(models["default/StatefulSet/db/db-1"]["conduct"]) == {"main": {"failedProbe": "readiness"}}


def test_a_running_job_goes_on_but_the_next_job_of_its_cron_job_ends(original):
    pod = original.job("billing-100", "a1", original.cron_job("billing"))
    models = original.record()["models"]
    assert models["default/Job/billing-100"]["conduct"] == {}
    assert troubles(models["default/Job/billing-*"]["conduct"])["main"]["runsFor"] == DAY_S

    pod["status"]["phase"] = "Failed"
    pod["status"]["containerStatuses"][0]["state"] = terminated(3)
    assert troubles(original.record()["models"]["default/Job/billing-*"]["conduct"]) == {"main": CRASH}


def test_an_operators_pods_are_recorded_as_it_has_created_them(original):
    cache = original.cache("cache")
    token = {"name": "kube-api-access-x7k2p", "projected": {}}
    original.pod("cache-0", "a1", cache, spec=pod_spec(priority=5, volumes=[token]))
    _, leaving = original.generated(cache, ["a1", "a1"])
    leaving["metadata"]["deletionTimestamp"] = ago(0)
    operated = original.record()["operated"][meta.uid(cache)]
    assert operated["path"] == "/apis/example.com/v1alpha1/namespaces/default/caches/cache"
    fixed, generated = operated["pods"]
    assert (fixed["metadata"]["name"], generated["metadata"]["generateName"]) == ("cache-0", "cache-")
    assert not {"uid", "name"} & generated["metadata"].keys()
    assert not any(fixed["spec"].get(field) for field in ("nodeName", "priority", "volumes"))


def managed(*fields: str) -> list[dict]:
    return [{"manager": "operator", "fieldsV1": {"f:spec": {f"f:{field}": {} for field in fields}}}]


@pytest.mark.parametrize(
    ("name", "metadata", "owner_spec", "is_pinned", "is_doubted"),
    [
        ("cache-0", {"managedFields": managed("nodeName")}, {}, True, False),
        ("cache-a1", {"managedFields": managed("containers")}, {}, False, False),
        ("scheduled-a1", {}, {}, False, False),
        ("cache-a1", {}, {}, True, True),
        ("cache-0", {"labels": {"example.com/node": "a1"}}, {}, True, True),
        ("cache-0", {}, {"placement": {"node": "a1"}}, True, True),
        ("cache-a10", {}, {"nodes": ["a1", "a2"]}, False, True),
    ],
)
def test_an_operators_pod_keeps_its_node_by_the_best_evidence(
    original, name, metadata, owner_spec, is_pinned, is_doubted
):
    cache = original.cache("cache")
    cache["spec"] |= owner_spec
    pod = original.pod(name, "a1", cache, **metadata)
    reason = "Scheduled" if name.startswith("scheduled") else "Started"
    original.add("v1", "Event", "one", reason=reason, involvedObject={"uid": meta.uid(pod)})
    original.deployment("web", ["a1"])
    (recorded,) = original.record()["operated"][meta.uid(cache)]["pods"]
    assert ("nodeName" in recorded["spec"]) == is_pinned
    said = " ".join(guesses.not_copied(original.survey()))
    assert ("nodes: Cache default/cache. " in said) == ("--show-managed-fields" in said) == is_doubted


@pytest.mark.parametrize(
    ("ready", "overdue_s", "is_stuck"),
    [("True", 600, True), ("True", 5, False), ("Unknown", 600, False), ("False", 600, False)],
)
def test_a_terminating_pod_is_stuck_if_it_is_overdue_on_a_healthy_node(original, ready, overdue_s, is_stuck):
    original.node("b1", ready=ready)
    pod = original.pod("web", "b1", deletionTimestamp=ago(overdue_s))
    assert (meta.uid(pod) in original.record()["undeletable"]) == is_stuck


def test_only_nodes_with_problems_are_recorded(original):
    original.node("silent", ready="Unknown")
    meta.condition(original.node("sick", ready="False"), "Ready")["message"] = "PLEG is not healthy"
    meta.condition(original.node("full"), "DiskPressure")["status"] = "True"
    assert original.record()["nodes"] == {
        "silent": {"state": "Unreachable"},
        "sick": {"state": "NotReady", "message": "PLEG is not healthy"},
        "full": {"pressure": ["Disk"]},
    }
