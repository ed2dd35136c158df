"""The balancer before several API servers: whose connections are cut, and when."""

from kubette.machines import spec
from kubette.machines.gateway.load_balancer import FALL, LoadBalancer


def test_connections_leave_a_server_that_does_not_answer_once_another_does() -> None:
    cut: list[str] = []
    balancer = LoadBalancer(spec.plan("ha", 3, 0, "v1.37.0").control_planes, cut.append)
    first, second, third = balancer.backends
    balancer.set_power({"controlplane", "controlplane02"})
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
    assert not third.is_up


def test_control_planes_that_are_added_or_removed_are_followed() -> None:
    cut: list[str] = []
    first, second, third = spec.plan("ha", 3, 0, "v1.37.0").control_planes
    balancer = LoadBalancer([first], cut.append)
    balancer.set_machines([second, third])
    balancer.set_power({first.name, second.name, third.name})
    assert {machine for machine, _, _ in balancer.candidates()} == {second.name, third.name}
    assert cut == [first.name]
