"""Pure: puts together what the machines have said about etcd."""

from collections.abc import Mapping

from kubette.apimachinery.objects import Object
from kubette.stdx import go_urls
from kubette.tools.doctor import reading
from kubette.tools.doctor.facts import Etcd, Facts, Machine

REMOVED = "the member has been permanently removed from the cluster"
MEMBER_DATA = "its directory `member`"
_LINES_OF_A_RESTART = 8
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


def members(facts: Facts) -> tuple[Object, ...]:
    return (with_quorum(facts) or Etcd()).members  # Without a quorum, none can be changed.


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


def last_words(machine: Machine) -> str:
    if machine.etcd and not machine.etcd.error:
        return ""
    log = reading.last_run(machine.log("etcd"))
    if machine.etcd and machine.etcd.settings:
        # A running process has got over an earlier run's error, unless it has only just begun its next attempt.
        log = machine.log("etcd")[-_LINES_OF_A_RESTART:]
    # Upstream only warns of the removal.
    return reading.last_error(log) or (REMOVED if any(REMOVED in line for line in log) else "")


def is_ailing(machine: Machine) -> bool:
    return bool(machine.etcd and (machine.etcd.error or machine.etcd.read_error))


def machine_of(facts: Facts, member: Object) -> Machine | None:
    urls = (*(member.get("clientURLs") or ()), *(member.get("peerURLs") or ()))
    return next(filter(None, (machine_at(facts, url) for url in urls)), None)
