"""What the importer says about an input's gaps, and the flags that it gives the copy's control plane."""

import pytest

from harness.samples.originals import GATE, TAKEN_AT, UNREADY, Original, ago, claimed, container, pod_spec
from kubette.api.caveats import Reason
from kubette.apimachinery import meta
from kubette.importer import account, gaps, guesses, settings, wholeness
from kubette.importer.reading.contents import Cause, LeftOut

ROLES = "clusterroles.rbac.authorization.k8s.io"


@pytest.fixture
def original() -> Original:
    made = Original()
    made.node("a1")
    made.volume("data", "a1")
    made.deployment("web", ["a1"], spec=pod_spec(volumes=claimed("data")))
    made.budget("web", minAvailable=1)
    made.add("coordination.k8s.io/v1", "Lease", "kube-scheduler", "kube-system")
    return made


def warnings(original: Original, **how) -> list[str]:
    survey = original.survey(**how)
    # These originals have only what a test needs, as if a dump had asked for the rest in vain.
    survey.contents.listed = {"configmaps", "secrets", "services", "namespaces", "nodes", "serviceaccounts", ROLES}
    return [f"{one.cause} {one.change}" for one in wholeness.shortcomings(survey, gaps.find(survey))]


def flags(original: Original, component: str) -> dict[str, str]:
    survey = original.survey()
    return settings.flags(survey, gaps.find(survey))[component]


def controllers(original: Original) -> set[str]:
    return set(flags(original, "kube-controller-manager")["controllers"].split(","))


def test_a_full_dump_gets_no_warning(original):
    assert warnings(original) == []


@pytest.mark.parametrize(
    ("kind", "warning", "turned_off"),
    [
        ("PodDisruptionBudget", "has no PodDisruptionBudgets", set()),
        ("Pod", "has no pods", set()),
        ("Lease", "has nothing from some namespaces (kube-system)", set()),
        ("ReplicaSet", "lacks the owners of some objects (1 ReplicaSet)", {"-garbage-collector-controller"}),
        ("Deployment", "lacks the owners of some objects (1 Deployment)", {"-garbage-collector-controller"}),
        ("Node", "lacks nodes that have pods (a1)", {"-pod-garbage-collector-controller"}),
        ("PersistentVolume", "(pv-data)", {"-persistentvolume-binder-controller"}),
        ("PersistentVolumeClaim", "(default/data)", {"-persistentvolume-binder-controller"}),
    ],
)
def test_a_gap_in_a_dump_is_named_and_nothing_is_collected_for_it(original, kind, warning, turned_off):
    before = controllers(original)
    original.drop(kind)
    (said,) = warnings(original)
    assert warning in said
    assert controllers(original) - before == turned_off
    assert warnings(original, is_whole=True) == []


def test_a_snapshot_lacks_only_the_owners_that_could_not_be_read(original):
    original.drop("ReplicaSet")
    for resource, count in (("secrets", 1), ("replicasets.apps", 2)):
        unread = LeftOut(Cause.UNDECRYPTED, resource, "default/web-5d8f", "the aescbc key key1")
        assert len(warnings(original, is_whole=True, left_out=[unread])) == count


def test_secrets_that_cannot_be_decrypted_are_counted_and_named(original):
    unread = [LeftOut(Cause.UNDECRYPTED, "secrets", f"default/{name}", "the aescbc key key1") for name in "ab"]
    assert warnings(original, is_whole=True, left_out=unread) == [
        "2 Secrets cannot be decrypted (the aescbc key key1), and are missing: default/a, default/b. "
        "Add an encryption configuration that has the right key with --from."
    ]


def test_no_configuration_is_asked_for_where_a_kms_has_the_key(original):
    unread = LeftOut(Cause.UNDECRYPTED, "secrets", "default/a", "the KMS plugin vault")
    (said,) = warnings(original, is_whole=True, left_out=[unread])
    assert "never contacts a KMS" in said
    assert "--from" not in said


def test_an_empty_namespace_is_a_gap_only_if_the_dump_has_service_accounts(original):
    original.add("v1", "Namespace", "shop", "")
    assert warnings(original) == []
    original.add("v1", "ServiceAccount", "default")
    (said,) = warnings(original)
    assert "nothing from some namespaces (shop)" in said


def test_a_volume_that_is_not_attached_and_a_deadline_that_has_passed_get_caveats(original):
    original.add("v1", "PersistentVolume", "old-disk", "", spec={"awsElasticBlockStore": {"volumeID": "vol-1"}})
    for name, deadline_s, active in (("overdue", 100, 1), ("in-time", 9000, 1), ("done", 100, 0)):
        status = {"active": active, "startTime": ago(10)}
        original.add("batch/v1", "Job", name, spec={"activeDeadlineSeconds": deadline_s}, status=status)
    survey = original.survey(is_whole=True)
    found = [(one.reason, one.about["name"]) for one in guesses.found(survey, gaps.find(survey), (), TAKEN_AT + 3600)]
    assert found[2:] == [(Reason.VOLUME_GUESSED, "old-disk"), (Reason.STOP_GUESSED, "overdue")]


def test_what_admission_needs_for_a_replacement_is_made_up_from_the_pods(original):
    original.drop("Lease")
    original.pod("urgent", "a1", spec=pod_spec(serviceAccountName="robot", priorityClassName="high", priority=900))
    made = {one["kind"]: one for one in gaps.made_up(original.survey())}
    names = {kind: meta.name(one) for kind, one in made.items()}
    assert names == {"Namespace": "default", "ServiceAccount": "robot", "PriorityClass": "high"}
    assert made["PriorityClass"]["value"] == 900
    assert list(gaps.made_up(original.survey(is_whole=True))) == []


def test_each_program_that_the_copy_lacks_gets_a_caveat(original):
    original.webhook("guard", {"url": "https://192.0.2.1/"})
    original.cache_definition()
    original.add("autoscaling/v2", "HorizontalPodAutoscaler", "web")
    original.static_pod("kube-apiserver", "a1")
    original.static_pod("kube-scheduler", "a1", "--config=/etc/scheduler.yaml")
    survey = original.survey(is_whole=True)
    found = [(one.reason, one.about["name"]) for one in guesses.found(survey, gaps.find(survey), (), TAKEN_AT)]
    assert found == [
        (Reason.NOT_COPIED, "kube-system"),
        (Reason.NOT_COPIED, "kube-system"),
        (Reason.WEBHOOK_NOT_CALLED, "guard"),
        (Reason.NOT_COPIED, "web"),
        (Reason.OBJECT_NOT_CONVERTED, "caches.example.com"),
    ]


def test_only_plain_values_of_known_flags_are_taken_from_the_original(original):
    given = ("--node-monitor-grace-period=1m30s", "--node-eviction-rate=1\nExecStartPost=x", "--kubeconfig=/etc/x")
    original.static_pod("kube-controller-manager", "a1", *given)
    taken = flags(original, "kube-controller-manager")
    assert taken.keys() == {"node-monitor-grace-period", "controllers"}
    assert taken["node-monitor-grace-period"] == "1m30s"


def test_the_range_of_services_comes_from_the_best_evidence(original):
    def chosen() -> str:
        return flags(original, "kube-apiserver")["service-cluster-ip-range"]

    original.service("both", "172.20.3.9", "fd00::9")
    original.service("headless", "None")
    original.service("kubernetes", "172.20.0.1")
    assert chosen() == "172.20.0.0/22,fd00::/120"
    original.static_pod("kube-apiserver", "a1", "--service-cluster-ip-range=172.20.0.0/20")
    assert chosen() == "172.20.0.0/20"
    original.add("networking.k8s.io/v1", "ServiceCIDR", "kubernetes", "", spec={"cidrs": ["172.20.0.0/16"]})
    assert chosen() == "172.20.0.0/16"


def test_an_older_service_shows_the_range_too_and_no_range_is_too_wide(original):
    original.add("networking.k8s.io/v1", "ServiceCIDR", "extra", "", spec={"cidrs": ["192.168.0.0/24"]})
    original.add("v1", "Service", "kubernetes", spec={"clusterIP": "10.96.0.1"})
    original.service("far", "172.20.0.9")
    assert flags(original, "kube-apiserver") == {"service-cluster-ip-range": "10.96.0.0/12"}


@pytest.mark.parametrize(("port", "expected"), [(30000, None), (80, "1-65535")])
def test_an_unusual_node_port_widens_the_range_of_ports(original, port, expected):
    original.service("web", "10.96.0.9", ports=[{"port": 80, "nodePort": port}])
    assert flags(original, "kube-apiserver").get("service-node-port-range") == expected


def test_the_binder_runs_if_a_dump_has_no_volume_that_it_could_release(original):
    original.drop("PersistentVolume", "PersistentVolumeClaim")
    assert "-persistentvolume-binder-controller" not in controllers(original)


def test_a_namespace_that_is_being_deleted_may_be_empty(original):
    original.add("v1", "Namespace", "shop", "", metadata={"deletionTimestamp": ago(0)})
    original.add("v1", "ServiceAccount", "default")
    assert warnings(original) == []


def test_a_snapshot_lacks_only_the_nodes_and_volumes_that_could_not_be_read(original):
    original.drop("Node", "Lease")
    for resource, nodes in (("secrets", []), ("nodes", ["a1"])):
        found = gaps.find(original.survey(is_whole=True, left_out=[LeftOut(Cause.INVALID, resource, "a1", "")]))
        assert (found.nodes, found.namespaces) == (nodes, [])


@pytest.mark.parametrize(
    ("cause", "resource", "expected"),
    [
        (
            Cause.INVALID,
            "poddisruptionbudgets.policy",
            [
                "1 object of poddisruptionbudgets.policy cannot be read (why), and is missing: default/a. If the",
                "The input may lack some PodDisruptionBudgets.",
            ],
        ),
        (Cause.UNKNOWN_KIND, "caches", ["1 object of caches cannot be served (why), and is missing: default/a. Copy"]),
    ],
)
def test_one_object_that_is_left_out_is_named_with_its_remedy(original, cause, resource, expected):
    said = warnings(original, is_whole=True, left_out=[LeftOut(cause, resource, "default/a", "why")])
    assert [line[: len(start)] for line, start in zip(said, expected, strict=True)] == expected


def test_a_copy_knows_which_resources_it_lacks_and_says_what_goes_unchecked(original):
    assert original.record()["lacks"] == ["configmaps", "secrets", "services"]
    survey = original.survey()
    first = next(guesses.found(survey, gaps.find(survey), (), TAKEN_AT))
    assert first.message.startswith("The copy does not have all configmaps and secrets, so")
    original.drop("Pod")
    assert original.record()["lacks"][-1] == "pods"


def test_a_class_or_an_account_is_made_up_only_if_the_dump_has_none_of_its_kind(original):
    def made_up() -> dict[str, dict]:
        return {meta.name(one): one for one in gaps.made_up(original.survey()) if one["kind"] != "Namespace"}

    overhead = {"cpu": "1"}
    original.pod("a", "a1", spec=pod_spec(runtimeClassName="kata", overhead=overhead, priorityClassName="high"))
    original.pod("b", "a1", spec=pod_spec(runtimeClassName="runc", priorityClassName="low", preemptionPolicy="Never"))
    original.pod("c", "a1", spec=pod_spec(serviceAccountName="robot", priorityClassName="system-node-critical"))
    made = made_up()
    assert list(made) == ["robot", "high", "low", "kata", "runc"]
    assert [made[name]["preemptionPolicy"] for name in ("high", "low")] == ["PreemptLowerPriority", "Never"]
    assert [made[name].get("overhead") for name in ("kata", "runc")] == [{"podFixed": overhead}, None]
    original.add("v1", "ServiceAccount", "other")
    original.add("scheduling.k8s.io/v1", "PriorityClass", "other", "")
    original.add("node.k8s.io/v1", "RuntimeClass", "other", "")
    assert made_up() == {}


def test_a_caveat_is_about_the_object_that_needs_another_program(original):
    original.static_pod("kube-apiserver", "a1")
    original.pod("queued", "a1", spec=pod_spec(schedulerName="batch"))
    original.webhook("guard", {})
    original.add("autoscaling/v2", "HorizontalPodAutoscaler", "web", "shop")
    for name, spec in (("v1.local", {}), ("v1.metrics", {"service": {"name": "metrics"}})):
        original.add("apiregistration.k8s.io/v1", "APIService", name, "", spec=spec)
    original.cache_definition()["spec"]["conversion"] = {"strategy": "None"}
    original.job("endless", "a1")
    survey = original.survey(is_whole=True)
    _, scheduler, *others = guesses.found(survey, gaps.find(survey), (), TAKEN_AT)
    assert "places the pods of batch" in scheduler.message
    places = [(one.about.get("namespace"), one.about["name"]) for one in others]
    assert places == [(None, "guard"), ("shop", "web"), (None, "v1.metrics")]
    assert "guard.example.com" in others[0].message


def account_of(original: Original, found: str = "", is_given: bool = False, made_up=()) -> list[str]:
    """Return the lines of the account, up to those about the control plane's settings."""
    survey = original.survey()
    survey.contents.found_release = found
    survey.contents.release_evidence = "a kubelet"
    lines = account.lines(survey, original.record(), made_up, is_given, TAKEN_AT + 60)
    return lines[: -len(list(guesses.not_copied(survey)))]


@pytest.mark.parametrize(
    ("found", "is_given", "expected"),
    [
        ("", False, ["Nothing tells its release, so the copy runs v1.34.2."]),
        ("", True, []),
        ("v1.34.2+k3s1", False, ["Its release is v1.34.2+k3s1, going by a kubelet."]),
        ("v1.33.1", True, ["Its release is v1.33.1, going by a kubelet. The copy runs v1.34.2, as you have asked."]),
        (
            "v1.20.1",
            False,
            ["Its release is v1.20.1, going by a kubelet. The copy runs v1.34.2, the nearest that kubette has."],
        ),
    ],
)
def test_the_account_says_why_the_copy_runs_its_release(original, found, is_given, expected):
    inventory, *rest = account_of(original, found, is_given)
    counts = "1 node, 0 namespaces, 1 pod, 1 budget, 0 Secrets and 1 volume"
    assert inventory == f"It has {counts}, as of 2024-06-01T12:00:00Z (60s ago)."
    assert rest == expected


def test_the_account_names_each_trouble_and_each_guess_once(original):
    original.node("silent", ready="Unknown")
    meta.condition(original.node("full"), "DiskPressure")["status"] = "True"
    original.static_pod("etcd", "a1")
    original.deployment("meshed", ["a1"], added={"containers": [container(), container("proxy")]})
    gated = pod_spec(readinessGates=[{"conditionType": GATE}], schedulerName="batch")
    cache = original.cache("cache")
    original.pod("cache-0", "a1", cache, spec=gated)
    original.pod("cache-1", "a1", cache, UNREADY, gated)
    assert account_of(original, is_given=True, made_up=[{"kind": "Namespace"}])[1:] == [
        "Made up what the input lacks: 1 Namespace.",
        "These nodes are not ready, and stay so: silent.",
        "Pods that are unready, crash or cannot start stay so (1).",
        "Guess: new pods get the injected containers of their siblings (default/meshed-5d8f).",
        "Guess: readiness gates open as for the siblings (default/cache).",
        "Guess: pods come back although their controller does not run here (Cache default/cache).",
        "Guess: the default scheduler does the work of batch.",
    ]


def test_a_pods_second_owner_may_be_missing_too(original):
    owner = {"apiVersion": "example.com/v1", "kind": "Cache", "name": "gone", "uid": "1"}
    original.of("Pod")[0]["metadata"]["ownerReferences"].append(owner)
    assert gaps.find(original.survey()).owners == {"Cache": 1}
