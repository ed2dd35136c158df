"""What the importer concludes from the pods of an original."""

import pytest

from harness.samples.originals import (
    CRASHING,
    DAY_S,
    GATE,
    HEALTHY,
    PROBE,
    TAKEN_AT,
    UNPULLED,
    UNREADY,
    Original,
    ago,
    claimed,
    container,
    pod_spec,
    running,
    terminated,
    waiting,
)
from kubette.api.copies import signatures
from kubette.apimachinery import meta
from kubette.importer import conduct, guesses

WEB = "default/ReplicaSet/web-5d8f"
CRASH = {"runsFor": 1.0, "exitCode": 3, "exitReason": "Error"}
GENERATION = "deprecated.daemonset.template.generation"
UNTRIED = "No pod of this template has started in the original, so new pods are assumed to work."


@pytest.fixture
def original() -> Original:
    made = Original()
    made.node("a1")
    return made


def troubles(seen: dict) -> dict:
    """Return the trouble of each container, without its signature."""
    found = seen.get("troubles", {})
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


def test_a_finished_pod_needs_no_node_claim_or_scheduler(original):
    pod = original.pod("report", "gone", spec=pod_spec(schedulerName="batch", volumes=claimed("data")))
    survey = original.survey()
    assert (survey.node_names, survey.claims, survey.schedulers) == ({"gone"}, {"default/data"}, {"batch"})
    pod["status"]["phase"] = "Succeeded"
    survey = original.survey()
    assert (survey.node_names, survey.claims, survey.schedulers) == (set(), set(), set())


def test_an_input_is_as_old_as_its_last_sign_of_life():
    original = Original()
    original.pod("web", "a1", age_s=30)["status"]["conditions"].append({"type": "Timeless"})
    assert original.survey().taken_at == TAKEN_AT - 30
    original.add("v1", "Event", "pulled", lastTimestamp=ago(20))
    assert original.survey().taken_at == TAKEN_AT - 20
    original.add("coordination.k8s.io/v1", "Lease", "a1", spec={"renewTime": ago(10)})
    assert original.survey().taken_at == TAKEN_AT - 10


def ended(code: int) -> dict:
    return {"ready": False, "state": terminated(code)}


@pytest.mark.parametrize(
    ("policy", "state", "expected"),
    [
        ("Always", ended(0), {"main": CRASH | {"exitCode": 0}}),
        ("OnFailure", ended(0), {}),
        ("OnFailure", ended(3), {"main": CRASH}),
        ("Never", ended(3), {}),
        ("Always", running(since_s=20, restartCount=2, lastState=terminated(3)), {"main": CRASH}),
        ("Always", running(since_s=20, restartCount=1, lastState=terminated(3)), {}),
        (
            "Always",
            waiting("ImagePullBackOff", lastState=terminated(3)),
            {"main": {"waiting": ["ImagePullBackOff", ""]}},
        ),
        ("Always", waiting("ContainerCreating", lastState=terminated(0, reason="Unknown")), {}),
        (
            "Always",
            waiting("RunContainerError", lastState=terminated(3, ran_s=TAKEN_AT - 5)),
            {"main": CRASH | {"runsFor": 0.0}},
        ),
        ("Always", UNREADY, {}),
    ],
    ids=[
        *("exits", "has succeeded", "fails", "is not restarted", "has looped", "has crashed once"),
        *("has lost its image", "returns after a reboot", "cannot start", "has no probe"),
    ],
)
def test_a_container_crashes_only_if_it_would_be_restarted_again(original, policy, state, expected):
    pod = original.pod("web", "a1", state=state, spec={"containers": [container()], "restartPolicy": policy})
    assert troubles(conduct.of_live_pod(pod, TAKEN_AT)) == expected


@pytest.mark.parametrize(("has_started", "probe"), [(False, "startup"), (True, "readiness")])
def test_the_startup_probe_is_blamed_until_it_has_passed(original, has_started, probe):
    spec = {"containers": [container(startupProbe=PROBE, readinessProbe=PROBE)]}
    pod = original.pod("web", "a1", state=running(ready=False, started=has_started), spec=spec)
    assert troubles(conduct.of_live_pod(pod, TAKEN_AT)) == {"main": {"failedProbe": probe}}


@pytest.mark.parametrize(
    ("fields", "state", "expected"),
    [({}, running(), {"first": {"hangs": True}}), ({"restartPolicy": "Always"}, running(), {}), ({}, ended(0), {})],
    ids=["still runs", "is a sidecar", "has succeeded"],
)
def test_an_init_container_must_end_unless_it_is_a_sidecar(original, fields, state, expected):
    pod = original.pod("web", "a1", spec=pod_spec(initContainers=[container("first", **fields)]))
    pod["status"]["initContainerStatuses"] = [{"name": "first", **state}]
    assert troubles(conduct.of_live_pod(pod, TAKEN_AT)) == expected


def test_a_job_ends_as_its_last_pod_did_apart_from_the_sidecars(original):
    pod = original.job("billing", "a1")
    pod["spec"]["initContainers"] = [container("first"), container("proxy", restartPolicy="Always")]
    pod["spec"]["containers"].append(container("unstarted"))
    pod["status"]["phase"] = "Failed"
    pod["status"]["initContainerStatuses"] = [{"name": name, **ended(3)} for name in ("first", "proxy")]
    pod["status"]["containerStatuses"] = [{"name": "main", **ended(3)}, {"name": "unstarted", **UNPULLED}]
    record = original.record()
    assert troubles(record["models"]["default/Job/billing"]["conduct"]) == {"first": CRASH, "main": CRASH}
    assert record["troubled"] == {}


@pytest.mark.parametrize(
    "status",
    [
        {"reason": "Evicted"},
        {"conditions": [{"type": "DisruptionTarget", "status": "True"}]},
        {"containerStatuses": []},
    ],
    ids=["evicted", "preempted", "never started"],
)
def test_a_pod_that_has_not_ended_by_itself_says_nothing_about_its_job(original, status):
    pod = original.job("billing", "a1")
    pod["status"] |= {"phase": "Failed", "containerStatuses": [{"name": "main", **ended(137)}], **status}
    model = original.record()["models"]["default/Job/billing"]
    assert ("conduct" in model, model["doubts"]) == (False, [UNTRIED])


def test_a_cron_jobs_next_job_takes_after_one_that_has_ended_or_else_succeeds_at_once(original):
    def next_run() -> dict:
        return troubles(original.record()["models"]["default/Job/billing-*"]["conduct"])

    cron_job = original.cron_job("billing")
    assert next_run() == {"main": {"runsFor": 1.0, "exitCode": 0, "exitReason": ""}}
    failed = original.job("billing-100", "a1", cron_job)
    failed["status"] |= {"phase": "Failed", "containerStatuses": [{"name": "main", **ended(3)}]}
    original.pod("billing-100-retry", "a1", original.named("Job", "billing-100"))
    original.job("billing-200", "a1", cron_job)
    assert next_run() == {"main": CRASH}


def test_the_pods_of_a_deployment_never_end(original):
    (pod,) = original.deployment("web", ["a1"], ended(3))
    pod["status"]["phase"] = "Failed"
    models = original.record()["models"]
    assert list(models) == [WEB, "default/ReplicaSet/web-*"]
    assert not any("conduct" in model for model in models.values())


@pytest.mark.parametrize(
    ("metadata", "status"),
    [({"deletionTimestamp": ago(0)}, {}), ({}, {"phase": "Failed"}), ({}, {"containerStatuses": []})],
    ids=["leaving", "finished", "not begun"],
)
def test_a_sibling_that_does_not_run_is_no_evidence(original, metadata, status):
    original.deployment("web", ["a1"])
    sibling = add_young_sibling(original, UNREADY, age_s=3600)
    sibling["metadata"] |= metadata
    sibling["status"] |= status
    record = original.record()
    assert (record["troubled"], record["spared"], record["models"][WEB]["doubts"]) == ({}, [], [])


@pytest.mark.parametrize(
    ("state", "is_troubled"),
    [(waiting("ContainerCreating"), False), (UNREADY, True)],
    ids=["is being created", "is not ready"],
)
def test_a_young_pod_without_siblings_gets_time_only_to_be_created(original, state, is_troubled):
    original.pod("web", "a1", state=state, spec={"containers": [container()]}, age_s=5)
    assert bool(original.record()["troubled"]) == is_troubled


def test_a_young_pod_that_crashes_is_not_just_starting(original):
    original.deployment("web", ["a1"])
    young = add_young_sibling(original, CRASHING, age_s=5)
    assert list(original.record()["troubled"]) == [meta.uid(young)]


def test_a_new_pod_starts_as_quickly_as_the_quickest_ready_sibling(original):
    quick, slow, unready = original.deployment("web", ["a1"] * 3)
    meta.condition(quick, "Ready")["lastTransitionTime"] = ago(DAY_S - 3)
    meta.condition(slow, "Ready")["lastTransitionTime"] = ago(DAY_S - 8)
    meta.condition(unready, "Ready")["status"] = "False"
    assert original.record()["models"][WEB]["startsIn"] == 3


@pytest.mark.parametrize(
    ("kind", "label", "fields"),
    [
        ("StatefulSet", "controller-revision-hash", {"status": {"updateRevision": "2"}}),
        ("DaemonSet", "pod-template-generation", {"metadata": {"annotations": {GENERATION: "2"}}}),
    ],
)
def test_only_a_pod_of_the_current_template_shows_what_webhooks_add(original, kind, label, fields):
    owner = original.add("apps/v1", kind, "db", spec={"template": {"spec": {"containers": [container()]}}}, **fields)
    spec = {"containers": [container(), container("proxy")]}
    pod = original.pod("db-0", "a1", owner, spec=spec, labels={label: "1"})
    model = original.record()["models"][f"default/{kind}/db"]
    assert ("additions" in model, model["doubts"]) == (False, [UNTRIED])
    pod["metadata"]["labels"][label] = "2"
    (doubt,) = original.record()["models"][f"default/{kind}/db"]["doubts"]
    assert "proxy" in doubt


def test_a_trouble_is_tied_to_the_new_template_only_if_the_sibling_was_made_from_it(original):
    old = container(image="broken")
    spec = {"template": {"spec": {"containers": [container()]}}}
    owner = original.add("apps/v1", "StatefulSet", "db", spec=spec, status={"updateRevision": "2"})
    original.pod("db-0", "a1", owner, UNPULLED, {"containers": [old]}, labels={"controller-revision-hash": "1"})
    main = original.record()["models"]["default/StatefulSet/db"]["conduct"]["troubles"]["main"]
    assert main["signature"] == signatures.of(old)


@pytest.mark.parametrize(
    ("kind", "generation", "is_owned"), [("ReplicaSet", 1, False), ("ReplicaSet", 2, True), ("StatefulSet", 2, False)]
)
def test_a_rewritten_image_is_inherited_if_the_template_cannot_have_changed(original, kind, generation, is_owned):
    deployment = original.add("apps/v1", "Deployment", "web") if is_owned else None
    spec = {"template": {"spec": {"containers": [container()]}}}
    owner = original.add("apps/v1", kind, "web-5d8f", "default", deployment, {"generation": generation}, spec=spec)
    original.pod("web-5d8f-0", "a1", owner, spec={"containers": [container(image="mirrored")]})
    (edit,) = original.record()["models"][f"default/{kind}/web-5d8f"]["additions"]["edits"]
    assert edit["pod"] == "mirrored"


def test_what_a_pod_needs_of_its_node_is_a_doubt(original):
    volumes = [{"name": kind, "hostPath": {"path": f"/{kind}", "type": kind}} for kind in ("File", "FileOrCreate")]
    spec = {"containers": [container(image="local", imagePullPolicy="Never")], "volumes": volumes}
    original.deployment("web", ["a1"], spec=spec | {"readinessGates": [{"conditionType": GATE}]})
    assert original.record()["models"][WEB]["doubts"] == [
        f"Their readiness gate {GATE} opens at once, although no operator runs here.",
        "Every node is assumed to have the image local, which is never pulled.",
        "Every node is assumed to have the path /File.",
    ]


def test_only_a_pod_that_keeps_its_name_and_differs_gets_a_model_of_its_own(original):
    original.deployment("web", ["a1"])
    add_young_sibling(original, UNREADY, age_s=DAY_S)
    cache = original.cache("cache")
    original.pod("cache-0", "a1", cache)
    original.pod("cache-1", "a1", cache, UNREADY)
    original.static_pod("etcd", "a1")
    expected = [WEB, "default/ReplicaSet/web-*", "default/Cache/cache", "default/Cache/cache/cache-1"]
    assert list(original.record()["models"]) == expected


def test_only_the_lasting_pods_of_an_operator_come_back(original):
    cache = original.cache("cache")
    original.pod("cache-0", "a1", cache, generateName="cache-", deletionTimestamp=ago(0))
    original.pod("first", "a1", cache)
    for name, owner in (("done", cache), ("backup-0", original.cache("backup"))):
        original.pod(name, "a1", owner)["status"]["phase"] = "Succeeded"
    (operated,) = original.record()["operated"].values()
    assert [pod["metadata"].get("name") for pod in operated["pods"]] == ["cache-0", "first"]
    assert "default/backup" not in " ".join(guesses.not_copied(original.survey()))


def test_static_pods_and_those_of_a_missing_owner_come_back(original):
    original.static_pod("etcd", "a1")["metadata"]["managedFields"] = managed("containers")
    original.deployment("web", ["a1"])
    original.drop("ReplicaSet")
    static, orphaned = original.record()["operated"].values()
    assert static["pods"][0]["spec"]["nodeName"] == "a1"
    assert (orphaned["path"], "nodeName" in orphaned["pods"][0]["spec"]) == ("", False)


@pytest.mark.parametrize(
    ("is_called", "age_s", "volume", "is_stalled"),
    [(True, 600, "", True), (False, 600, "", False), (True, 5, "", False), (True, 600, "pv", False)],
)
def test_a_claim_is_stalled_if_its_provisioner_has_long_been_called(original, is_called, age_s, volume, is_stalled):
    annotations = {"volume.kubernetes.io/storage-provisioner": "disk"} if is_called else {}
    metadata = {"annotations": annotations, "creationTimestamp": ago(age_s)}
    claim = original.add("v1", "PersistentVolumeClaim", "data", metadata=metadata, spec={"volumeName": volume})
    assert (meta.uid(claim) in original.record()["stalledClaims"]) == is_stalled


def test_a_replica_set_without_a_deployment_has_no_family(original):
    original.generated(original.add("apps/v1", "ReplicaSet", "web-5d8f", spec={}), ["a1"])
    assert list(original.record()["models"]) == [WEB]


def test_a_healthy_young_pod_is_the_model_although_an_older_sibling_fails(original):
    original.deployment("web", ["a1"], UNPULLED)
    add_young_sibling(original, running(5), age_s=5)
    assert original.record()["models"][WEB]["conduct"] == {}


@pytest.mark.parametrize("is_recent", [True, False])
def test_a_label_is_inherited_only_if_all_comparable_siblings_have_it(original, is_recent):
    """A sibling can be compared if it is as young as the newest, or has the same containers."""
    added = {"containers": [container(), container("proxy")]} if is_recent else None
    original.deployment("web", ["a1"], added=added)
    newest = add_young_sibling(original, HEALTHY, DAY_S - 5 if is_recent else 3600)
    newest["metadata"]["labels"] = {"role": "leader"}
    assert "labels" not in original.record()["models"][WEB]["additions"]
