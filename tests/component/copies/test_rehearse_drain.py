"""`kubette.rehearse("drain")` plays a whole night, and names what goes down or holds a drain."""

import pytest

import kubette
from harness.samples import nights
from harness.samples.nights import dips, found, sized
from harness.samples.originals import CRASHING, DRIVER, UNREADY, ago, claimed, container, pod_spec
from kubette.apimachinery import meta
from kubette.stdx.mappings import without_keys

APART = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "api"}}}
        ]
    }
}
OWN_FIELDS = {"managedFields": [{"manager": "operator", "operation": "Update", "fieldsV1": {"f:spec": {}}}]}


@pytest.fixture
def drain(tmp_path):
    return lambda original, **more: kubette.rehearse("drain", nights.dumped(original, tmp_path / "dump.json"), **more)


def test_a_sound_cluster_passes_a_whole_night_and_each_wave_has_its_time(drain) -> None:
    original = nights.cluster("a b c10 c9")
    original.static_pod("kube-apiserver", "b")
    original.deployment("web", ["a", "a", "a"], spec=pod_spec(terminationGracePeriodSeconds=100))
    original.budget("web", maxUnavailable=1)
    original.deployment("api", ["a", "b", "c9", "c10"], spec=pod_spec(affinity=APART))
    original.deployment("broken", ["a"], state=CRASHING)
    original.deployment("cached", ["a", "b"], spec=pod_spec(volumes=[{"name": "scratch", "emptyDir": {}}]))
    report = drain(original)
    assert report.verdict == "works", report.findings
    assert [wave.name for wave in report.waves] == ["b", "a", "c9", "c10"]
    of_a = report.waves[1]
    assert dips(of_a)["web"] == (3, 2, 3, "")
    assert dips(of_a)["api"] == (4, 3, 4, "its placement rules")
    assert 110 <= of_a.seconds <= 130  # The third eviction comes after two retries, and then needs its grace period.
    assert report.ready["deployment/default/broken"] == 0
    assert "deployment/default/cached" in found(report, "note")["empty-dir:pods"].cause


def test_each_workload_that_reaches_zero_fails_the_night_with_its_cause(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("single", ["a"])
    original.deployment("pair", ["a", "a"])
    original.pod("bare", "a")
    original.volume("data", "a", zone="a")
    nights.stateful_set(original, "redis", {"a": pod_spec(volumes=claimed("data"))})
    original.deployment("large", ["a"], spec=sized("3"))
    original.deployment("filler", ["b", "b"], spec=sized("1"))
    original.deployment("unconfigured", ["a"], spec={"containers": [container(envFrom=[{"secretRef": {"name": "x"}}])]})
    original.job("training", "a")
    original.named("Job", "training")["spec"]["backoffLimit"] = 0
    original.job("report-1", "a", owner=original.cron_job("report"))
    original.named("Job", "report-1")["spec"]["backoffLimit"] = 0
    report = drain(original, nodes=["node/a"])
    assert "job-fails:cronjob/default/report" in found(report, "note")
    assert dips(report.waves[0]) == {
        "single": (1, 0, 1, "one replica"),
        "pair": (2, 0, 2, "no budget keeps one"),
        "bare": (1, 0, 0, "a bare pod"),
        "redis": (1, 0, 1, "a local volume"),
        "large": (1, 0, 1, "no room"),
        "unconfigured": (1, 0, 0, "pods that fail"),
    }
    failures = found(report, "fails")
    assert set(failures) == {
        *("down:deployment/default/single", "down:deployment/default/pair", "stays-down:pod/default/bare"),
        *("stays-down:statefulset/default/redis", "stays-down:deployment/default/large"),
        *("stays-down:deployment/default/unconfigured", "job-fails:job/default/training"),
    }
    assert 'secret "x" not found' in failures["stays-down:deployment/default/unconfigured"].cause
    assert report.waves[0].ends


def test_a_drain_that_hangs_names_what_holds_it_and_the_night_goes_on(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("strict", ["a", "b"])
    original.budget("strict", minAvailable=2)
    original.deployment("large", ["a", "a", "b", "b"], spec=sized("2"))
    original.budget("large", maxUnavailable=1)
    original.deployment("unready", ["a"], state=UNREADY)
    original.budget("unready", minAvailable=1)
    original.deployment("twice", ["a", "b"])
    original.budget("twice", minAvailable=1)["metadata"]["name"] = "other"
    original.add("policy/v1", "PodDisruptionBudget", "2nd", spec={"selector": {"matchLabels": {"app": "twice"}}})
    original.pod("dying", "a", deletionTimestamp=ago(600), deletionGracePeriodSeconds=30)
    report = drain(original)
    causes = {one.subject.rpartition("/")[2]: one for one in found(report, "fails").values() if one.rule == "hangs"}
    assert set(causes) == {"strict", "large", "unready", "twice", "dying"}
    assert "even when all is well" in causes["strict"].cause
    assert "1 Insufficient cpu" in causes["large"].cause
    assert "do not become ready" in causes["unready"].cause
    assert "several budgets" in causes["twice"].cause
    assert causes["strict"].stage == "a, b"
    assert [wave.ends for wave in report.waves] == [False, False]


def test_a_later_wave_meets_the_pods_where_the_earlier_ones_have_put_them(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("web", ["a", "b"])
    assert drain(original, nodes=["b"]).verdict == "works"
    assert found(drain(original), "fails")["down:deployment/default/web"].stage == "b"


def test_nodes_of_one_wave_are_drained_together(drain) -> None:
    original = nights.cluster("a b c d")
    original.deployment("web", ["a", "b"])
    report = drain(original, nodes=["a", "b", "c"], at_once=2)
    assert [wave.nodes for wave in report.waves] == [["a", "b"], ["c"]]
    assert dips(report.waves[0])["web"] == (2, 0, 2, "no budget keeps one")


def test_a_pod_that_needs_an_hour_to_start_is_slow_and_not_stuck(drain) -> None:
    original = nights.cluster("a b")
    probe = {"httpGet": {"path": "/", "port": 80}, "initialDelaySeconds": 3600}
    original.deployment("slow", ["a", "a"], spec={"containers": [container(readinessProbe=probe)]})
    original.budget("slow", maxUnavailable=1)
    (wave,) = drain(original, nodes=["a"]).waves
    assert wave.ends
    assert 7200 < wave.seconds < 7300


def test_a_refusal_that_has_passed_is_not_the_cause(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("web", ["a"], spec={"containers": [container(envFrom=[{"secretRef": {"name": "gone"}}])]})
    original.add("v1", "ResourceQuota", "pods", spec={"hard": {"pods": "1"}})  # The old pod counts until it has gone.
    assert dips(drain(original, nodes=["a"]).waves[0]) == {"web": (1, 0, 0, "pods that fail")}
    original.named("ResourceQuota", "pods")["spec"]["hard"]["pods"] = "0"
    assert dips(drain(original, nodes=["a"]).waves[0]) == {"web": (1, 0, 0, "a quota")}


def test_a_replacement_gets_its_volumes_on_the_new_node(drain) -> None:
    original = nights.cluster("a b")
    original.volume("data", "a")
    original.deployment("attached", ["a"], spec=pod_spec(volumes=claimed("data")))
    original.add("storage.k8s.io/v1", "StorageClass", "disk", "", provisioner=DRIVER)
    original.volume("scratch-0-tmp", "a")
    claim = original.named("PersistentVolumeClaim", "scratch-0-tmp")
    ephemeral = {"volumeClaimTemplate": {"spec": without_keys(claim["spec"], ["volumeName"])}}
    pod = nights.stateful_set(original, "scratch", {"a": pod_spec(volumes=[{"name": "tmp", "ephemeral": ephemeral}])})
    claim["metadata"]["ownerReferences"] = [meta.controller_reference(pod, "v1", "Pod")]
    report = drain(original, nodes=["a"])
    assert dips(report.waves[0]) == dict.fromkeys(("attached", "scratch"), (1, 0, 1, "one replica"))
    assert not found(report, "undecided")


def test_a_webhook_that_goes_down_with_its_node_keeps_replacements_out(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("hook", ["a"], spec=pod_spec(nodeSelector={"kubernetes.io/hostname": "a"}))
    original.service("hook", "10.96.0.9")
    original.webhook("hook", {"service": {"namespace": "default", "name": "hook"}}, objectSelector={})
    original.deployment("web", ["a", "a", "a"])
    original.budget("web", maxUnavailable=1)
    report = drain(original, nodes=["a"])
    assert 'failed calling webhook "hook.example.com"' in found(report, "fails")["hangs:deployment/default/web"].cause
    assert dips(report.waves[0])["hook"][1:3] == (0, 0)


def test_a_pod_that_names_a_full_node_does_not_keep_the_night_from_ending(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("pinned", ["b"], spec=sized("5", nodeName="b"))
    assert "stays-down:deployment/default/pinned" in found(drain(original), "fails")


def test_a_rehearsal_deletes_no_directory_that_a_volume_names(drain, tmp_path) -> None:
    original = nights.cluster("a b")
    kept = tmp_path / "volume"
    kept.mkdir()
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": str(kept)},
        "persistentVolumeReclaimPolicy": "Delete",
        "claimRef": {"namespace": "default", "name": "gone", "uid": "1"},
    }
    original.add("v1", "PersistentVolume", "released", "", spec=spec, status={"phase": "Released"})
    assert drain(original).verdict == "works"
    assert kept.is_dir()


def test_what_only_another_program_could_decide_is_undecided(drain) -> None:
    original = nights.cluster("a b c")
    original.cache_definition()
    cache = original.cache("cache")
    for index, node in enumerate("ab"):
        original.pod(f"cache-{index}", node, cache, **OWN_FIELDS)
    original.deployment("primary", ["a", "b"])
    original.budget("primary", minAvailable=2)["metadata"]["ownerReferences"] = original.of("Pod")[0]["metadata"][
        "ownerReferences"
    ]
    original.deployment("local", ["a", "b"], spec={"containers": [container(imagePullPolicy="Never")]})
    original.deployment("batch", ["a", "b"], spec=pod_spec(schedulerName="volcano"))
    for pod in original.deployment("held", ["a", "b"]):
        pod["metadata"]["finalizers"] = ["example.com/hold"]
    for name in ("local", "batch", "held"):
        original.budget(name, minAvailable=1)
    rules = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods/eviction"]}]
    original.webhook("cleaner", {"url": "https://192.0.2.1/"}, rules=rules)
    report = drain(original, nodes=["a", "b"], accept=["down:cache/default/cache"])
    assert report.verdict == "undecided", report.findings
    assert set(found(report, "undecided")) == {
        *("hangs:deployment/default/primary", "hangs:deployment/default/held", "left-to-chance:cache/default/cache"),
        *("needs-of-node:deployment/default/local", "scheduler-differs:deployment/default/batch"),
        "webhook-not-called:webhook/cleaner.example.com",
    }


def test_winning_the_last_room_is_no_proof_and_an_autoscaler_may_add_some(drain) -> None:
    original = nights.cluster("a b")
    original.deployment("early", ["a", "a"], spec=sized("1"))
    original.budget("early", maxUnavailable=1)
    original.deployment("late", ["a", "b"], spec=sized("1500m"))
    original.deployment("filler", ["b"], spec=sized("400m"))
    assert set(found(drain(original, nodes=["a"]), "undecided", "fails")) == {"race-for-room:nodes"}
    original.deployment("more", ["b"], spec=sized("2"))
    assert drain(original, nodes=["a"]).verdict == "fails"
    original.add("v1", "ConfigMap", "cluster-autoscaler-status", "kube-system")
    assert set(found(drain(original, nodes=["a"]), "undecided", "fails")) == {"hangs:deployment/default/early"}
    assert drain(original, nodes=["a"]).verdict == "undecided"


def test_a_dump_that_may_lack_budgets_or_secrets_decides_nothing(tmp_path) -> None:
    original = nights.cluster("a b")
    original.deployment("web", ["a", "a"], spec={"containers": [container(envFrom=[{"secretRef": {"name": "key"}}])]})
    report = kubette.rehearse("drain", original.write(tmp_path / "dump.json"), nodes=["a"])
    assert report.verdict == "undecided"
    expected = {"no-budgets:poddisruptionbudgets.policy", "down:deployment/default/web", "not-seen:secrets"}
    assert set(found(report, "undecided")) >= expected
