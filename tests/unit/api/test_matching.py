"""Which nodes, devices and taints a selector or a toleration matches."""

import pytest

from kubette.api import device_claims, node_selectors
from kubette.api.cel import devices

NODES = {"none": {}, "one": {"size": "1"}, "two": {"size": "2"}, "word": {"size": "big"}}
DEVICE = {
    "attributes": {"cores": {"int": 4}, "other.example/fast": {"bool": False}, "api": {"version": "1.2.3"}},
    "capacity": {"memory": {"value": "1Gi"}},
}


@pytest.mark.parametrize(
    ("operator", "values", "matched"),
    [
        ("In", ["1", "big"], "one word"),
        ("NotIn", ["1"], "none two word"),
        ("Exists", [], "one two word"),
        ("DoesNotExist", [], "none"),
        ("Gt", ["1"], "two"),
        ("Lt", ["2"], "one"),
        ("Odd", [], ""),
    ],
)
def test_an_operator_selects_nodes_by_their_label(operator, values, matched):
    term = {"matchExpressions": [{"key": "size", "operator": operator, "values": values}]}
    assert [
        name for name, labels in NODES.items() if node_selectors.term_matches(term, labels, name)
    ] == matched.split()


def test_an_empty_term_selects_no_node():
    assert not node_selectors.term_matches({}, {}, "a")


@pytest.mark.parametrize(
    ("toleration", "is_tolerated"),
    [
        ({"operator": "Exists"}, True),
        ({"operator": "Exists", "effect": "NoSchedule"}, False),
        ({"operator": "Exists", "key": "cold"}, False),
        ({"operator": "Equal", "key": "hot", "value": "very", "effect": "NoExecute"}, True),
        ({"operator": "Equal", "key": "hot"}, False),
    ],
)
def test_a_toleration_must_agree_with_a_devices_taint_in_all_that_it_names(toleration, is_tolerated):
    assert device_claims.tolerates(toleration, {"key": "hot", "value": "very", "effect": "NoExecute"}) is is_tolerated


@pytest.mark.parametrize(
    ("expression", "is_selected"),
    [
        ("device.driver == 'gpu.example' && device.attributes['gpu.example'].cores == 4", True),
        ("device.attributes['other.example'].fast", False),
        ("has(device.attributes['unknown.example'].cores)", False),
        ("device.attributes['gpu.example'].api.isGreaterThan(semver('1.2.0'))", True),
        ("device.capacity['gpu.example'].memory == quantity('1024Mi')", True),
    ],
)
def test_a_selector_sees_a_devices_properties_by_domain(expression, is_selected):
    assert devices.matches(expression, "gpu.example", DEVICE) is is_selected


@pytest.mark.parametrize(("expression", "stage"), [("(", "compile"), ("device.attributes['a'].cores", "runtime")])
def test_a_selector_that_gives_no_boolean_is_an_error(expression, stage):
    with pytest.raises(devices.SelectorError, match=f"CEL {stage} error"):
        devices.matches(expression, "a", DEVICE)


@pytest.mark.parametrize("size", ["1_0", str(2**63)])
def test_a_label_that_go_cannot_read_as_a_number_is_not_greater(size):
    term = {"matchExpressions": [{"key": "size", "operator": "Gt", "values": ["1"]}]}
    assert not node_selectors.term_matches(term, {"size": size}, "a")
