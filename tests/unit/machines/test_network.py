"""The cable between a machine and the switch, with a kernel that is still taking the last one away."""

import errno

import pytest

from kubette.machines import spec
from kubette.machines.isolation import network

MACHINE = spec.Machine("node01", "worker", 1)


class Switch:
    """A netlink socket; deleting a port ends as `code` says."""

    def __init__(self, code: int) -> None:
        self._code = code
        self.asked: list[str] = []

    def existing_index(self, name: str) -> int:
        return 1

    def delete(self, name: str) -> None:
        self.asked.append("del")
        if self._code:
            raise OSError(self._code, "refused")

    def add_veth(self, *_: str) -> None:
        self.asked.append("add")

    def set_up(self, index: int, master: int) -> None:
        self.asked.append("set")


@pytest.mark.parametrize("code", [0, errno.ENODEV])
def test_a_port_that_the_kernel_has_just_removed_is_not_in_the_way(code: int) -> None:
    switch = Switch(code)
    network.connect(switch, MACHINE, 1)
    assert switch.asked == ["del", "add", "set"]


def test_a_port_that_cannot_be_removed_is_told() -> None:
    with pytest.raises(PermissionError):
        network.connect(Switch(errno.EPERM), MACHINE, 1)
