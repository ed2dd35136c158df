"""The balancer before several API servers: whose connections are cut, and when."""

from kubette.machines import spec
from kubette.machines.gateway import host_bindings
from kubette.machines.gateway.load_balancer import FALL, LoadBalancer


def test_connections_leave_a_server_that_does_not_answer_once_another_does() -> None:
    cut: list[str] = []
    balancer = LoadBalancer(spec.plan("ha", 3, 0, "v1.37.0").control_planes[:2], cut.append)
    first, second = balancer.backends
    balancer.note(first, is_well=True)
    cut.clear()
    for _ in range(FALL):
        balancer.note(first, is_well=False)
    assert cut == []  # slow, but there is no other
    assert balancer.candidates()[0][0] in ("controlplane", "controlplane02")
    balancer.note(second, is_well=True)
    assert cut == ["controlplane"]
    assert [name for name, _, _ in balancer.candidates()] == ["controlplane02", "controlplane"]
    balancer.note(first, is_well=True)
    for _ in range(FALL):
        balancer.note(second, is_well=False)
    assert cut == ["controlplane", "controlplane02"]


def test_control_planes_that_are_added_or_removed_are_followed() -> None:
    cut: list[str] = []
    first, second, third = spec.plan("ha", 3, 0, "v1.37.0").control_planes
    balancer = LoadBalancer([first], cut.append)
    balancer.set_machines([second, third])
    assert {machine for machine, _, _ in balancer.candidates()} == {second.name, third.name}
    assert cut == [first.name]


def test_a_node_port_tries_a_silent_machine_last_and_the_others_take_turns() -> None:
    cluster = spec.plan("test", 1, 3, "v1.37.0")
    port = host_bindings.Destination(host_bindings.NODE_PORT, 30080)
    for turn, workers in enumerate((["node02", "node03"], ["node03", "node02"])):
        found = host_bindings.candidates_by_health(port, cluster, {"node01"}, turn)
        assert [machine for machine, _, _ in found] == [*workers, "controlplane", "node01"]
