"""Works inside the network namespace of a machine or a pod."""

import concurrent.futures
from collections.abc import Callable
from typing import TypeVar

from kubette.kernel import syscalls
from kubette.machines.isolation import namespaces

T = TypeVar("T")


def of(pid: int) -> str:
    return f"/proc/{pid}/ns/net"


def inside(path: str, work: Callable[[], T]) -> T:
    """Run `work` in a thread in that network namespace. Sockets that it opens stay there.

    The caller must be in the cluster's user namespace.
    """

    def entered() -> T:
        with open(path, "rb") as network:
            namespaces.setns(network.fileno(), syscalls.CLONE_NEWNET)
        return work()

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        return thread.submit(entered).result()
