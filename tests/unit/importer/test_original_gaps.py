"""What the importer says about an input's gaps, and the flags that it gives the copy's control plane."""

import pytest

from harness.samples.originals import TAKEN_AT, Original, ago, claimed, pod_spec
from kubette.api.caveats import Reason
from kubette.apimachinery import meta
from kubette.importer import gaps, guesses, settings, wholeness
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
