"""The pools of `--hollow-config`: their zones, capacities and devices."""

import pytest

from kubette.api import hollow_nodes
from kubette.component_base.configuration.config_shape import ShapeError

GPUS = {"driver": "gpu.example", "name": "gpu", "count": 2, "attributes": {"a.example/model": {"string": "a"}}}


def test_nodes_take_turns_in_the_zones_of_their_pool_and_the_rest_get_a_plain_pool():
    pool = {"name": "a", "count": 3, "zones": ["east", "west"], "capacity": {"cpu": "0"}, "devices": [GPUS]}
    nodes = hollow_nodes.plan({"pools": [pool]}, 4).nodes
    zone = "topology.kubernetes.io/zone"
    assert [(node.name, node.labels.get(zone), node.capacity["cpu"], list(node.devices)) for node in nodes] == [
        ("a-0001", "east", "0", [GPUS]),
        ("a-0002", "west", "0", [GPUS]),
        ("a-0003", "east", "0", [GPUS]),
        ("hollow-0001", None, "32", []),
    ]


@pytest.mark.parametrize(
    ("pool", "words"),
    [
        ({"name": "A"}, "RFC 1123"),
        ({"name": "a" * 60}, "no more than 63"),
        ({"labels": {"_": "a"}}, "labels"),
        ({"capacity": {"cpu": "-1"}}, "must not be negative"),
        ({"devices": [GPUS, GPUS]}, "Duplicate value"),
        ({"devices": [GPUS | {"attributes": {"a": {}}}]}, "must have one of"),
        ({"devices": [GPUS | {"attributes": {"a-b": {"int": 1}}}]}, "must be a C identifier"),
    ],
)
def test_a_pool_that_the_api_server_would_refuse_is_refused_at_once(pool, words):
    with pytest.raises(ShapeError, match=words):
        hollow_nodes.plan({"pools": [{"name": "a"} | pool]}, 1)
