"""What `kubette explore --sample` concludes from its runs, with operators that are functions on a dict of objects."""

import contextlib
import copy
import dataclasses
import functools
import itertools
import pickle
import types

import pytest

from kubette.explorer.decisions import results, settings
from kubette.explorer.decisions.recording import Recording, Request
from kubette.explorer.generated import checks, coverage, reactions, scenario, stops, turns
from kubette.explorer.generated.examination import Examiner
from kubette.explorer.generated.judgements import Judgement, Outcome
from kubette.explorer.generated.ledger import Ledger
from kubette.explorer.generated.proposals import Proposal
from kubette.explorer.generated.scenario import SAMPLE
from kubette.explorer.generated.stops import Stop
from kubette.explorer.generated.turns import Work
from kubette.explorer.generated.walk import Wait

UNREADY = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}, "said": ["the database is unreachable"]}


class FakeWorker:
    """Is both the worker and its walks. `reconcile` edits the ConfigMaps' data, and returns what else is seen."""

    subject = types.SimpleNamespace(label="Shop default/books")

    def __init__(self, reconcile):
        self._reconcile = reconcile
        self._revisions = itertools.count(1)

    def walk(self):
        self.stop = None
        self._maps = {}
        self._run = Recording(ended_at=100)
        return contextlib.nullcontext(self)

    def take(self, step, wait):
        before = copy.deepcopy(self._maps)
        seen = {}
        if step is None:
            self._maps.clear()
            self._store("Shop", "books", None)
        else:
            spec = scenario.edited({"spec": {"title": "old"}}, step)["spec"]
            seen = dict(self._reconcile(spec, self._maps) or {})
            self._store("Shop", "books", {"spec": spec, "status": seen.pop("status", {})})
        for name in sorted({*before, *self._maps}):
            if before.get(name) != self._maps.get(name):
                self._store("ConfigMap", name, {"data": self._maps[name]} if name in self._maps else None)
        failed = seen.pop("refused", [])
        self._run.requests += failed
        failing = {each.base for each in stops.lasting_failures(failed)}
        self.stop = Stop(step, checks.snapshot(self._run), failing=failing, previous=self.stop, **seen)
        return self.stop

    def _store(self, kind, name, content):
        revision = next(self._revisions)
        obj = content and {"kind": kind, "metadata": {"name": name, "namespace": "default", "uid": name}, **content}
        self._run.add("object", {"key": name, "content": obj, "revision": revision, "at": 1})
        if kind == "ConfigMap":
            self._run.requests.append(Request("op", "update", "configmaps", name, revision=revision, has_written=True))

    def linger(self, wait):
        return self.stop

    def files(self):
        return {}


class WithSpecs(FakeWorker):
    """Its operators write whole objects, and not only their data."""

    def _store(self, kind, name, content):
        super()._store(kind, name, content and content.get("data", content))


def proposed(changes):
    return [Proposal(SAMPLE, edit) for edit in scenario.parse(changes).scenario.steps[0]]


def screen_each(examiner, changes):
    for change in changes:
        examiner.screen_change(change)


def searched(reconcile, changes, worker=FakeWorker, confirms=True, screen=screen_each):
    wanted = settings.read({})
    report = results.Report("test", str)
    ledger = Ledger(wanted, report, lambda *_: None, is_replay=False)
    examiner = Examiner(worker(reconcile), ledger, wanted, lambda: False, lambda _: None)
    examiner.assess_sample(lambda trouble: report.warnings.append(str(trouble)))
    examiner.create(SAMPLE)
    screen(examiner, proposed(changes))
    while confirms and (suspicion := ledger.take_suspicion()):
        examiner.confirm(suspicion)
        ledger.release(suspicion)
    ledger.close()
    return report


def verdicts(*arguments, **options):
    return sorted(result.verdict for result in searched(*arguments, **options).results)


def findings(*arguments):
    return sorted(str(result.trial) for result in searched(*arguments).findings)


def refused(verb="update", resource="configmaps", code=422, message="field is immutable"):
    return Request("op", verb, resource, "front", code=code, message=message)


def correct(spec, maps):
    maps["front"] = dict(spec)


def only_creates(spec, maps):
    maps.setdefault("front", dict(spec))


def test_a_correct_operator_has_all_its_fields_checked():
    report = searched(correct, "spec.a=1 spec.b=2 spec.title-")
    assert [each.verdict for each in report.results] == [results.PASSED] * 3
    assert {each.path: each.verdict for each in report.fields} == dict.fromkeys(
        ["spec.a", "spec.b", "spec.title"], "checked"
    )


def test_the_same_mistake_in_the_same_object_is_no_variant():
    (finding,) = searched(only_creates, 'spec.a=1 spec.title="new"').findings
    assert (len(finding.also_seen), finding.variants) == (1, ())


def test_an_object_that_is_never_updated_is_one_finding():
    assert verdicts(only_creates, 'spec.a=1 spec.title="new"') == [results.FOUND, results.AGAIN]


@pytest.mark.parametrize("updated_fields", [[], ["image"]])
def test_the_overlooked_fields_of_a_pod_template_are_one_finding_although_others_are_updated(updated_fields):
    def reconcile(spec, maps):
        template = {key: spec.get(key, 0) for key in ("a", "b", "image")}
        workload = maps.setdefault("front", {"spec": {"template": template}})["spec"]
        workload["replicas"] = spec.get("size", 1)
        workload["template"].update({key: template[key] for key in updated_fields})

    assert len(findings(reconcile, "spec.size=2 spec.image=1 spec.a=1 spec.b=1", WithSpecs)) == 1


@pytest.mark.parametrize("copies_priority", [True, False])
def test_two_bugs_behind_the_fields_of_an_embedded_pod_template_are_two_findings(copies_priority):
    def reconcile(spec, maps):
        wanted = spec.get("template", {}).get("spec", {})
        workload = maps.setdefault("front", {"spec": {"template": {"spec": {}}}})["spec"]
        pod = workload["template"]["spec"]
        if "priority" in wanted:
            workload["paused"] = True
        if "account" in wanted:
            pod["account"] = wanted["account"]
        if copies_priority:
            pod["priority"] = wanted.get("priority")

    assert len(findings(reconcile, "spec.template.spec.priority=2 spec.template.spec.account=1", WithSpecs)) == 2


def test_changes_that_two_objects_overlook_are_two_findings():
    def reconcile(spec, maps):
        for name in "ab":
            maps.setdefault(name, {"value": spec.get(name, 0)})

    assert len(findings(reconcile, "spec.a=1 spec.b=1")) == 2


def test_a_leftover_does_not_hide_another_of_its_kind():
    def reconcile(spec, maps):
        maps.update({name: {} for name in ("front", *spec.get("a", ""), *spec.get("b", ""))})

    assert len(findings(reconcile, 'spec.a="x" spec.b="xy"')) == 2


@pytest.mark.parametrize("changes", ["spec.a=1 spec.b=1", "spec.b=1 spec.a=1"])
def test_a_failed_request_does_not_explain_the_differences_of_other_objects(changes):
    def reconcile(spec, maps):
        front = maps.setdefault("front", dict(spec))
        for name in spec.keys() - {"title"}:
            maps[name] = {}
        return {"refused": [refused()] if front != spec else []}

    found = searched(reconcile, changes).findings
    left = {each.subject for finding in found for each in finding.differences if "exists" in each.problem}
    assert (len(found), left) == (2, {"ConfigMap default/a", "ConfigMap default/b"})


class WithStatefulSets(WithSpecs):
    def _store(self, kind, name, content):
        super()._store(kind.replace("ConfigMap", "StatefulSet"), name, content)


@pytest.mark.parametrize(
    ("seen", "verdict"),
    [
        ({}, results.FOUND),
        ({"said": ["field is immutable"], "warnings": ["field is immutable"]}, results.FOUND),
        ({"said": ["Ready=False Progressing"]}, results.FOUND),
        ({"said": ["Ready=False field is immutable"]}, results.REFUSED),
        ({"said": ["Ready=False TheDiskStays"]}, results.NOT_COMPARED),
    ],
    ids=["silence", "an event", "only busy", "the API's words", "its own words"],
)
def test_a_refused_change_of_a_claim_template_is_a_finding_unless_the_status_tells_of_it(seen, verdict):
    def reconcile(spec, maps):
        wanted = {"spec": {"volumeClaimTemplates": [{"size": spec.get("disk", 1)}]}}
        if maps.setdefault("front", wanted) != wanted:
            return {"refused": [refused(resource="statefulsets")], **seen}
        return {}

    assert verdicts(reconcile, "spec.disk=2", WithStatefulSets) == [verdict]


def replayed(reconcile, line, listed=()):
    wanted = settings.read({})
    report = results.Report("test", str)
    ledger = Ledger(wanted, report, lambda *_: None, is_replay=True)
    examiner = Examiner(FakeWorker(reconcile), ledger, wanted, lambda: False, lambda _: None)
    examiner.create(SAMPLE)
    examiner.replay(scenario.parse(line).scenario, list(map(str, listed)))
    (result,) = report.results
    return result


@pytest.mark.parametrize("tries", [True, False], ids=["a refused write", "an overlooked change"])
@pytest.mark.parametrize(
    ("other_bug", "left"), [("stale", ["ConfigMap default/back"]), ("loop", [checks.OPERATOR]), (None, [])]
)
def test_an_open_refusal_does_not_close_a_finding_whose_other_symptom_stays(tries, other_bug, left):
    def reconcile(spec, maps, declines=False):
        maps["back"] = {**maps.get("back", {}), **spec} if other_bug == "stale" else dict(spec)
        if maps.setdefault("front", dict(spec)) == spec:
            return {}
        seen = {"loops": ["update shops books"]} if other_bug == "loop" else {}
        if declines:
            return {"said": ["the front cannot be changed"], **seen}
        return {"refused": [refused()] if tries else [], **seen}

    line = "spec.a=1 -> sample"
    finding = replayed(reconcile, line)
    again = replayed(functools.partial(reconcile, declines=True), line, finding.differences)
    assert again.verdict == (results.FOUND if left else results.REFUSED)
    if other_bug == "stale" and not tries:  # Nothing says which of the two objects the operator means.
        left = [*left, "ConfigMap default/front"]
    assert [each.subject for each in again.differences] == left


def test_the_refusals_of_two_immutable_fields_are_two_findings():
    def reconcile(spec, maps):
        wanted = {"spec": {"volumeClaimTemplates": spec.get("disk", 1), "serviceName": spec.get("service", 1)}}
        is_refused = maps.setdefault("front", wanted) != wanted
        return {"refused": [refused(resource="statefulsets")] if is_refused else []}

    assert len(findings(reconcile, "spec.disk=2 spec.disk=3 spec.service=2", WithStatefulSets)) == 2


@pytest.mark.parametrize(
    ("change", "requests", "is_found"),
    [
        ("spec.a=1", [refused("create")] * 2, True),
        ("spec.a=1", [refused("delete", code=403)] * 2, True),
        ("spec.a=1", [refused("patch", "shops/status")] * 2, True),
        ("spec.a=1", [refused("patch", code=409, message="Apply failed with 1 conflict")] * 2, True),
        ("spec.a=1", [refused("create")], False),
        ("spec.a=1", [refused("create"), refused("create"), refused("create", code=201)], False),
        ("spec.a=1", [refused("create", code=409)] * 2, False),
        ("spec.a=1", [refused("create", "pods/eviction", 429)] * 2, False),
        ("spec.a=1", [refused("get", code=403)] * 2, False),
        ('spec.a="try1234a"', [refused("create")] * 2, False),
    ],
)
def test_a_write_that_the_api_keeps_refusing_for_a_new_resource_is_a_finding(change, requests, is_found):
    def reconcile(spec, maps):
        return {"refused": requests} if "a" in spec else correct(spec, maps)

    assert (change in findings(reconcile, change)) == is_found


def test_a_refused_write_does_not_hide_that_a_good_value_repairs_nothing():
    def reconcile(spec, maps):
        only_creates(spec, maps)
        return {"refused": [refused("create", "services")] * 2 if "a" in spec else []}

    assert findings(reconcile, "spec.a=1") == ["spec.a=1", "spec.a=1 -> sample"]


def test_two_mistakes_in_one_object_are_two_findings():
    def reconcile(spec, maps):
        maps["front"] = {**maps.get("front", spec), **{key: spec[key] for key in spec.keys() - {"title"}}}

    assert findings(reconcile, 'spec.title="new" spec.a=1') == ["spec.a=1 -> sample", 'spec.title="new" -> sample']


def test_a_field_that_is_written_only_together_with_another_is_found():
    def reconcile(spec, maps):
        if "front" not in maps or maps["front"].get("a") != spec.get("a"):
            correct(spec, maps)

    assert findings(reconcile, 'spec.title="new" spec.a=1') == ['spec.title="new" -> sample']


def test_a_change_that_replaces_the_objects_does_not_hide_an_overlooked_one():
    def reconcile(spec, maps):
        name = f"front{spec.get('size', 1)}"
        if name not in maps:
            maps.clear()
            maps[name] = dict(spec)

    assert findings(reconcile, 'spec.size=2 spec.title="new"') == ['spec.title="new" -> sample']


def test_a_change_that_works_only_backwards_is_found():
    def reconcile(spec, maps):
        maps["front"] = {key: spec[key] for key in maps.get("front", spec) if key in spec}

    assert findings(reconcile, "spec.a=1") == ["sample -> spec.a=1"]


def test_a_claim_that_is_left_from_the_creation_does_not_stand_in_for_the_change():
    class WithClaims(FakeWorker):
        def _store(self, kind, name, content):
            super()._store("PersistentVolumeClaim" if name == "claim" else kind, name, content)

    def reconcile(spec, maps):
        if "disk" in spec and not maps:
            maps["claim"] = {}
        correct(spec, maps)

    assert findings(reconcile, "spec.disk=1", WithClaims) == ["sample -> spec.disk=1"]


def test_overlooked_removals_are_one_finding_that_lists_each_field():
    report = searched(lambda spec, maps: maps.setdefault("front", {}).update(spec), "spec.a=1 spec.b=1 spec.c=1")
    (finding,) = report.findings
    assert len(finding.also_seen) == 2
    assert [each.differences[0].path for each in finding.variants] == [".data.b", ".data.c"]
    assert "Finding 1 was seen with these fields: spec.a; spec.b; spec.c." in report.notes


@pytest.mark.parametrize(
    ("serves_second", "found"),
    [(lambda first: not first, ["spec.a=1 -> second"]), (lambda _: True, []), (lambda _: False, [])],
    ids=["only beside the sample", "always", "never"],
)
def test_a_value_is_blamed_only_if_it_keeps_the_operator_from_serving_a_second_resource(serves_second, found):
    class WithSecond(FakeWorker):
        def take(self, step, wait):
            if step != scenario.SECOND:
                return super().take(step, wait)
            if serves_second(self.stop.step):
                self._store("ConfigMap", "other", {"data": {}})
            self.stop = Stop(step, checks.snapshot(self._run), previous=self.stop)
            return self.stop

    def reconcile(spec, maps):
        return {"logged": ["cannot decode"]} if "a" in spec else correct(spec, maps)

    assert findings(reconcile, "spec.a=1", WithSecond) == found


@pytest.mark.parametrize(
    ("steps", "verdict"),
    [
        ([], "not reached"),
        ([(Outcome.PASSED, "sample -> spec.a=1", "")], "checked"),
        ([(Outcome.PASSED, "spec.a=1 -> sample", "")], "not compared"),
        ([(Outcome.PASSED, "sample -> spec.a=1 spec.b=1", "")], "not compared"),
        ([(Outcome.PASSED, None, "")], "not compared"),
        ([(Outcome.SUSPECT, "spec.a=1 -> sample", "line")], "checked"),
        ([(Outcome.SUSPECT, None, "line")], "not compared"),
        ([(Outcome.SUSPECT, "spec.a=1 -> sample", ""), (Outcome.PASSED, "sample -> spec.a=1", "")], "not compared"),
        ([(Outcome.PASSED, "spec.a=1 -> sample", ""), (Outcome.DECLINED, None, "")], "refused"),
    ],
)
def test_a_field_is_checked_only_if_a_record_shows_that_its_own_change_was_compared(steps, verdict):
    (change,) = proposed("spec.a=1")
    records = []
    for outcome, line, finding in steps:
        records.append(
            coverage.Record(change, Judgement(outcome, compared=line and scenario.parse(line).scenario), finding)
        )
    (field,) = coverage.compute_fields([change], records, {"line": 1})
    assert field.verdict == verdict


def searched_sizes(reconcile, count, worker=FakeWorker):
    """Screen the first changes of two. The second is also the fallback of the first."""

    def screen(examiner, changes):
        first, second = changes
        screen_each(examiner, [first._replace(fallbacks=(second.edit,)), second][:count])

    return searched(reconcile, "spec.size=2 spec.size=3", worker, screen=screen)


def test_another_value_is_tried_if_the_first_is_the_operators_default():
    report = searched_sizes(lambda spec, maps: only_creates({"size": spec.get("size", 2)}, maps), count=1)
    assert [str(each.trial) for each in report.findings] == ["spec.size=3 -> sample"]


def test_an_update_that_changes_only_a_status_is_no_effect_of_a_value():
    rounds = itertools.count()

    def reconcile(spec, maps):
        maps.setdefault("front", {"spec": {"size": spec.get("size", 2)}})["status"] = {"round": next(rounds)}

    report = searched_sizes(reconcile, count=1, worker=WithSpecs)
    assert [str(each.trial) for each in report.findings] == ["spec.size=3 -> sample"]


def test_a_field_without_any_effect_is_checked_with_two_values_and_each_only_once():
    report = searched_sizes(lambda _, maps: correct({}, maps), count=2)
    assert [str(each.trial) for each in report.results] == ["sample -> spec.size=2", "sample -> spec.size=3"]
    assert report.fields[0].verdict == "checked"


@pytest.mark.parametrize(
    ("other", "verdict"), [(None, "not compared"), (Outcome.UNUSABLE, "not compared"), (Outcome.DECLINED, "refused")]
)
def test_one_value_without_effect_does_not_make_a_field_checked(other, verdict):
    first, second = proposed("spec.size=2 spec.size=3")
    records = [coverage.Record(first, Judgement(Outcome.PASSED, compared=first.scenario, is_idle=True))]
    if other:
        records.append(coverage.Record(second, Judgement(other)))
    (field,) = coverage.compute_fields([first, second], records, {})
    assert field.verdict == verdict


def passes_on(spec, maps):
    maps["front"] = {"spec": {"template": {"spec": dict(spec.get("pod", {}))}}}


def overlooks_removals(spec, maps):
    maps.setdefault("front", {"spec": {"template": {"spec": {}}}})["spec"]["template"]["spec"] |= spec.get("pod", {})


def keeps_one_field(spec, maps):
    earlier = maps["front"]["spec"]["template"]["spec"] if maps else {}
    passes_on({"pod": {"b": earlier.get("b"), **spec.get("pod", {})}}, maps)


def renames_one_field(spec, maps):
    passes_on({"pod": {key.replace("b", "z"): value for key, value in spec.get("pod", {}).items()}}, maps)


@pytest.mark.parametrize(
    ("reconcile", "names", "count"),
    [
        (passes_on, "abcdefghij", 4),
        (overlooks_removals, "abcdefghij", 4),
        (passes_on, "abcdef", 6),
        (keeps_one_field, "abcdefghij", 10),
        (renames_one_field, "abcdefghij", 10),
    ],
)
def test_a_large_structure_gets_few_trials_if_the_operator_treats_its_fields_alike(reconcile, names, count):
    screened = []

    def screen(examiner, changes):
        ledger = examiner._ledger
        for change in ledger.plan(changes, []):
            if not ledger.is_passed_on(change):
                screened.append(change.edit.path)
                examiner.screen_change(change)

    inside = " ".join(f"spec.pod.{name}=7" for name in names)
    searched(reconcile, f"{inside} spec.pod.containers.image=1 spec.other=1", WithSpecs, screen=screen)
    assert screened[count:] == [("spec", "pod", "containers", "image"), ("spec", "other")]


def test_a_resumed_search_screens_no_change_again_and_still_has_the_suspicions():
    saved = []

    def screen_and_save(examiner, changes):
        screen_each(examiner, changes)
        saved.append(pickle.dumps(examiner._ledger.progress()))

    def resume(examiner, changes):
        examiner._ledger.go_on_from(pickle.loads(saved[0]))
        assert examiner._ledger.plan(changes, []) == proposed("spec.c=1")

    def reconcile(spec, maps):
        maps.setdefault("front", {"title": spec["title"]})
        return {"is_at_rest": "b" not in spec}

    searched(reconcile, 'spec.title="new" spec.a=1 spec.b=1', confirms=False, screen=screen_and_save)
    report = searched(reconcile, 'spec.title="new" spec.a=1 spec.b=1 spec.c=1', screen=resume)
    assert [each.verdict for each in report.fields] == ["checked", "not compared", "not reached", "checked"]
    assert len(report.findings) == 1


def test_a_crash_that_is_noticed_one_step_late_is_blamed_on_its_own_step():
    class NoticesLate(FakeWorker):
        def take(self, step, wait):
            stop = super().take(step, wait)
            is_screening = wait != Wait(wait.quiet_s)
            return dataclasses.replace(stop, crash=stop.previous and stop.previous.crash) if is_screening else stop

    def reconcile(spec, maps):
        return {"crash": "exits with code 1"} if "a" in spec else correct(spec, maps)

    assert findings(reconcile, "spec.a=1", NoticesLate) == ["spec.a=1"]


def test_numbered_leftovers_are_found():
    def reconcile(spec, maps):
        maps.update({f"books-shard{number}": {} for number in range(spec.get("shards", 1))})

    assert findings(reconcile, "spec.shards=3") == ["spec.shards=3 -> sample"]


def test_a_warning_beside_finished_work_hides_nothing():
    def reconcile(spec, maps):
        only_creates(spec, maps)
        return {"said": ["The cache is experimental and not supported"] if "cache" in spec else []}

    assert verdicts(reconcile, "spec.cache=true") == [results.FOUND]


@pytest.mark.parametrize(
    ("change", "said", "verdict"),
    [
        ('spec.only="try1234a"', [], results.FOUND),
        ('spec.secret="try1234a"', ["no such Secret"], results.NOT_COMPARED),
        ("spec.paused=true", [], results.NOT_COMPARED),
    ],
)
def test_a_value_that_gives_fewer_objects_is_compared_unless_the_operator_has_stopped(change, said, verdict):
    assert verdicts(lambda spec, maps: {"said": said} if len(spec) > 1 else correct(spec, maps), change) == [verdict]


def test_an_unfinished_run_of_the_sample_does_not_make_a_failure_look_healthy():
    calls = itertools.count(1)

    def reconcile(spec, maps):
        if next(calls) == 2 or "secret" in spec:
            return {"status": UNREADY["status"]}
        correct(spec, maps)
        return {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}

    def screen_after_a_finished_run(examiner, changes):
        examiner.create(SAMPLE)
        screen_each(examiner, changes)

    assert verdicts(reconcile, "spec.secret=1", screen=screen_after_a_finished_run) == [results.NOT_COMPARED]


def test_a_refusal_is_quoted_whatever_its_words():
    def reconcile(spec, maps):
        only_creates(spec, maps)
        return {"said": [] if maps["front"] == spec else ["Make a new shop instead"]}

    (field,) = searched(reconcile, 'spec.title="new"').fields
    assert field.verdict == "refused"
    assert "Make a new shop instead" in field.reason


@pytest.mark.parametrize("written", ["", "generated"])
def test_a_spec_that_the_operator_has_written_hides_no_stale_value(written):
    def reconcile(spec, maps):
        if not maps:
            correct(spec, maps)
            spec["secret"] = written

    assert verdicts(reconcile, 'spec.title="new"') == [results.FOUND]


def test_a_change_that_an_unhealthy_operator_holds_back_is_not_compared():
    report = searched(lambda *state: only_creates(*state) or UNREADY, 'spec.title="new"')
    assert "the database is unreachable" in report.warnings[0]
    assert [each.verdict for each in report.results] == [results.NOT_COMPARED]


def test_an_unhealthy_operator_must_undo_what_it_has_done():
    def reconcile(spec, maps):
        maps.setdefault("front", {}).update(spec)
        return UNREADY

    assert findings(reconcile, "spec.a=1") == ["sample -> spec.a=1 -> sample"]


@pytest.mark.parametrize(
    ("later", "verdict"),
    [("at a.go:1", results.FOUND), ("at b.go:1", results.UNCONFIRMED), (None, results.UNCONFIRMED)],
)
def test_a_symptom_must_repeat(later, verdict):
    crashes = iter(["at a.go:1"])
    assert verdicts(lambda spec, _: {"crash": next(crashes, later)} if "a" in spec else {}, "spec.a=1") == [verdict]


def test_a_symptom_must_outlast_the_patience():
    class Calming(FakeWorker):
        def linger(self, wait):
            return dataclasses.replace(self.stop, loops=())

    def reconcile(spec, _):
        return {"loops": ["update shops books"] if "a" in spec else []}

    assert verdicts(reconcile, "spec.a=1") == [results.FOUND]
    assert verdicts(reconcile, "spec.a=1", Calming) == [results.UNCONFIRMED]


def test_neither_a_busy_cluster_nor_an_open_suspicion_passes():
    assert verdicts(lambda spec, _: {"is_at_rest": "a" not in spec}, "spec.a=1") == [results.NOT_COMPARED]
    assert verdicts(only_creates, "spec.a=1", confirms=False) == [results.NOT_COMPARED]


def test_the_faults_get_few_scenarios_that_have_all_writes():
    written = {"spec.a=1": "x", "spec.b=1": "yyx", 'spec.labels.c="d"': "wxyz"}
    seen = {}
    for change, names in written.items():
        writes = [Request("op", "update", "configmaps", name, has_written=True) for name in names]
        seen[scenario.parse(f"sample -> {change}").scenario] = reactions.reaction(writes)
    chosen = []
    while best := reactions.best(seen, chosen):
        chosen.append(best)
    assert list(map(str, chosen)) == ["sample -> spec.b=1", 'sample -> spec.labels.c="d"']


@pytest.mark.parametrize(
    ("spent", "busy", "before_screening"),
    [
        (0.1, {}, [Work.CONFIRMATION]),
        (0.1, {Work.CONFIRMATION: 2}, []),
        (0.5, {Work.EACH_WRITE: 2}, [Work.CONFIRMATION]),
        (0.9, {Work.EACH_WRITE: 1}, [Work.CONFIRMATION]),
        (0.9, {Work.CONFIRMATION: 3}, [Work.EACH_WRITE, Work.CONFIRMATION]),
    ],
)
def test_confirmations_and_faults_get_their_turn_beside_the_screening(spent, busy, before_screening):
    order = turns.preferences(spent, busy, workers=4, has_named_faults=False)
    assert order[: order.index(Work.SCREENING)] == before_screening
