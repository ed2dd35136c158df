"""What `kubette explore --sample` takes for a bug, what it takes for a record of the past, and the tests it writes."""

import functools
import json
import types

import pytest

from kubette.client.resources import Resource
from kubette.explorer.decisions.activity import Activity
from kubette.explorer.decisions.recording import Change, Recording, Request
from kubette.explorer.decisions.reference import Reference
from kubette.explorer.generated import checks, health, keeping, refusals, regression, scenario, signs, statuses
from kubette.explorer.generated.checks import Expectation, Stop
from kubette.explorer.generated.sample import Subject

LABEL = "Shop default/books"
OWNED = [{"apiVersion": "shop.example/v1", "kind": "Shop", "name": "books", "uid": "Shop-books"}]
GO_PANIC = (
    '{"level":"error","msg":"Observed a panic","panic":"runtime error: invalid memory address or nil pointer '
    'dereference","stacktrace":"k8s.io/apimachinery/pkg/util/runtime/runtime.go:107\\n\\t/go/src/runtime/panic.go:792'
    '\\n\\t/app/internal/controller/shop.go:88 +0x1d"}'
)


def thing(kind, name="books", metadata=None, **content):
    own = {"name": name, "namespace": "default", "uid": f"{kind}-{name}", **(metadata or {})}
    return {"apiVersion": "v1", "kind": kind, "metadata": own, **content}


def stop(*objects, step=(), **seen):
    run = Recording(ended_at=100)
    for revision, obj in enumerate(objects, 1):
        run.add("object", {"key": obj["metadata"]["uid"], "content": obj, "revision": revision, "at": 1})
    return Stop(step, checks.snapshot(run), **seen)


def symptoms(direct, walked, **seen):
    return Expectation([stop(*direct)], LABEL).symptoms(stop(*walked, **seen))


def texts(found):
    return [str(each.difference) for each in found]


def test_a_stale_field_a_leftover_and_a_missing_object_are_found():
    direct = [thing("ConfigMap", data={"title": "new"}), thing("Service")]
    changed = [thing("ConfigMap", data={"title": "old"}), thing("Ingress")]
    assert texts(symptoms(direct, changed)) == [
        "Ingress default/books exists, but it should not",
        "Service default/books is missing",
        'ConfigMap default/books .data.title is "old" instead of "new"',
    ]


def template(**annotations):
    return thing("Deployment", spec={"template": {"metadata": {"annotations": annotations}}})


def hashed(digest):
    return thing("Service", metadata={"annotations": {"a.example/b": digest}})


def claims(size):
    return thing("StatefulSet", spec={"volumeClaimTemplates": [{"spec": {"storage": size}}]})


@pytest.mark.parametrize(
    ("direct", "changed"),
    [
        ([], [thing("PersistentVolumeClaim")]),
        ([], [thing("Job", "books-upgrade")]),
        ([thing("ConfigMap", "books-5d4f7")], [thing("ConfigMap", "books-5d4f7"), thing("ConfigMap", "books-9c8b7")]),
        ([template()], [template(restarted="2030-01-01T00:00:00Z")]),
        ([hashed("5d4f7c8b9")], [hashed("9c8b75d4f")]),
        ([claims("2Gi")], [claims("1Gi")]),
        ([thing("Service", spec={"clusterIP": "10.96.0.7"})], [thing("Service", spec={"clusterIP": "10.96.0.8"})]),
        ([thing("Shop", status={"revision": 1})], [thing("Shop", status={"revision": 2, "lastError": "failed"})]),
        ([thing("Shop", spec={"id": 1}), thing("Service")], [thing("Shop", spec={"id": 2})]),
    ],
)
def test_a_record_of_the_past_is_no_bug(direct, changed):
    assert not symptoms(direct, changed)


def test_a_stale_hash_in_a_template_is_a_bug_and_a_counter_is_none():
    assert symptoms([template(checksum="5d4f7c8b9")], [template(checksum="9c8b75d4f")])
    assert not symptoms([template(round="1")], [template(round="1"), template(round="2")], previous=stop(template()))


@pytest.mark.parametrize(("given", "written"), [("2000m", "2"), ("5m", "5m0s"), (None, "")])
def test_a_spec_that_the_operator_has_only_spelt_anew_hides_nothing(given, written):
    assert symptoms([thing("Shop", spec={"a": written}), thing("Service")], [thing("Shop", spec={"a": given})])


def test_an_address_is_compared_if_the_resource_asks_for_it():
    shop = thing("Shop", spec={"address": "10.96.0.7"})
    direct, changed = ([shop, thing("Service", spec={"clusterIP": f"10.96.0.{last}"})] for last in (7, 8))
    assert symptoms(direct, changed)
    assert not symptoms(changed, direct)


@pytest.mark.parametrize(
    ("conditions", "bad"),
    [
        ({"Ready": "Unknown", "Progressing": "False"}, ["Ready"]),
        ({"Ready": "True", "Synced": "False", "Stalled": "True"}, ["Synced", "Stalled"]),
        ({"Available": "True", "Degraded": "False", "BackupReady": "False", "NoErrors": "True"}, []),
        ({"AllReplicasReady": "False", "Installed": "True"}, ["AllReplicasReady"]),
    ],
)
def test_a_condition_is_read_with_its_polarity(conditions, bad):
    fields = {f".status.conditions.{name}": f'"{status}"' for name, status in conditions.items()}
    assert health.problems(fields) == [f".status.conditions.{name}" for name in bad]


def test_a_job_is_compared_if_the_operator_has_failed_to_change_it():
    direct, changed = ([thing("Job", spec={"image": image})] for image in "ab")
    assert not symptoms(direct, changed)
    assert symptoms(direct, changed, failing=["jobs"])


@pytest.mark.parametrize(("status", "is_compared"), [({"active": 1}, True), ({"succeeded": 1}, False)])
def test_a_job_that_the_operator_replaces_at_other_times_is_compared_while_it_runs(status, is_compared):
    direct, changed = (stop(thing("Job", spec={"image": image}, status=status)) for image in "ab")
    assert bool(Expectation([direct], LABEL).symptoms(changed, ["Job default/books"])) == is_compared


def test_a_status_must_be_right_about_the_health():
    changed = thing("Shop", status={"phase": "Failed", "message": "Secret a not found"})
    assert len(symptoms([thing("Shop", status={"phase": "Running"})], [changed])) == 2


@pytest.mark.parametrize(
    ("usual", "disturbed", "is_reported"),
    [
        ({"leader": "books-0"}, {"leader": "books-1"}, False),
        ({"members": [{"leads": True}, {"age": 1}]}, {"members": [{"age": 1}, {"leads": True}]}, False),
        ({}, {"retries": 1}, False),
        ({"leader": "books-0"}, {}, True),
        ({"phase": "Running"}, {"phase": "Pending"}, True),
        ({}, {"message": "cannot create the Secret"}, True),
        ({"size": 3}, {"size": 1}, True),
        ({"observedGeneration": 2}, {"observedGeneration": 1}, True),
    ],
)
def test_a_fault_is_not_blamed_for_a_status_that_may_vary_by_itself(usual, disturbed, is_reported):
    def run(status):
        return stop(thing("Shop", metadata={"generation": 2}, status=status)).recording

    may_vary = functools.partial(statuses.may_vary, scenario.parse("sample -> spec.size=3").scenario)
    assert bool(Reference([run(usual)], 1, may_vary).differences(run(disturbed))) == is_reported


def test_what_varies_in_the_sample_is_not_compared_in_another_version():
    one, two, three = (stop(thing("Secret", data={"password": word})) for word in "abc")
    assert Expectation([one], LABEL).symptoms(three)
    assert not Expectation([one], LABEL, Expectation([one, two], LABEL).variations).symptoms(three)


def test_symptoms_of_one_cause_are_grouped():
    def cause(kind, direct, walked, **seen):
        return symptoms([thing(kind, **direct)], [thing(kind, **walked)], **seen)[0].cause

    labelled = {"metadata": {"labels": {"a": "b"}}}
    assert cause("Service", {}, labelled) == cause("Deployment", {}, labelled)
    assert cause("Service", {"spec": {"a": 1}}, {}) == cause("Service", {"spec": {"b": 1}}, {})
    updated = {"changed": ["Service default/books"]}
    assert cause("Service", {"spec": {"a": 1}}, {}, **updated) != cause("Service", {"spec": {"b": 1}}, {}, **updated)


def test_the_fields_of_an_object_that_the_operator_does_update_have_their_own_causes():
    direct = Expectation([stop(thing("Service", spec={"selector": {"a.b/c": 1, "d": 1}, "type": "NodePort"}))], LABEL)
    one, two, three = (each.cause for each in direct.symptoms(stop(thing("Service")), ["Service default/books"]))
    assert one == two != three


def test_a_change_refusal_only_by_a_new_complaint():
    usual = Expectation([stop(said=["IPv6 is not supported"])], LABEL)
    assert usual.refusal(stop(said=["the engine cannot be changed"]))
    assert not usual.refusal(stop(said=["IPv6 is not supported"]))
    assert not usual.refusal(stop(said=["Secret a not found"], previous=stop(said=["Secret a not found"])))
    assert not usual.refusal(stop(said=["field is immutable"], failing=["deployments"]))
    assert not usual.refusal(stop(logged=["field is immutable"]))


def test_a_deletion_may_leave_data_and_shared_objects_but_nothing_of_its_own():
    kept = [thing("PersistentVolumeClaim"), thing("Secret"), thing("Role", "shared"), thing("ConfigMap")]
    left = [thing("Role", "books-reader"), thing("Service", "front", {"ownerReferences": OWNED})]
    found = checks.leftovers(stop(*kept, *left, step=None, preexisting=["ConfigMap default/books"]), LABEL)
    assert [each.difference.subject for each in found] == ["Role default/books-reader", "Service default/front"]


def test_a_deletion_that_does_not_end_names_the_finalizer():
    held = thing("Shop", metadata={"finalizers": ["shop.example/stock"]})
    assert "shop.example/stock" in texts(checks.leftovers(stop(held, step=None), LABEL))[0]


def test_a_recovered_panic_is_named_with_its_place_in_the_operator():
    assert signs.panic(GO_PANIC).endswith("nil pointer dereference at controller/shop.go:88")
    assert signs.panic("level=info msg='no need to panic'") is None


def go_panic(*paths, goroot="/usr/local/go/src/", cause="runtime error: index out of range [1] with length 1"):
    frames = [f"{goroot}runtime/panic.go:860", *paths]
    return f"Observed a panic: {cause}\ngoroutine 7 [running]:\n" + "".join(f"f()\n\t{each} +0x1d\n" for each in frames)


@pytest.mark.parametrize(
    ("goroot", "library", "own"),
    [
        ("/usr/local/go/src/", "/build/go/pkg/mod/a.example/lib@v1.0.0", "/build/src/shop"),
        ("/usr/local/go/src/", "/cache/a.example/lib@v0.0.0-2024-abc", "/my projects/k8s.io/runtime"),
        ("/usr/local/go/src/", "/build/src/shop/vendor/a.example/lib", "/build/src/shop"),
        ("/usr/local/go/src/", "/usr/local/go/src/encoding", "/build/src/sync"),
        ("/usr/local/go/src/", "/go/src/k8s.io/client-go", "/go/src/k8s.io/sample-controller"),
        ("/opt/go/src/", "/go/src/sigs.k8s.io/controller-runtime", "/go/src/sigs.k8s.io/shop"),
        ("/go/pkg/mod/golang.org/toolchain@v0.0.1/src/", "/go/pkg/mod/a.example/lib@v1.0.0", "/build/vendor/shop"),
        ("/opt/go/src/", "/go/pkg/mod/k8s.io/client-go@v0.34.2", "/go/pkg/mod/shop.example/operator@v1.0.0"),
        ("", "a.example/lib@v1.0.0", "sigs.k8s.io/shop"),
        ("", "encoding", "database"),
    ],
)
def test_a_panic_is_blamed_on_the_operator_wherever_it_was_built(goroot, library, own):
    log = go_panic(f"{library}/json/in.go:5", f"{own}/checks/title.go:11", f"{library}/json/out.go:72", goroot=goroot)
    in_json = json.dumps({"msg": "Observed a panic", "panic": "no title", "stacktrace": log.partition("\n")[2]})
    assert signs.panic(log).endswith("with length 1 at checks/title.go:11")
    assert signs.panic(in_json) == "no title at checks/title.go:11"


def test_each_project_is_named_if_a_stack_does_not_say_which_is_the_operator():
    paths = ["lib/a/in.go:5", "lib/b/out.go:6", "shop/checks/title.go:11", "shop/main.go:3"]
    log = go_panic(*(f"/go/src/github.com/me/{path}" for path in paths))
    assert signs.panic(log).endswith(" at a/in.go:5, called from checks/title.go:11")


def test_a_panic_is_blamed_neither_on_the_code_that_recovers_nor_on_a_later_panic():
    recovering = go_panic("/shop/checks/title.go:11").replace("f()", "recover()\n\t/shop/guard.go:9 +0x1\nf()", 1)
    assert signs.panic(recovering).endswith(" at checks/title.go:11")
    assert signs.panic(go_panic(cause="no title") + recovering) == "Observed a panic: no title"


def test_a_panic_of_rust_is_blamed_on_the_operator():
    library = "/build/.cargo/registry/src/index-1/kube-1.0.0/src/api.rs:7:1"
    frames = ["/rustc/abc/library/core/src/option.rs:2:1", library, "./shop/src/title.rs:11:5"]
    log = f"thread 'main' panicked at {library}:\nno title\n" + "".join(f" 1: f\n   at {each}\n" for each in frames)
    assert signs.panic(log).endswith(" at src/title.rs:11")


def traceback(*places):
    frames = "".join(f'  File "{path}", line {line}, in f\n    f()\n' for path, line in places)
    return f"Traceback (most recent call last):\n{frames}json.decoder.JSONDecodeError: no title\n"


@pytest.mark.parametrize(
    ("library", "own"),
    [
        ("/venv/lib/python3.11/site-packages/yaml", "/build/src/shop"),
        ("/usr/lib/python3/dist-packages/yaml", "/usr/src/shop"),
        ("/app/vendor/yaml", "/app/shop"),
        ("/usr/lib/python3.11/json", "/venv/lib/python3.11/site-packages/shop"),
        ("/venv/lib/python3.11/site-packages/kopf", "/venv/lib/python3.11/site-packages/shop"),
    ],
)
def test_an_exception_is_blamed_on_the_operator_wherever_it_is_installed(library, own):
    outer = [("<frozen runpy>", 1), ("/venv/bin/shop", 8), (f"{library}/out.py", 72)]
    log = traceback(*outer, (f"{own}/title.py", 11), (f"{library}/in.py", 5))
    assert signs.cause_of_exit(f"{log}starting\n") == "json.decoder.JSONDecodeError: no title at shop/title.py:11"


def test_crashes_have_one_cause_only_at_one_line():
    def cause(crash):
        return checks.misbehaviour(stop(crash=crash))[0].cause

    assert cause("panics: index [1] at a/b.go:11") == cause("panics: index [2] at a/b.go:11")
    assert cause("exits with code 1: KeyError at a/b.py:11") != cause("exits with code 1: KeyError at a/b.py:22")


def test_the_stack_of_a_crash_is_found_among_others():
    first, second = (go_panic(f"/shop/title.go:{line}") for line in (11, 22))
    failure = traceback(("/shop/title.py", 11))
    log = f"starting\n{first}{second}{failure}{traceback(('/shop/title.py', 22))}"
    assert signs.stack_of(f"panics: {signs.panic(second)}", log) == second.splitlines()
    assert signs.stack_of(f"exits with code 1: {signs.cause_of_exit(failure)}", log) == failure.splitlines()


def test_the_last_error_is_taken_out_of_a_line_of_json():
    log = '{"level":"error","ts":1,"error":"no \\"shop\\""}\n{"level":"info"}'
    assert signs.last_error(log) == 'no \\"shop\\"'


def test_a_conflict_and_a_good_condition_are_no_complaints():
    log = "E0101 12:00:00 the object has been modified\n2030\tERROR\tno such Secret\nINFO 0 errors"
    assert signs.logged_errors(log) == ["2030\tERROR\tno such Secret"]
    conditions = [{"type": "Degraded", "status": "False"}, {"type": "Ready", "status": "False", "reason": "Invalid"}]
    assert [text.split() for text in signs.status_complaints({"conditions": conditions})] == [
        ["Ready=False", "Invalid"]
    ]


@pytest.mark.parametrize(
    ("times", "is_loop"), [(range(0, 100, 2), True), (range(0, 100, 20), False), (range(70), False)]
)
def test_a_loop_is_neither_a_heartbeat_nor_a_burst(times, is_loop):
    run = Recording(ended_at=10)
    activity = Activity(run, now=0)
    run.requests += [Request("program/1", "patch", "shops", "books", at=at / 10, has_written=True) for at in times]
    assert activity.loops() == (["patch shops books"] if is_loop else [])


@pytest.mark.parametrize(("path", "is_loop"), [(".status.readyReplicas", False), (".spec.template.a", True)])
def test_a_rollout_that_the_operator_reports_is_no_loop_unless_the_operator_keeps_it_going(path, is_loop):
    run = Recording()
    activity = Activity(run, now=0)
    for tick in range(1, 60):
        run.ended_at = now = tick / 5
        run.changes.append(Change("Deployment default/web", "updated", tick, now, fields=((path, str(tick)),)))
        run.changes.append(Change("Pod default/web-*", "updated", tick, now))
        run.requests.append(Request("program/1", "patch", "shops/status", "books", at=now, has_written=True))
        activity.catch_up()
    assert (bool(activity.loops()), activity.quiet_s() > 0) == (is_loop, is_loop)


@pytest.mark.parametrize(
    ("message", "log", "crash"),
    [
        ("denied the request: panic: runtime error: index out of range [recovered]", "", "index out of range"),
        ("failed calling webhook: EOF", "http: panic serving 127.0.0.1:1: assignment to entry in nil map", "nil map"),
        ("denied the request: 'a'", "Traceback (most recent call last):\n  File x\nKeyError: 'a'\n", "KeyError"),
        ("denied the request: the log level panic is not supported", "ERROR refused", None),
    ],
)
def test_a_webhook_that_crashes_has_not_refused(message, log, crash):
    found = signs.webhook_crash(500, message, log)
    assert crash in found if crash else found is None


def test_a_written_test_fails_in_the_wrong_state_and_passes_in_the_right_one():
    def state(word):
        container = {"name": "a.b", "env": [{"name": "TITLE", "value": f'"""{word}\\'}]}
        status = {"conditions": [{"type": "Ready", "status": word}]}
        return [
            thing("Pod", metadata={"labels": {f"a.example/{word}": "x"}}, spec={"containers": [container]}),
            thing("Secret", data={"tls.key": word}),
            thing("Shop", metadata={"finalizers": ["a.example/b"] if word == "True" else []}, status=status),
        ]

    subject = Subject(thing("Shop", spec={}), Resource("shop.example", "v1", "shops", "Shop"), {})
    setting = regression.Setting("kubette", 0, "crds.yaml", None, ["./operator"], [], settle_s=0, patience_s=1)
    case = regression.Case(scenario.parse('spec.title="\\"\\"\\"" -> sample').scenario, [])
    found = symptoms(state("True"), state("False"))
    assert len(found) == 6

    def verdicts(symptom, objects):
        names = {"__file__": "test_title.py"}
        exec(regression.as_test(case._replace(symptoms=[symptom]), subject, setting), names)
        by_kind = {each["kind"].replace("Shop", "shops.shop.example"): each for each in objects}
        seen = []
        cluster = types.SimpleNamespace(
            apply=lambda _: None, wait=lambda kind, _, condition, **__: seen.append(condition(by_kind[kind]))
        )
        names["test_a_change_of_title_ends_as_a_creation_does"](cluster)
        return seen

    for symptom in found:
        assert (verdicts(symptom, state("False")), verdicts(symptom, state("True"))) == ([False], [True]), symptom


def run_written_test(found, objects, refusals=()):
    """Run a finding's test where the state is `objects`, and each apply adds these refused writes to the metrics."""
    subject = Subject(thing("Shop", spec={}), Resource("shop.example", "v1", "shops", "Shop"), {})
    setting = regression.Setting("kubette", 0, "crds.yaml", None, ["./operator"], [], settle_s=0, patience_s=1)
    case = regression.Case(scenario.parse("spec.a=1 -> sample").scenario, found)
    names = {"__file__": "test_a.py"}
    exec(regression.as_test(case, subject, setting), names)
    by_kind = {each["kind"].replace("Shop", "shops.shop.example"): each for each in objects}
    metrics = []

    def wait(kind, name, condition, timeout):
        assert condition(by_kind[kind]), kind

    lines = [f'apiserver_request_total{{code="422",resource="{each}",verb="PUT"}} 3' for each in refusals]
    cluster = types.SimpleNamespace(
        apply=lambda _: metrics.extend(lines),
        kubectl=lambda *_: "\n".join(metrics),
        list=lambda *_, **__: [],
        get=lambda kind, _: by_kind[kind],
        wait=wait,
    )
    (test,) = (value for name, value in names.items() if name.startswith("test_"))
    test(cluster)


def refusals_of(*resources):
    refused = stop()
    for resource in resources:
        refused.recording.requests += [Request("op", "update", resource, "books", code=422, message="immutable")] * 2
    return refusals.untold(refused, LABEL, [])


def test_a_written_test_checks_the_last_of_many_symptoms():
    right = dict.fromkeys("abcdefghij", "new")
    found = symptoms([thing("ConfigMap", data=right)], [thing("ConfigMap", data=dict.fromkeys(right, "old"))])
    run_written_test(found, [thing("ConfigMap", data=right)])
    with pytest.raises(AssertionError, match="ConfigMap"):
        run_written_test(found, [thing("ConfigMap", data={**right, "j": "old"})])


def test_a_written_test_checks_each_refused_write():
    found = refusals_of("deployments", "services")
    run_written_test(found, [thing("Shop")])
    with pytest.raises(AssertionError):
        run_written_test(found, [thing("Shop")], refusals=["services"])


def test_in_a_written_test_an_open_refusal_excuses_only_its_own_object():
    right = [thing("Deployment", spec={"selector": "new"}), thing("ConfigMap", data={})]
    wrong = [thing("Deployment", spec={"selector": "old"}), thing("ConfigMap", data={"a": "1"})]
    found = [*refusals_of("deployments"), *symptoms(right, wrong)]
    telling = thing("Shop", status={"message": "the selector cannot be changed"})
    run_written_test(found, [telling, wrong[0], right[1]])
    with pytest.raises(AssertionError, match="ConfigMap"):
        run_written_test(found, [telling, *wrong])
    with pytest.raises(AssertionError, match="Deployment"):  # It could replace the Deployment, and only keeps failing.
        run_written_test(found, [telling, wrong[0], right[1]], refusals=["deployments"])


def test_a_written_test_has_the_hollow_nodes_of_its_cluster():
    subject = Subject(thing("Shop", spec={}), Resource("shop.example", "v1", "shops", "Shop"), {})
    setting = regression.Setting("kubette", 2, "crds.yaml", None, ["./operator"], [], 0, 1, "hollow-nodes.yaml")
    case = regression.Case(scenario.parse("sample -> deleted").scenario, symptoms([thing("Secret")], []))
    written = regression.as_test(case, subject, setting)
    assert 'kubette_cluster(hollow_nodes=2, hollow_config=HERE / "hollow-nodes.yaml")' in written


def test_a_written_test_waits_for_the_operator_before_its_second_version():
    first = stop(thing("Shop"), thing("Service"), changed=[LABEL, "Service default/books"])
    first.recording.requests.append(Request("program/1", "create", "services", "books", revision=2, has_written=True))
    case = regression.Case(scenario.parse("sample -> deleted").scenario, checks.leftovers(first, LABEL))
    subject = Subject(thing("Shop"), Resource("shop.example", "v1", "shops", "Shop"), {})
    setting = regression.Setting("kubette", 0, "crds.yaml", None, ["./operator"], [], settle_s=0, patience_s=1)
    text = regression.as_test(case._replace(first_creation=first.first_creation()), subject, setting)
    assert text.index("cluster.apply(") < text.index('cluster.wait("Service", "books")') < text.index("cluster.delete(")


def test_an_edited_test_is_not_overwritten(tmp_path):
    first = keeping.keep(tmp_path / "test_a.py", "made")
    assert keeping.keep(first, "made") == first
    first.write_text("edited")
    assert keeping.keep(first, "made").read_text() == "made"
    assert first.read_text() == "edited"


@pytest.mark.parametrize(("phase", "count"), [("Bound", 0), ("Pending", 1)])
def test_waiting_for_a_wrong_claim_is_excused_only_if_the_claim_may_hold_data(phase, count):
    def state(mode, phase, ready):
        claim = thing("PersistentVolumeClaim", spec={"accessModes": [mode]}, status={"phase": phase})
        return [claim, thing("Deployment", spec={"replicas": 2}, status={"readyReplicas": ready})]

    right = [*state("ReadWriteOnce", "Bound", 2), thing("Service")]
    assert len(symptoms(right, state("ReadWriteOncePod", phase, 1))) == count


def test_what_kubernetes_keeps_in_a_service_is_no_symptom():
    metadata = {"finalizers": ["service.kubernetes.io/load-balancer-cleanup"]}
    kept = thing("Service", metadata=metadata, spec={"ipFamilyPolicy": "PreferDualStack"})
    assert symptoms([thing("Service", spec={"ipFamilyPolicy": "SingleStack"})], [kept]) == []
