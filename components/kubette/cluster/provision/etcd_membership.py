"""Changes etcd's members with etcdctl, on a control plane that stays. Every method can be repeated."""

import json
from collections.abc import Callable
from typing import TypedDict, TypeVar

from kubette.cluster.access import on_machines
from kubette.cluster.errors import CommandError
from kubette.machines import spec
from kubette.stdx import ip_family, polling

TIMEOUT_S = 120.0
_CALL_TIMEOUT_S = 60.0
_PAUSE_S = 0.5
_CREDENTIALS = {
    "kubeadm": ("/etc/kubernetes/pki/etcd/ca", "/etc/kubernetes/pki/etcd/healthcheck-client"),
    "systemd": ("/var/lib/kubernetes/etcd-ca", "/var/lib/kubernetes/etcd-client"),
}


T = TypeVar("T")


class _Member(TypedDict, total=False):
    ID: int
    peerURLs: list[str]
    isLearner: bool


class _Refused(Exception):
    """etcd refuses a change for a few seconds after an election, and until a learner has caught up."""


class Members:
    """The members of a cluster's stacked etcd, as seen from the machine whose PID 1 is `init_pid`."""

    def __init__(self, cluster: spec.Cluster, init_pid: int) -> None:
        self._cluster = cluster
        self._init_pid = init_pid

    def add_learner(self, machine: spec.Machine) -> list[spec.Machine]:
        """Announce the machine as a member without a vote, and return the machines of all members."""

        def add() -> None:
            if self._member(machine) is None:
                self._etcdctl("member", "add", machine.name, "--learner", f"--peer-urls={_peer_url(machine)}")

        self._retry(f'add "{machine.name}" to etcd', add)
        urls = {member["peerURLs"][0] for member in self._retry("list the members of etcd", self._list)}
        return [other for other in self._cluster.machines if _peer_url(other) in urls]

    def promote(self, machine: spec.Machine) -> None:
        """Give a learner its vote as soon as it has caught up."""

        def promote() -> None:
            member = self._member(machine)
            if member is not None and member.get("isLearner"):
                self._etcdctl("member", "promote", f"{member['ID']:x}")

        self._retry(f'promote "{machine.name}" in etcd', promote)

    def remove(self, machine: spec.Machine) -> None:
        def remove() -> None:
            if member := self._member(machine):
                self._etcdctl("member", "remove", f"{member['ID']:x}")

        self._retry(f'remove "{machine.name}" from etcd', remove)

    def voters(self) -> list[str]:
        """Return the names of the machines whose members vote."""
        members = self._retry("list the members of etcd", self._list)
        urls = {member["peerURLs"][0] for member in members if not member.get("isLearner")}
        return [machine.name for machine in self._cluster.machines if _peer_url(machine) in urls]

    def _member(self, machine: spec.Machine) -> _Member | None:
        return next((member for member in self._list() if _peer_url(machine) in member["peerURLs"]), None)

    def _list(self) -> list[_Member]:
        # Warnings of the client come before the result.
        return list(json.loads(self._etcdctl("member", "list", "--write-out=json").splitlines()[-1])["members"])

    def _etcdctl(self, *words: str) -> str:
        ca, client = _CREDENTIALS[self._cluster.style]
        flags = [
            f"--endpoints={self._cluster.local_etcd_url}",
            f"--cacert={ca}.crt",
            f"--cert={client}.crt",
            f"--key={client}.key",
        ]
        done = on_machines.run(self._init_pid, ["etcdctl", *flags, *words], _CALL_TIMEOUT_S)
        if done.code:
            raise _Refused(done.output.strip().rpartition("\n")[2] or "etcdctl did not finish")
        return done.output

    def _retry(self, what: str, attempt: Callable[[], T]) -> T:
        for _ in polling.Attempts(TIMEOUT_S, _PAUSE_S):
            try:
                return attempt()
            except _Refused as error:
                refusal = str(error)
        raise CommandError(f"cannot {what}: {refusal}")


def _peer_url(machine: spec.Machine) -> str:
    return f"https://{ip_family.host_port(machine.address, 2380)}"
