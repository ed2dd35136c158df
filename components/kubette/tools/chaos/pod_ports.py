"""Finds what the API does not say about a pod: its port on the machine's bridge, and addresses that it has added."""

import contextlib
from collections.abc import Collection, Sequence

from kubette.apimachinery import k8s, meta
from kubette.stdx.mappings import get_in
from kubette.stdx.netlink import Netlink
from kubette.tools import netns
from kubette.tools.chaos import packet_filter, pod_groups, sides, targets


class PodPorts:
    """Remembers the ports, because finding them means reading all processes of a machine."""

    def __init__(self, site: targets.Site) -> None:
        self._site = site
        self._known: dict[str, tuple[object, dict[str, int]]] = {}

    def ways(
        self, machine: str, directions: Sequence[sides.Direction], snapshot: pod_groups.Snapshot
    ) -> list[tuple[list[int], list[int]]]:
        """Return the ports of the senders and receivers of each direction."""
        pods = [pod for pod in snapshot.pods if pod["spec"].get("nodeName") == machine]
        pods = [pod for pod in pods if _has_own_network(pod)]
        addresses = {meta.uid(pod): sides.ranges(pod_groups.addresses(pod)) for pod in pods}

        def among(side: sides.Ranges) -> list[str]:
            return [uid for uid, own in addresses.items() if sides.shared(own, side)]

        chosen = [(among(direction.sources), among(direction.destinations)) for direction in directions]
        if not any(map(all, chosen)):
            return []
        state = [pod.get("status") for pod in pods]
        if machine not in self._known or self._known[machine][0] != state:
            self._known[machine] = (state, self._find(machine, addresses))
        ports = self._known[machine][1]

        def ports_of(uids: Sequence[str]) -> list[int]:
            return [ports[uid] for uid in uids if uid in ports]

        return [(ports_of(senders), ports_of(receivers)) for senders, receivers in chosen]

    def _find(self, machine: str, uids: Collection[str]) -> dict[str, int]:
        found = {}
        for uid, network in _networks(self._site, [machine], uids).items():
            with contextlib.suppress(OSError), netns.inside(network, Netlink) as netlink:
                found[uid] = netlink.peer_index("eth0")
        return found


def present_addresses(site: targets.Site, pods: Sequence[k8s.Pod]) -> dict[str, sides.Ranges]:
    """Return the addresses of those pods that are allowed to add some, by their UIDs."""
    machines = {meta.uid(pod): pod["spec"]["nodeName"] for pod in pods if _has_own_network(pod) and _may_add(pod)}
    found = {}
    for uid, network in _networks(site, sorted(set(machines.values())), machines).items() if machines else ():
        with contextlib.suppress(OSError):
            found[uid] = netns.inside(network, packet_filter.own_addresses)
    return found


def _networks(site: targets.Site, machines: Sequence[str], uids: Collection[str]) -> dict[str, str]:
    processes = sorted(site.processes(machines), key=lambda each: -each.pid)  # The oldest one is likely to stay.
    return {each.pod.uid: netns.of(each.pid) for each in processes if each.pod and each.pod.uid in uids}


def _has_own_network(pod: k8s.Pod) -> bool:
    return bool(pod_groups.addresses(pod)) and not pod["spec"].get("hostNetwork")


def _may_add(pod: k8s.Pod) -> bool:
    for kind in ("initContainers", "containers", "ephemeralContainers"):
        for container in get_in(pod, "spec", kind) or ():
            added = get_in(container, "securityContext", "capabilities", "add") or ()
            if get_in(container, "securityContext", "privileged") or {"ALL", "NET_ADMIN"}.intersection(added):
                return True
    return False
