"""Which devices a claim gets on a node."""

import pytest

from kubette.api import releases
from kubette.api.device_claims import ClaimError
from kubette.kube_scheduler.devices import allocation, capacity, extended_resources
from kubette.kube_scheduler.devices.demand import Demand, Offer
from kubette.kube_scheduler.devices.inventory import Inventory
from kubette.kube_scheduler.framework import SchedulingError, Snapshot, scores_of
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.kube_scheduler.plugins.dynamic_resources import DynamicResources

NODE = {"metadata": {"name": "n", "labels": {"rack": "1"}}, "status": {"allocatable": {"a.test/gpu": "2"}}}
POD = {
    "metadata": {"name": "p", "namespace": "ns", "uid": "p"},
    "spec": {"containers": [], "resourceClaims": [{"name": "c", "resourceClaimName": "c"}]},
}
REFUSED = "cannot allocate all claims"
ALL = {"allocationMode": "All"}


def device(name, numa=None, **fields):
    return {"name": name, "attributes": {} if numa is None else {"numa": {"int": numa}}, **fields}


def numa(number):
    return {"selectors": [{"cel": {"expression": f"device.attributes['gpu.test'].numa == {number}"}}]}


def rack(value):
    return {
        "nodeSelector": {
            "nodeSelectorTerms": [{"matchExpressions": [{"key": "rack", "operator": "In", "values": [value]}]}]
        }
    }


def offering(*devices, pool="p", generation=1, slices=1, **spec):
    return {
        "driver": "gpu.test",
        "pool": {"name": pool, "generation": generation, "resourceSliceCount": slices},
        "devices": list(devices),
        **(spec or {"nodeName": "n"}),
    }


def stock(*specs, release="1.38.0"):
    inventory = Inventory(True, releases.parse(release))
    inventory.update_class(
        {"metadata": {"name": "gpu"}, "spec": {"extendedResourceName": "a.test/gpu", "config": [{"opaque": "class"}]}}
    )
    for number, spec in enumerate(specs or [offering(device("a", 0), device("b", 1), device("c", 1))]):
        inventory.update_slice({"metadata": {"name": f"s{number}"}, "spec": spec})
    return inventory


def claim(*wishes, name="c", **fields):
    """Return a claim with the requests r0, r1 and so on. A list stands for alternatives."""
    requests = []
    for number, wish in enumerate(wishes):
        if isinstance(wish, list):
            request = {
                "firstAvailable": [
                    {"name": f"o{rank}", "deviceClassName": "gpu", **one} for rank, one in enumerate(wish)
                ]
            }
        else:
            request = {"exactly": {"deviceClassName": "gpu", **wish}}
        requests.append({"name": f"r{number}", **request})
    return {
        "metadata": {"name": name, "namespace": "ns", "uid": name},
        "spec": {"devices": {"requests": requests, **fields}},
    }


def offer(inventory, wanted):
    inventory.update_claim(wanted)
    return Demand(POD, inventory).offer(NodeInfo(NODE))


def picked(inventory, *wishes, **fields):
    """Return the names of the devices in one text, or the reason why there are none."""
    try:
        found = offer(inventory, claim(*wishes, **fields))
    except (ClaimError, SchedulingError) as error:
        return str(error)
    return "".join(pick.device.id[2] for pick in found.picks) if isinstance(found, Offer) else found.reasons[0]


def test_the_search_takes_the_first_devices_that_satisfy_all_requests():
    rows = [
        ([{"count": 3}], "abc"),
        ([{"count": 4}], REFUSED),
        ([{}, numa(0)], "ba"),
        ([ALL | numa(1), {}], "bca"),
        ([ALL | numa(2)], REFUSED),
        ([{}, ALL], REFUSED),
        ([[ALL, numa(1)], {}], "ba"),
        ([[numa(2), {"count": 2}, {}]], "ab"),
        ([{"capacity": {"requests": {"memory": "1"}}}], REFUSED),
        ([{"deviceClassName": "x"}], "request r0: device class x does not exist"),
        ([[]], "resource claim ns/c, request r0: unknown request type"),
    ]
    assert [(wishes, picked(stock(), *wishes)) for wishes, _ in rows] == rows
    assert [offer(stock(), claim(wish)).score() for wish in ({}, [{}, {}], [numa(2), {}])] == [0, 8, 7]


def test_a_claim_gets_at_most_32_devices():
    many = stock(offering(*(device(f"{number} ") for number in range(40))))
    assert len(picked(many, {"count": 30}, [{"count": 3}, {"count": 2}]).split()) == 32
    assert picked(many, {"count": 30}, {"count": 3}).endswith("devices 33 exceeds the claim limit of 32")
    assert picked(stock(offering(*(device(str(number)) for number in range(30)))), {"count": 31}) == REFUSED


def test_constraints_tie_the_devices_of_the_requests_that_they_name():
    same = {"matchAttribute": "gpu.test/numa"}
    assert picked(stock(), {}, {}, constraints=[same]) == "bc"
    assert picked(stock(), {}, {}, [{}], constraints=[same | {"requests": ["r0", "r2/o0"]}]) == "bac"
    assert picked(stock(), numa(1), {}, constraints=[{"distinctAttribute": "gpu.test/numa"}]) == "ba"
    assert picked(stock(), {}, constraints=[{"matchAttribute": "other.test/numa"}]) == REFUSED
    assert "cannot add device gpu.test/p/b because a claim constraint" in picked(stock(), ALL, constraints=[same])


def test_only_the_reachable_devices_of_whole_and_valid_pools_are_given():
    a = device("a")
    b = device("b")
    invalid = "invalid resource pools were encountered"
    rows = [
        ([offering(a, nodeName="other")], REFUSED),
        ([offering(a, allNodes=True)], "a"),
        ([offering(a, **rack("2")), offering(b, pool="q", **rack("1"))], "b"),
        ([offering(a | {"nodeName": "other"}, b | {"nodeName": "n"}, perDeviceNodeSelection=True)], "b"),
        ([offering(a), offering(b, generation=2)], "b"),
        ([offering(a | {"bindingConditions": ["x"]}), offering(b, pool="q")], "b"),
        ([offering(a, slices=2)], REFUSED),
        ([offering(a, slices=2)] * 2, invalid),
        ([offering(a, nodeName="n", sharedCounters=[{"name": "x"}] * 2)], invalid),
        ([offering(a | {"consumesCounters": [{"counterSet": "x", "counters": {"y": {"value": "1"}}}]})], invalid),
    ]
    assert [picked(stock(*specs), {}) for specs, _ in rows] == [expected for _, expected in rows]
    assert picked(stock(offering(a, slices=2)), ALL).endswith("gpu.test/p is currently being updated")


def test_a_device_is_withheld_while_it_is_tainted_or_held():
    inventory = stock()
    assert picked(inventory, {}) == "a"
    rule = {
        "metadata": {"name": "r"},
        "spec": {"deviceSelector": {"device": "a"}, "taint": {"key": "k", "effect": "NoSchedule"}},
    }
    inventory.update_taint_rule(rule)
    assert [picked(inventory, {"tolerations": [{"key": key, "operator": "Exists"}]}) for key in "kx"] == ["a", "b"]
    inventory.update_taint_rule(rule, is_deleted=True)
    results = [{"driver": "gpu.test", "pool": "p", "device": name, "adminAccess": name == "b"} for name in "ab"]
    held = claim(name="held") | {"status": {"allocation": {"devices": {"results": results}}}}
    inventory.assume(held)
    assert picked(inventory, {}) == "b"
    assert picked(inventory, {"adminAccess": True}, {"adminAccess": True}) == "ab"
    inventory.forget(held)
    assert picked(inventory, {}) == "a"
    inventory.update_claim(held)
    assert picked(inventory, {}) == "b"
    inventory.update_claim(held, is_deleted=True)
    assert picked(inventory, {}) == "a"
    inventory.assume(claim())
    assert picked(inventory, {}) == "resource claim ns/c is in the process of being allocated"


def test_an_allocation_has_the_configuration_and_the_nodes_of_what_was_picked():
    config = [{"opaque": "all"}, {"opaque": "chosen", "requests": ["r0"]}, {"opaque": "other", "requests": ["r0/o1"]}]
    wanted = claim([{"count": 2}, {}], config=config)
    only_here = {
        "nodeSelector": {
            "nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n"]}]}]
        }
    }
    devices = {
        "results": [{"request": "r0/o0", "driver": "gpu.test", "pool": "p", "device": name} for name in "ab"],
        "config": [
            {"opaque": "class", "source": "FromClass"},
            *({"opaque": one["opaque"], "source": "FromClaim"} for one in config[:2]),
        ],
    }
    for placement, binds, nodes in [
        ({"allNodes": True}, False, {}),
        (rack("1"), False, rack("1")),
        (rack("1"), True, only_here),
        ({}, False, only_here),
    ]:
        found = offer(stock(offering(device("a"), device("b", bindsToNode=binds), **placement)), wanted)
        assert allocation.compute(wanted, found.picks, "n", str) == {"devices": devices, **nodes}


def test_a_requested_capacity_is_rounded_up_by_its_policy():
    values = {"validValues": ["2", "5"]}
    steps = {"validRange": {"min": "2", "step": "3", "max": "8"}}
    for policy, asked, expected in [
        ({}, "3", "3"),
        (values, "2", "2"),
        (values, "3", "5"),
        (values, "6", None),
        (steps, "1", "2"),
        (steps, "3", "5"),
        (steps, "8", "8"),
        (steps, "9", None),
    ]:
        found = capacity.consumption({"m": asked}, {"m": {"value": "20", "requestPolicy": policy}})
        assert (found and str(found["m"])) == expected, (policy, asked)
    shared = stock(offering(device("a", allowMultipleAllocations=True, capacity={"m": {"value": "4"}})))
    half = {"capacity": {"requests": {"m": "2"}}}
    assert [picked(shared, *[half] * count) for count in (2, 3)] == ["aa", REFUSED]


def asking(name, count, **fields):
    return {"name": name, "resources": {"requests": {"a.test/gpu": str(count)}}, **fields}


def test_init_containers_borrow_the_devices_of_later_containers():
    initial = [asking("first", 1), asking("sidecar", 1, restartPolicy="Always"), asking("big", 3), asking("huge", 5)]
    pod = POD | {"spec": {"initContainers": initial, "containers": [asking("main", 2), asking("none", 0)]}}
    plan = extended_resources.plan(pod, {"a.test/gpu": "gpu"})
    counts = {one["name"]: one["exactly"]["count"] for one in plan.claim["spec"]["devices"]["requests"]}
    assert list(counts.items()) == [
        ("container-1-request-0", 1),
        ("container-3-request-0", 3),
        ("container-4-request-0", 2),
    ]
    used = [(one["containerName"], counts[one["requestName"]]) for one in plan.mappings]
    assert used == [("sidecar", 1), ("main", 2), ("first", 1), ("big", 2), ("big", 3), ("huge", 2), ("huge", 3)]


def test_a_node_that_lists_an_extended_resource_gives_it_by_count():
    pods = [POD | {"spec": {"containers": [asking("c", count)]}} for count in (1, 2, 3)]
    node = NodeInfo(NODE)
    node.add_pod(pods[0])
    fitting, *refused = [Demand(pod, stock()).offer(node) for pod in pods]
    assert fitting == Offer()
    assert [one.resolvable for one in refused] == [True, False]


def test_a_claim_that_is_full_or_leaving_takes_no_further_pod():
    def reserved(*uids):
        return claim() | {"status": {"allocation": {"devices": {}}, "reservedFor": [{"uid": uid} for uid in uids]}}

    others = ["other"] * 255
    assert offer(stock(), reserved(*others)) == offer(stock(), reserved(*others, "p")) == Offer()
    full = reserved(*others, "last")
    with pytest.raises(ClaimError, match="in use"):
        offer(stock(), full)
    full["metadata"]["deletionTimestamp"] = "now"
    with pytest.raises(ClaimError, match="is being deleted"):
        offer(stock(), full)


def test_a_node_with_the_first_choice_scores_higher():
    inventory = stock(offering(device("a", 0)), offering(device("b", 1), pool="q", nodeName="m"))
    inventory.update_claim(claim([numa(1), {}]))
    nodes = [NodeInfo({"metadata": {"name": name}}) for name in "mn"]
    assert scores_of(DynamicResources(), POD, Snapshot(nodes, devices=inventory), nodes) == {"m": 100, "n": 87}


def test_lists_match_by_a_common_value_and_are_distinct_without_one():
    values = {"a": {"ints": [1, 2]}, "b": {"ints": [2, 3]}, "c": {"ints": [1, 3]}, "d": {"int": 2}, "e": {"int": 4}}
    listed = offering(*({"name": name, "attributes": {"numa": value}} for name, value in values.items()))
    assert picked(stock(listed), {"count": 3}, constraints=[{"matchAttribute": "gpu.test/numa"}]) == "abd"
    assert picked(stock(listed), {"count": 3}, constraints=[{"distinctAttribute": "gpu.test/numa"}]) == "cde"


@pytest.mark.parametrize(("release", "found"), [("1.37.4", REFUSED), ("1.38.0", "a")])
def test_admin_access_consumes_nothing_and_a_capacity_has_two_names_since_1_38(release, found):
    shared = offering(device("a", allowMultipleAllocations=True, capacity={"m": {"value": "2"}}))
    assert picked(stock(shared, release=release), {"capacity": {"requests": {"gpu.test/m": "1"}}}) == found
    assert picked(stock(shared, release=release), {}, {"adminAccess": True}) == ("aa" if found == "a" else found)


def test_a_pool_that_is_being_updated_refuses_only_its_node_since_1_38():
    updating = offering(device("a"), slices=2)
    assert not offer(stock(updating), claim(ALL)).resolvable
    with pytest.raises(SchedulingError, match="currently being updated"):
        offer(stock(updating, release="1.37.4"), claim(ALL))


def test_a_step_of_capacity_may_be_a_fraction():
    fine = {"m": {"value": "2", "requestPolicy": {"validRange": {"min": "100m", "step": "250m"}}}}
    assert str(capacity.consumption({"m": "400m"}, fine, has_fractions=True)["m"]) == "600m"


def test_a_device_without_node_operations_needs_a_node_that_declares_the_feature():
    inventory = stock(offering(device("a"), nodeName="n", skipNodeOperations=["*"]))
    assert picked(inventory, {}) == REFUSED
    declaring = NodeInfo(NODE | {"status": {"declaredFeatures": ["DRAOptionalNodeOperations"]}})
    picks = Demand(POD, inventory).offer(declaring).picks
    [result] = allocation.compute(claim({}), picks, "n", str)["devices"]["results"]
    assert result["skipNodeOperations"] == ["*"]
