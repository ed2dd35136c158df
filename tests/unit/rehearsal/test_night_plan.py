"""What a drain or an outage concludes from its input alone: its waves, the control plane's fate, and its doubts."""

import pytest

from harness.samples import nights
from harness.samples.originals import ZONE, Original, container, pod_spec
from kubette.apimachinery import meta
from kubette.importer import gaps
from kubette.importer.reading.contents import Cause, LeftOut
from kubette.importer.reading.errors import InputError
from kubette.rehearsal.night import control_plane, doubts, kubectl_drain, waves
from kubette.rehearsal.night.control_plane import ControlPlane

WEB = "deployment/default/web"


@pytest.fixture
def original() -> Original:
    return nights.cluster("a10 a9 b")


def test_an_outage_loses_each_zone_and_each_node_without_one(original) -> None:
    del original.node("lone")["metadata"]["labels"][ZONE]
    original.static_pod("kube-apiserver", "b")
    survey = original.survey()
    expected = [("zone b", ["b"]), ("zone a", ["a9", "a10"]), ("lone", ["lone"])]
    assert list(waves._losses(survey, [], "").items()) == expected
    assert waves._losses(survey, [], "a") == {"zone a": ["a9", "a10"]}
    assert waves._losses(survey, ["b", "a9"], "") == {"b, a9": ["b", "a9"]}


def test_a_name_that_the_input_lacks_is_refused(original) -> None:
    with pytest.raises(InputError, match='cannot find zone "c": the input has a, b$'):
        waves._losses(original.survey(), [], "c")
    with pytest.raises(InputError, match='cannot find node "c": the input has a10, a9, b$'):
        waves._checked(original.survey(), ["node/b", "c"])
    with pytest.raises(InputError, match="the input has no nodes"):
        waves._checked(Original().survey(), [])


def test_a_drain_leaves_static_pods_and_those_of_an_existing_daemon_set(original) -> None:
    original.static_pod("etcd", "b")
    original.pod("bare", "b")
    for name in ("agent", "deleted"):
        original.pod(name, "b", original.add("apps/v1", "DaemonSet", name))
    evicted = [meta.name(pod) for pod in original.of("Pod") if kubectl_drain.is_evicted(pod, {"default/agent"})]
    assert evicted == ["bare", "deleted"]


def test_the_control_plane_is_where_its_pods_are_or_else_where_the_roles_say(original) -> None:
    original.named("Node", "a9")["metadata"]["labels"]["node-role.kubernetes.io/etcd"] = "true"
    original.named("Node", "a10")["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = "true"
    original.pod("etcd-0", "b")
    original.pod("b", "b")
    assert control_plane.of(original.survey()) == ControlPlane({"a9"}, {"a10"})
    original.static_pod("etcd", "b")
    original.static_pod("kube-apiserver", "b")
    assert control_plane.of(original.survey()) == ControlPlane({"b"}, {"b"})


@pytest.mark.parametrize(
    ("members", "servers", "lost", "etcd", "rule"),
    [
        ("abc", "abc", "a", "keeps its quorum (2 of 3)", None),
        ("abc", "abc", "ab", "loses its quorum (1 of 3)", "quorum-lost"),
        ("abcd", "abcd", "ab", "loses its quorum (2 of 4)", "quorum-lost"),
        ("abc", "a", "a", "keeps its quorum (2 of 3)", "api-lost"),
        ("", "", "a", "not seen", None),
    ],
)
def test_the_control_plane_needs_a_majority_of_etcd_and_one_api_server(members, servers, lost, etcd, rule) -> None:
    plane = ControlPlane(set(members), set(servers))
    failure = plane.failure(list(lost))
    assert (plane.etcd_after(list(lost)), failure and failure.rule) == (etcd, rule)


@pytest.mark.parametrize(
    ("members", "servers", "loses_zones", "severity"),
    [("a", "a", True, None), ("", "a", True, "undecided"), ("", "a", False, "note"), ("", "", True, "note")],
)
def test_an_unseen_etcd_is_a_doubt_only_for_the_zones_of_ones_own_control_plane(
    members, servers, loses_zones, severity
) -> None:
    doubt = ControlPlane(set(members), set(servers)).doubt(loses_zones)
    assert (doubt and doubt.severity) == severity


def doubted(original: Original, moved: dict, is_drain: bool = True) -> dict[str, str]:
    survey = original.survey(is_whole=True)
    return {one.name: one.severity for one in doubts.of_moves(survey, gaps.find(survey), moved, is_drain)}


@pytest.mark.parametrize(
    ("spec", "in_drain", "in_outage"),
    [
        ({"terminationGracePeriodSeconds": 600, "volumes": [{"name": "a", "configMap": {}}]}, {}, {}),
        ({"terminationGracePeriodSeconds": 601}, {f"long-grace:{WEB}": "note"}, {}),
        ({"volumes": [{"name": "a", "emptyDir": {}}]}, {"empty-dir:pods": "note"}, {}),
        ({"schedulerName": "batch"}, {f"scheduler-differs:{WEB}": "undecided"}, {f"scheduler-differs:{WEB}": "note"}),
        (
            {"containers": [container(imagePullPolicy="Never")]},
            {f"needs-of-node:{WEB}": "undecided"},
            {f"needs-of-node:{WEB}": "note"},
        ),
    ],
)
def test_a_guess_about_a_replacement_leaves_only_a_drain_undecided(original, spec, in_drain, in_outage) -> None:
    (pod,) = original.deployment("web", ["b"], spec=pod_spec(**spec))
    assert doubted(original, {WEB: pod}) == in_drain
    assert doubted(original, {WEB: pod}, is_drain=False) == in_outage


def test_nothing_is_guessed_about_a_pod_that_gets_no_replacement(original) -> None:
    bare = original.pod("bare", "b", spec=pod_spec(schedulerName="batch"))
    assert doubted(original, {"pod/default/bare": bare}) == {}
    assert doubted(original, {"job/default/a": original.job("a", "b")}) == {"job-evicted:job/default/a": "note"}


def test_an_operators_pod_is_a_doubt_if_it_may_be_tied_to_its_node(original) -> None:
    pod = original.pod("cache-0", "b", original.cache("cache"))
    original.pod("unmoved-0", "a9", original.cache("unmoved"))
    expected = {"operator-guessed:pods": "note", "pin-not-seen:cache/default/cache": "undecided"}
    assert doubted(original, {"cache/default/cache": pod}) == expected


def test_settings_and_webhooks_that_are_not_copied_are_doubts_once_a_running_pod_moves(original) -> None:
    (pod,) = original.deployment("web", ["b"])
    original.static_pod("kube-scheduler", "b", "--feature-gates=OfVendor=true")
    original.webhook("of-pods", {})
    original.webhook("without-rules", {}, rules=None)
    del original.webhook("empty", {})["webhooks"]
    assert doubted(original, {WEB: pod}) == {}
    original.named("Pod", "kube-scheduler-b")["spec"]["containers"][0]["command"].append("--config=/a.yaml")
    original.static_pod("kube-apiserver", "b", "--admission-control-config-file=/b.yaml")
    original.webhook("cleaner", {})["webhooks"][0]["rules"][0]["resources"] = ["pods/eviction"]
    names = ("scheduler-differs:kube-scheduler", "admission-differs:kube-apiserver")
    expected = dict.fromkeys([*names, "webhook-not-called:webhook/cleaner.example.com"], "undecided")
    assert doubted(original, {WEB: pod}) == expected
    pod["status"]["phase"] = "Failed"
    assert doubted(original, {WEB: pod}) == {}


def test_a_needed_secret_is_a_doubt_only_if_the_input_has_no_trace_of_it(original) -> None:
    needed = [{"secretRef": {"name": name}} for name in ("read", "encrypted", "unseen")]
    spec = {"containers": [container(envFrom=[*needed, {"configMapRef": {"name": "settings"}}])]}
    (pod,) = original.deployment("web", ["b"], spec=spec)
    original.add("v1", "Secret", "read")
    unread = [
        LeftOut(Cause.UNDECRYPTED, "secrets", "default/encrypted", ""),
        LeftOut(Cause.INVALID, "services", "default/unseen", ""),
    ]

    def causes() -> list[str]:
        survey = original.survey(is_whole=True, left_out=unread)
        return [one.cause for one in doubts.of_moves(survey, gaps.find(survey), {WEB: pod}, is_drain=True)]

    assert causes() == ["Replacements need default/unseen, which the input does not have."]
    original.add("v1", "Secret", "unseen")
    assert causes() == []


@pytest.mark.parametrize(
    ("api_version", "kind", "name", "scales"),
    [
        ("v1", "ConfigMap", "cluster-autoscaler-status", True),
        ("karpenter.sh/v1", "NodePool", "default", True),
        ("v1", "ConfigMap", "other", False),
    ],
)
def test_an_autoscaler_shows_in_its_own_objects(original, api_version, kind, name, scales) -> None:
    original.add(api_version, kind, name)
    assert doubts.has_autoscaler(original.survey()) == scales
