"""Retired code of init, the kubelet, kube-proxy and the scheduler."""

import contextlib
from collections.abc import Mapping, Sequence
from typing import TypeVar

from kubette.apimachinery import k8s
from kubette.init.commands import show_text
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions.eviction import rank
from kubette.stdx.ip_family import IPV4
from kubette.stdx.nftables import address_kind, service_kind


def rank_for_memory(pods: list[k8s.Pod], usage: Mapping[str, int]) -> list[k8s.Pod]:
    return rank(pods, "memory", usage)


IN_PROGRESS = "PodResizeInProgress"


async def container_pid(self: CriClient, container_id: str) -> int:
    """Return the PID of the first process if the runtime reports it as containerd does, and otherwise 0."""
    with contextlib.suppress(CriError):
        if details := await self.container_details(container_id):
            return details.pid
    return 0


Key = TypeVar("Key")


ADDRESS = address_kind(IPV4)


SERVICE = service_kind(IPV4)


def show_unit(unit: Mapping[str, object], wanted: Sequence[str], values_only: bool = False) -> str:
    return "\n".join(show_text.lines(unit, wanted, values_only, with_empty=True))
