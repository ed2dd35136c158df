"""Pure: puts together what the machines have said about etcd."""

from collections.abc import Mapping

from kubette.apimachinery.objects import Object
from kubette.stdx import go_urls
from kubette.tools.doctor import links, settings
from kubette.tools.doctor.facts import Etcd, Facts, Machine
from kubette.tools.doctor.failures import Failure
from kubette.tools.doctor.links import Address, Component, Link, link

_OF_REQUESTS = ("list-failed", "write-failed", "client-refused")
FORBIDDEN = link(
    *_OF_REQUESTS, "logs-unavailable", "administrator-forbidden", "kubectl-misconfigured", about=Failure.FORBIDDEN
)
_LOOPBACKS = ("127.0.0.1", "::1", "localhost")


def answers(facts: Facts) -> list[tuple[Machine, Etcd]]:
    return [(machine, machine.etcd) for machine in facts.powered if machine.etcd is not None]


def best(facts: Facts) -> Etcd | None:
    """Return the most complete of the machines' reports."""
    answered = [etcd for _, etcd in answers(facts) if not etcd.error]
    return max(answered, key=lambda etcd: (not etcd.read_error, len(etcd.statuses)), default=None)


def with_quorum(facts: Facts) -> Etcd | None:
    etcd = best(facts)
    return etcd if etcd and not etcd.read_error else None


def flags(machine: Machine) -> Mapping[str, str]:
    """Return the settings of the running member, or else those of its next start."""
    return machine.etcd.settings if machine.etcd and machine.etcd.settings else machine.flags("etcd")


def peer_urls(machine: Machine) -> list[str]:
    return [url for url in flags(machine).get("initial-advertise-peer-urls", "").split(",") if url]


def own_answer(machine: Machine) -> Object:
    """Return what a member's own peer port has said, which works before the member serves clients."""
    peers = machine.etcd.peers if machine.etcd else {}
    return next((peers[url] for url in peer_urls(machine) if "cluster_id" in peers.get(url, {})), {})


def host(url: str) -> str:
    """Return a URL's host. It is empty for a malformed URL, which the program that was given it refuses."""
    return go_urls.parse_or_empty(url).hostname


def is_loopback(url: str) -> bool:
    return host(url) in _LOOPBACKS


def machine_at(facts: Facts, url: str) -> Machine | None:
    """Return the machine that a URL leads to. A loopback address leads to a different one for each caller."""
    for machine in () if is_loopback(url) else facts.machines:
        if host(url) in (machine.address, machine.name, *map(host, peer_urls(machine))):
            return machine
    return None


def name_of(member: Object) -> str:
    return str(member.get("name") or f"{member['ID']:x}")


def machine_of(facts: Facts, member: Object) -> Machine | None:
    urls = (*(member.get("clientURLs") or ()), *(member.get("peerURLs") or ()))
    return next(filter(None, (machine_at(facts, url) for url in urls)), None)


def member_on(facts: Facts, machine: Machine) -> Object | None:
    """Return a machine's entry in the cluster's member list."""
    etcd = best(facts)
    return next((each for each in etcd.members if machine_of(facts, each) is machine), None) if etcd else None


def effects_on_api(machine: Machine) -> tuple[Link, ...]:
    """Return what follows when a machine's member serves nobody, and its API server has no other."""
    servers = machine.flags("kube-apiserver").get("etcd-servers", "").split(",")
    if not all(is_loopback(url) or host(url) == machine.address for url in servers):
        return ()
    here = (machine.name,)
    effects = [
        link("apiserver-unreachable"),
        link(*links.EXITS, at=here, about=Component("kube-apiserver")),
        link(*links.EXITS, at=here, about=Failure.LOST_LEASE),
        # A load balancer sends some requests there, until its health checks fail.
        *(link(*_OF_REQUESTS, about=failure) for failure in (Failure.CLOSED, Failure.TIMEOUT, Failure.OF_ETCD)),
        link("client-refused", about=Address(settings.api_address(machine))),
    ]
    if host(settings.server(machine, settings.KUBELET_KUBECONFIG)) in (settings.api_address(machine), *_LOOPBACKS):
        effects.append(link("node-not-ready", "logs-unavailable", at=links.places(machine)))
    return tuple(effects)


def effects_of_absence(facts: Facts, machine: Machine) -> tuple[Link, ...]:
    """Return the findings that say only that a machine's member does not work."""
    member = member_on(facts, machine) or {}
    return (
        link("etcd-unavailable", "etcd-member-unreachable", at=(machine.name, member.get("name", ""))),
        *(link("etcd-member-unstarted", about=Address(url)) for url in member.get("peerURLs", ())),
        link(*links.EXITS, at=(machine.name,), about=Component("etcd")),
        *effects_on_api(machine),
    )
