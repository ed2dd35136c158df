"""The scenarios that `kubette explore --sample` makes of a schema, and the lines that replay them."""

import random
import re

import pytest

from kubette.explorer.generated import patterns, proposals, sample, scenario, values
from kubette.explorer.generated.agenda import Agenda
from kubette.explorer.generated.scenario import Edit

STRING = {"type": "string"}
SWITCH = {"type": "boolean"}
NUMBER = {"type": "integer"}
OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
SHOP = "apiVersion: shop.example/v1\nkind: Shop\nmetadata:\n  name: books\nspec:\n  title: Bücher\n"


def fields(*required, **properties):
    return {"type": "object", "required": list(required), "properties": properties}


def shop(spec):
    return {"apiVersion": "shop.example/v1", "kind": "Shop", "metadata": {"name": "books"}, "spec": spec}


def derived(schema, spec):
    found = proposals.derive(fields(spec=schema), shop(spec))
    return [each for each in found if each.edit.path[0] == "spec"]


def changes(schema, spec):
    """Return each change as the spec before it and the spec after it."""
    pairs = [(each.before, each.after) for each in derived(schema, spec)]
    return [(spec_of(spec, before), spec_of(spec, after)) for before, after in pairs]


def spec_of(spec, version):
    return scenario.edited(shop(spec), version)["spec"]


def test_a_count_is_scaled_up_down_and_to_zero_and_is_taken_away():
    found = changes(fields(replicas=NUMBER), {"replicas": 3})
    assert [after for _, after in found] == [{}, {"replicas": 4}, {"replicas": 2}, {"replicas": 0}]


def test_a_required_field_is_not_taken_away_and_bounds_are_kept():
    found = changes(fields("replicas", replicas={**NUMBER, "minimum": 2, "maximum": 3}), {"replicas": 3})
    assert [after for _, after in found] == [{"replicas": 2}]


def test_a_switch_is_set_against_its_default():
    assert changes(fields(tls={**SWITCH, "default": True}), {}) == [({}, {"tls": False})]


def test_an_unset_field_is_set_and_later_changed():
    first, second = changes(fields(mode={**STRING, "enum": ["a"]}, port=NUMBER), {"mode": "a"})[1:]
    assert "port" not in first[0]
    assert first[1] == second[0] != second[1]


def test_the_fields_of_a_feature_are_changed_while_it_is_on():
    backup = fields("bucket", enabled=SWITCH, bucket={**STRING, "enum": ["a"]}, copies=NUMBER)
    for spec in ({}, {"backup": {"enabled": False, "bucket": "a"}}):
        with_copies = [after for _, after in changes(fields(backup=backup), spec) if "copies" in str(after)]
        assert with_copies
        assert all(after["backup"]["enabled"] and after["backup"]["bucket"] == "a" for after in with_copies)


def test_an_embedded_type_is_one_value_and_not_each_of_its_fields():
    toleration = fields(effect=STRING, key=STRING, operator=STRING, tolerationSeconds=NUMBER, value=STRING)
    found = derived(fields(evictions={"type": "array", "items": toleration}), {})
    assert [each.edit.path for each in found] == [("spec", "evictions")] * 2
    assert found[0].edit.value[0]["operator"] == "Exists"


MODES = {"type": "array", "items": STRING}
CLAIM = fields(accessModes=MODES, resources=fields(limits=OPEN, requests=OPEN), storageClassName=STRING)
TEMPLATE = fields(apiVersion=STRING, kind=STRING, metadata=fields(name=STRING), spec=CLAIM, status=fields(phase=STRING))


@pytest.mark.parametrize(
    ("item", "keys"),
    [
        (TEMPLATE, {"metadata", "spec"}),
        (OPEN, {"metadata", "spec"}),
        (fields(metadata={"type": "object"}, spec=CLAIM), {"spec"}),
        (fields(name=STRING, spec=OPEN), {"name", "spec"}),
        (fields(**TEMPLATE["properties"], mountPath=STRING), {"metadata", "spec"}),
    ],
)
def test_a_made_up_claim_template_is_valid(item, keys):
    found = changes(fields(volumeClaimTemplates={"type": "array", "items": item}), {})
    (first,) = found[0][1]["volumeClaimTemplates"]
    assert first.keys() == keys
    assert first["spec"] == {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    assert all(first[key] for key in keys)
    for _, after in found:
        for template in after["volumeClaimTemplates"]:
            assert template.keys().isdisjoint(["apiVersion", "kind", "status"])
            assert len(template.get("spec", {}).get("accessModes", ())) <= 1


def test_the_resources_of_a_claim_ask_for_storage():
    schema = fields(persistence=fields(path=STRING, resources=CLAIM["properties"]["resources"]))
    assert ({}, {"persistence": {"resources": {"requests": {"storage": "1Gi"}}}}) in changes(schema, {})


def test_an_open_schema_is_explored_through_the_sample():
    spec = {"size": 1, "tls": False, "users": [{"name": "ann", "admin": True}], "labels": {"team": "a"}}
    afters = [after for _, after in changes(OPEN, spec)]
    assert {**spec, "size": 2} in afters
    assert {**spec, "tls": True} in afters
    assert {**spec, "labels": {}} in afters
    assert any(len(after.get("labels", ())) == 2 for after in afters)
    assert any(len({user.get("name") for user in after.get("users", ())}) == 2 for after in afters)


def test_a_resource_needs_no_spec():
    found = proposals.derive(OPEN, {"kind": "Shop", "metadata": {"name": "books"}, "title": "Shop 1"})
    assert str(found[0].edit) == 'title="Shop 2"'


def test_a_field_is_left_out_for_its_description_and_not_for_its_name():
    schema = fields(keepAlive=SWITCH, engine={**STRING, "description": "The engine. It cannot be\nchanged."})
    assert {each.edit.path[-1] for each in derived(schema, {})} == {"keepAlive"}
    omitted = proposals.omissions(fields(spec=schema), shop({}))
    assert omitted == [(("spec", "engine"), 'Its description says "cannot be changed".')]


def test_a_field_whose_description_is_that_of_a_pod_is_not_left_out():
    of_pod = {**STRING, "description": "Where the container starts. Cannot be updated."}
    own = {**STRING, "description": "The engine. Cannot be updated."}
    assert {each.edit.path[-1] for each in derived(fields(workingDir=of_pod, engine=own), {})} == {"workingDir"}


def test_a_member_of_a_union_is_set_with_its_type_or_in_place_of_another():
    spec = {"type": "Memory", "memory": {}}
    schema = fields("type", type={**STRING, "enum": ["Memory", "Disk"]}, memory=fields(), disk=fields())
    (disk,) = (each for each in derived(schema, spec) if each.edit.path[-1] == "disk")
    assert spec_of(spec, disk.before)["type"] == "Disk"
    variants = [(spec_of(spec, each.before), spec_of(spec, each.after)) for each in disk.variants()]
    assert (spec, {"type": "Disk", "disk": {}}) in variants


def test_the_samples_own_and_shallow_fields_come_first():
    schema = fields("own", deep=fields(deeper=fields(copies=NUMBER, other=NUMBER)), unset=NUMBER, own=NUMBER)
    ordered = Agenda(derived(schema, {"own": 5}), random.Random(0)).unvetted
    names = list(dict.fromkeys(each.edit.path[-1] for each in ordered))
    assert names[0] == "own"
    assert names.index("unset") < names.index("copies")


@pytest.mark.parametrize(
    ("schema", "name", "present", "wanted"),
    [
        (STRING, "image", "redis:7.2.1", "redis:7.2.2"),
        (STRING, "imagePullPolicy", None, "Always"),
        ({**STRING, "format": "date-time"}, "since", None, r"\d{4}-.*Z"),
        ({**STRING, "minLength": 12}, "key", None, ".{12}"),
        ({**STRING, "pattern": r"^[A-Z]{2}-\d+$"}, "code", None, r"[A-Z]{2}-\d+"),
        ({"x-kubernetes-int-or-string": True}, "maxUnavailable", None, "2"),
        ({"x-kubernetes-int-or-string": True, "pattern": r"^\d+(Gi|m)?$"}, "storage", "1Gi", "2Gi"),
        ({**NUMBER, "minimum": 100, "multipleOf": 50, "exclusiveMinimum": True}, "limit", None, "150"),
    ],
)
def test_a_value_fits_the_schema_and_the_name(schema, name, present, wanted):
    assert re.fullmatch(wanted, str(values.scalars(schema, ("spec", name), present)[0]))


@pytest.mark.parametrize("pattern", [r"^(\d+(ms|s|m))+$", r"^[^/:]+/[a-f0-9]{4}$", r"^v\d\.\w(-rc)?$", "^(on|off)$"])
def test_the_examples_of_a_pattern_match_it_and_differ(pattern):
    examples = {patterns.example(pattern, choice) for choice in range(2)}
    assert len(examples) == 2
    assert all(re.search(pattern, each) for each in examples)


@pytest.mark.parametrize(
    ("pattern", "wanted"), [(r"^\p{Lu}{2}\z", "AA"), (r"^[[:upper:]][[:digit:]]$", "A1"), (r"^(?P<a>\Q*.\E)x$", "*.x")]
)
def test_a_pattern_is_read_as_go_reads_it(pattern, wanted):
    assert values.scalars({**STRING, "pattern": pattern}, ("spec", "word"))[0] == wanted


def batches(schema, spec):
    agenda = Agenda(derived(schema, spec), random.Random(0))
    agenda.waiting += agenda.take_unvetted()
    return list(iter(agenda.take, None))


def test_the_changes_behind_an_unusable_value_are_dropped():
    found = derived(fields(tls=fields("secret", secret=STRING, port=NUMBER)), {})
    agenda = Agenda(found, random.Random(0))
    agenda.drop_beyond(found[0].after)
    assert agenda.unvetted == found[:1]


@pytest.mark.parametrize(
    "line",
    [
        "sample -> deleted -> sample",
        "second=1 -> second",
        'spec.a=1 spec.b- -> spec.labels["a.b/c"]="x -> y" spec.list[0].on=true',
        "spec.a- -> sample with kill program/1 --after-write=1 --verb=create",
    ],
)
def test_a_replay_line_is_read_as_it_was_printed(line):
    assert str(scenario.parse(line)) == line


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("", "expected sample, deleted"),
        ("sample -> second -> deleted", "second must follow a version"),
        ("deleted", "nothing to delete"),
        ("spec.title=new", "a string needs double quotes"),
        ("sample ->", "expected sample, deleted"),
        ("kill program/1 --after-write=1", "expected sample, deleted"),
    ],
)
def test_a_wrong_replay_line_is_refused_with_its_cause(line, cause):
    with pytest.raises(ValueError, match=cause):
        scenario.parse(line)


def test_a_change_removes_only_what_the_earlier_version_had_set():
    labelled = scenario.edited(shop({"a": {"b": 1}}), [Edit.to(("metadata", "labels", "team"), "a")])
    patch = scenario.merge_patch(labelled, shop({"a": {}}))
    assert (patch["metadata"]["labels"], patch["spec"]) == ({"team": None}, {"a": {"b": None}})


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_sample_is_the_last_custom_resource_of_a_file_as_people_save_it(encoding):
    others = "apiVersion: shop.example/v1\nkind: Till\nmetadata: {name: a}\n---\n# Nothing.\n---\n"
    secret = "---\napiVersion: v1\nkind: Secret\nmetadata: {name: b}\n"
    found = sample.read(f"{others}{SHOP}{secret}".replace("\n", "\r\n").encode(encoding))
    assert found.resource == shop({"title": "Bücher"})
    assert [each["kind"] for each in found.needs] == ["Till", "Secret"]


def test_a_sample_from_kubectl_get_loses_what_the_server_added():
    metadata = '{"name": "books", "uid": "1", "resourceVersion": "7", "finalizers": ["a"]}'
    item = f'{{"apiVersion": "shop.example/v1", "kind": "Shop", "metadata": {metadata}, "spec": {{}}, "status": {{}}}}'
    assert sample.read(f'{{"apiVersion": "v1", "kind": "List", "items": [{item}]}}'.encode()).resource == shop({})


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("", "it has no objects"),
        ("apiVersion: v1\nkind: Secret\nmetadata: {name: a}", "no custom resource, only Secret"),
        ("replicas: 3", "document 1 is not an object with an apiVersion and a kind"),
        (SHOP.replace("name: books", "name: 7"), "needs a string as metadata.name"),
        ("a: [", "yaml: "),
    ],
)
def test_a_wrong_sample_is_refused_with_its_cause(text, cause):
    with pytest.raises(ValueError, match=cause):
        sample.read(text.encode())
