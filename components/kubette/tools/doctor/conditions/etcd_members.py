"""Pure: says why a member of etcd is not part of its cluster.

No finding has commands, because every change of the members can lose data or the quorum.
"""

import re
from collections.abc import Iterator

from kubette.client import resources
from kubette.stdx import go_booleans
from kubette.tools.doctor import commands, etcd_view, failures, reading, settings
from kubette.tools.doctor.conditions.host import is_busy
from kubette.tools.doctor.facts import Etcd, Facts, Machine
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import ERROR, POWERED, WARNING, Seen, rule
from kubette.tools.doctor.links import Component, link

_LINES_OF_A_RESTART = 8
_REMOVED = "the member has been permanently removed from the cluster"
_DAMAGED = (
    "failed to recover v3 backend|failed to open database|freepages: |Page expected to be|crc mismatch|"
    "wal: (file not found|max entry size|record|broken record|gap|no segment|segments are)"
)
# Maps a member's last words to what lies behind them.
_REFUSALS = {
    _REMOVED: "its data directory belongs to a member that was removed, and etcd never takes an ID back",
    "has already been bootstrapped|Was the raft log corrupted": "the cluster knows this member, but its data is gone",
    "error validating peerURLs": "its --initial-cluster differs from the cluster's member list",
    _DAMAGED: "the files in its data directory are damaged or incomplete",
}


def _last_words(machine: Machine) -> str:
    if machine.etcd and not machine.etcd.error:
        return ""
    log = reading.last_run(machine.log("etcd"))
    if machine.etcd and machine.etcd.settings:
        # A running process has got over an earlier run's error, unless it has only just begun its next attempt.
        log = machine.log("etcd")[-_LINES_OF_A_RESTART:]
    # Upstream only warns of the removal.
    return reading.last_error(log) or (_REMOVED if any(_REMOVED in line for line in log) else "")


def rejoining(facts: Facts, machine: Machine) -> str:
    """Say which steps are left until a machine has a new member."""
    cluster = etcd_view.with_quorum(facts)
    if cluster is None:
        return "keep a copy of its data directory. Bring other members back to a quorum, or else restore a snapshot"
    own = etcd_view.member_on(facts, machine)
    name = etcd_view.flags(machine).get("name", machine.name)
    urls = etcd_view.peer_urls(machine) or (own or {}).get("peerURLs") or ["PEER_URL"]
    steps = [f"stop etcd on {machine.name}, and move the directory `member` out of its data directory"]
    if own and own.get("name"):
        steps.append(f"remove the member {own['ID']:x}")
    if not own or own.get("name"):
        steps.append(f"add a member with the peer URL {','.join(urls)}")
    peers = [member for member in cluster.members if member is not own]
    others = [f"{etcd_view.name_of(member)}={url}" for member in peers for url in member.get("peerURLs", ())]
    initial = ",".join([*others, *(f"{name}={url}" for url in urls)])
    steps.append(f"start etcd with --initial-cluster-state=existing and --initial-cluster={initial}")
    return f"the other members have a quorum, and will send it their data: {'; '.join(steps)}"


@rule("etcd-peer-url-wrong", ERROR, "etcd's member list has a wrong peer URL", etcd_view.answers)
def _wrong_peer_url(facts: Facts, machine: Machine, etcd: Etcd) -> Iterator[Seen]:
    """Find a member whose listed peer URL leads nowhere. That does no harm until a second member is added."""
    own = next((each for each in etcd.members if each["ID"] == etcd.member_id), {})
    listed = own.get("peerURLs") or ()
    wanted = etcd_view.peer_urls(machine)
    is_lost = all(etcd_view.machine_at(facts, url) is not machine for url in listed)
    if len(etcd.members) < 2 or not (listed and wanted and is_lost):
        return
    what = f"etcd's member list has the peer URL {','.join(listed)} for this member"
    is_dead_end = any(etcd_view.is_loopback(url) or "error" in etcd.peers.get(url, {}) for url in listed)
    if set(listed) == set(wanted) or not is_dead_end:
        return
    why = "that URL does not lead to it; the list is stored with the data, so it does not follow the flags"
    remedy = f"update the member {own['ID']:x} to the peer URL {','.join(wanted)}, and then repeat a failed join"
    joining = [each for each in facts.powered if "cannot fetch cluster info" in _last_words(each)]
    effects = tuple(match for each in joining for match in etcd_view.effects_of_absence(facts, each))
    yield Seen(machine.name, what, why, remedy, effects=effects)


@rule("etcd-member-refused", ERROR, "a member of etcd cannot start with its data, or without it", POWERED)
def _refused(facts: Facts, machine: Machine) -> Iterator[Seen]:
    told = _last_words(machine)
    if why := next((why for words, why in _REFUSALS.items() if re.search(words, told)), None):
        effects = (*etcd_view.effects_of_absence(facts, machine), link("etcd-members-even"))
        if "tocommit" in told:  # Until its panic, the empty member has served an API server without RBAC rules.
            effects += (etcd_view.FORBIDDEN,)
        yield Seen(machine.name, f"etcd: {told}", why, rejoining(facts, machine), effects=effects)


@rule("etcd-cluster-id-mismatch", ERROR, "a member of etcd has another cluster's ID", etcd_view.answers)
def _foreign(facts: Facts, machine: Machine, etcd: Etcd) -> Iterator[Seen]:
    """Find a member that waits for the peers of a cluster that does not exist. It serves no clients meanwhile."""
    ids = {url: answer["cluster_id"] for url, answer in etcd.peers.items() if "cluster_id" in answer}
    own = etcd_view.own_answer(machine).get("cluster_id")
    other = next((url for url in ids if ids[url] != own), None)
    if not etcd.error or own is None or other is None:
        return
    what = f"cluster ID mismatch: this member has {own:x}, and {other} has {ids[other]:x}"
    why = "they belong to different clusters; the ID is stored with the data, so no flag can correct it"
    remedy = rejoining(facts, machine)
    yield Seen(machine.name, what, why, remedy, effects=etcd_view.effects_of_absence(facts, machine))


def _is_ailing(machine: Machine) -> bool:
    return bool(machine.etcd and (machine.etcd.error or machine.etcd.read_error))


def _broken_links(facts: Facts) -> Iterator[tuple[Machine, Machine, str, str]]:
    """Yield the caller, the called machine, the URL and the error, where both members run."""
    for caller, etcd in etcd_view.answers(facts):
        for url, answer in etcd.peers.items():
            called = etcd_view.machine_at(facts, url)
            error = answer.get("error")
            if not error or called is None or called is caller or not (called.etcd and called.etcd.settings):
                continue
            own = called.etcd.peers.get(url, {}).get("error", "")
            is_starting = classify(own) is Failure.REFUSED and _listens_at(called, url) and called.etcd.error
            is_only_late = classify(error) is Failure.TIMEOUT and is_busy(facts)
            if not is_starting and (not is_only_late or _is_ailing(caller) or _is_ailing(called)):
                yield caller, called, url, error


def _listens_at(machine: Machine, url: str) -> bool:
    listening = etcd_view.flags(machine).get("listen-peer-urls", "").split(",")
    hosts = (etcd_view.host(url), machine.address, "0.0.0.0", "::")
    ends = {(each.partition(":")[0], each.rpartition(":")[2]) for each in listening if etcd_view.host(each) in hosts}
    return (url.partition(":")[0], url.rpartition(":")[2]) in ends  # These are the scheme and the port.


def _blame(caller: Machine, called: Machine, url: str, error: str) -> tuple[Machine, str, str]:
    """Return the machine at fault, the cause and the advice."""
    if not _listens_at(called, url):
        listening = etcd_view.flags(called).get("listen-peer-urls", "http://localhost:2380")
        why = f"the cluster knows this member as {url}, but it listens for peers at {listening}"
        return called, why, "correct its --listen-peer-urls, or update its peer URL in etcd's member list"
    if classify(error) in failures.OF_CERTIFICATE:
        look = commands.certificate(etcd_view.flags(called).get("peer-cert-file", "FILE"))
        return called, "its peers do not accept its peer certificate", f"on {called.name}: {look}"
    suspect = called if error.startswith("dial tcp") else caller
    return suspect, f"both members run, and {called.name} is set to listen at that URL", ""


@rule("etcd-peer-unreachable", ERROR, "running members of etcd cannot connect to each other")
def _unreachable(facts: Facts) -> Iterator[Seen]:
    blamed: set[str] = set()
    # A certificate's error says more than the closed connection in the other direction.
    broken = sorted(_broken_links(facts), key=lambda each: classify(each[3]) not in failures.OF_CERTIFICATE)
    for caller, called, url, error in broken:
        machine, why, remedy = _blame(caller, called, url, error)
        if machine.name in blamed:
            continue
        blamed.add(machine.name)
        both = (caller.name, called.name)
        of_data = link("etcd-member-refused", "etcd-cluster-id-mismatch", at=both)
        causes = (of_data, link("certificate-expired", at=both, about=Component("etcd")))
        effects = etcd_view.effects_of_absence(facts, machine) if _is_ailing(machine) else ()
        what = f'from {caller.name}: Get "{url}/members": {error}'
        yield Seen(machine.name, what, why, remedy, causes=causes, effects=effects)


def _is_wiped(machine: Machine) -> bool:
    """Return whether a control plane was reset. A join that fails at its check of etcd leaves the other manifests."""
    has_failed_join = machine.manifest("kube-apiserver") and settings.KUBELET_KUBECONFIG not in machine.files
    has_etcd = "etcd" in machine.commands or etcd_view.flags(machine)
    return bool(machine.is_reset or has_failed_join) and not has_etcd


@rule("etcd-member-left-behind", WARNING, "a retired control plane is still a member of etcd")
def _left_behind(facts: Facts) -> Iterator[Seen]:
    cluster = etcd_view.with_quorum(facts)
    for member in cluster.members if cluster and len(cluster.members) > 1 else ():
        machine = etcd_view.machine_of(facts, member)
        if machine is None or not member.get("name"):
            continue
        what = f"{member['ID']:x}, {member['name']}: still in etcd's member list"
        remove = f"remove the member {member['ID']:x} from etcd"
        has_no_node = facts.knows("nodes") and not facts.find(resources.NODES, machine.node_name)
        if _is_wiped(machine):
            why = "the machine was wiped, but its member still counts for the quorum"
            of_failed_join = link("node-not-joined", "manifest-missing", at=(machine.name,))
            effects = (*etcd_view.effects_of_absence(facts, machine), of_failed_join)
            remedy = f"{remove}; then reset the machine if a join has failed on it, and join it as a control plane"
            yield Seen(machine.name, what, why, remedy, effects=effects)
        elif has_no_node and settings.KUBELET_KUBECONFIG in machine.files:
            why = "it has no Node, but deleting a Node does not remove its member, which counts for the quorum"
            yield Seen(machine.name, what, why, f"if you are retiring the machine, {remove} before you turn it off")


@rule("etcd-still-forced", WARNING, "--force-new-cluster was left in place", etcd_view.answers)
def _still_forced(_: Facts, machine: Machine, etcd: Etcd) -> Iterator[Seen]:
    if not etcd.error and go_booleans.of_flag(machine.flags("etcd").get("force-new-cluster")):
        what = "etcd still has --force-new-cluster, so it drops all other members at each start"
        remedy = f"take the flag out of {machine.file_to_edit('etcd', 'force-new-cluster')}"
        yield Seen(machine.name, what, "the flag is meant for one start", remedy, is_note=len(etcd.members) < 2)
