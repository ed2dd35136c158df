"""Pure: says why a member of etcd is not part of its cluster.

No finding has commands, because every change of the members can lose data or the quorum.
"""

from collections.abc import Iterator

from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.stdx import go_booleans
from kubette.tools.doctor import commands, etcd_view, evidence, failures, parts, settings
from kubette.tools.doctor.evidence import Proof
from kubette.tools.doctor.facts import Etcd, Facts, Machine
from kubette.tools.doctor.failures import Failure, classify
from kubette.tools.doctor.finding import POWERED, Seen
from kubette.tools.doctor.parts import ETCD_PROCESS, FILES, MEMBER, PEERS

_DAMAGED = (
    "failed to recover v3 backend|failed to open database|freepages: |Page expected to be|crc mismatch|"
    "wal: (file not found|max entry size|record|broken record|gap|no segment|segments are)"
)
# Maps a member's last words to what lies behind them.
_REFUSALS = {
    etcd_view.REMOVED: "its data directory belongs to a member that was removed, and etcd never takes an ID back",
    "has already been bootstrapped|Was the raft log corrupted": "the cluster knows this member, but its data is gone",
    "error validating peerURLs": "its --initial-cluster differs from the cluster's member list",
    _DAMAGED: "the files in its data directory are damaged or incomplete",
}


def rejoining(facts: Facts, machine: Machine, proof: Proof) -> str:
    """Say which steps are left until a machine has a new member."""
    members = etcd_view.members(facts)
    if not members:
        return f"keep a copy of {proof.thing}. Bring other members back to a quorum, or else restore a snapshot"
    own = next((each for each in members if etcd_view.machine_of(facts, each) is machine), None)
    name = etcd_view.flags(machine).get("name", machine.name)
    urls = etcd_view.peer_urls(machine) or (own or {}).get("peerURLs") or ["PEER_URL"]
    steps = [f"stop etcd on {machine.name}, and move {proof.thing} out of its data directory"]
    if own and own.get("name"):
        steps.append(f"remove the member {own['ID']:x}, which cannot start without {proof.thing}")
    if not own or own.get("name"):
        steps.append(f"add a member with the peer URL {','.join(urls)}")
    peers = [member for member in members if member is not own]
    others = [f"{member.get('name')}={url}" for member in peers for url in member.get("peerURLs", ())]
    initial = ",".join([*others, *(f"{name}={url}" for url in urls)])
    steps.append(f"start etcd with --initial-cluster-state=existing and --initial-cluster={initial}")
    return f"the other members have a quorum, and will send it their data: {'; '.join(steps)}"


@FILES.error("etcd-peer-url-wrong", "etcd's member list has a wrong peer URL", etcd_view.answers)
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
    joining = [each.name for each in facts.powered if "cannot fetch cluster info" in etcd_view.last_words(each)]
    yield Seen(machine.name, what, why, remedy, on=(machine.name, *joining), explains=(ETCD_PROCESS, MEMBER))


@ETCD_PROCESS.outage("etcd-member-refused", "a member of etcd cannot start with its data, or without it", POWERED)
def _refused(facts: Facts, machine: Machine) -> Iterator[Seen]:
    for words, why in _REFUSALS.items():
        if proof := evidence.last_words(machine, "etcd", words, etcd_view.MEMBER_DATA):
            yield Seen(machine.name, f"etcd: {proof.observation}", why, rejoining(facts, machine, proof))
            return


@MEMBER.outage("etcd-cluster-id-mismatch", "a member of etcd has another cluster's ID", etcd_view.answers)
def _foreign(facts: Facts, machine: Machine, etcd: Etcd) -> Iterator[Seen]:
    """Find a member that waits for the peers of a cluster that does not exist. It serves no clients meanwhile."""
    ids = {url: answer["cluster_id"] for url, answer in etcd.peers.items() if "cluster_id" in answer}
    own = etcd_view.own_answer(machine).get("cluster_id")
    other = next((url for url in ids if ids[url] != own), None)
    if not etcd.error or own is None or other is None:
        return
    what = f"cluster ID mismatch: this member has {own:x}, and {other} has {ids[other]:x}"
    why = "they belong to different clusters; the ID is stored with the data, so no flag can correct it"
    proof = evidence.outsider(facts, machine)
    yield Seen(machine.name, what, why, rejoining(facts, machine, proof) if proof else "")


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
            is_only_late = facts.excuses(error) and not any(map(etcd_view.is_ailing, (caller, called)))
            if not is_starting and not is_only_late:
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


@PEERS.error("etcd-peer-unreachable", "running members of etcd cannot connect to each other")
def _unreachable(facts: Facts) -> Iterator[Seen]:
    blamed: set[str] = set()
    # A certificate's error says more than the closed connection in the other direction.
    broken = sorted(_broken_links(facts), key=lambda each: classify(each[3]) not in failures.OF_CERTIFICATE)
    for caller, called, url, error in broken:
        machine, why, remedy = _blame(caller, called, url, error)
        if machine.name in blamed:
            continue
        blamed.add(machine.name)
        what = f'from {caller.name}: Get "{url}/members": {error}'
        explains = (MEMBER, parts.QUORUM) if etcd_view.is_ailing(machine) else ()
        yield Seen(machine.name, what, why, remedy, on=(caller.name, called.name), explains=explains)


@FILES.warning("etcd-member-left-behind", "a retired control plane is still a member of etcd", etcd_view.members)
def _left_behind(facts: Facts, member: Object) -> Iterator[Seen]:
    machine = etcd_view.machine_of(facts, member)
    if machine is None or not member.get("name") or len(etcd_view.members(facts)) < 2:
        return
    what = f"{member['ID']:x}, {member['name']}: still in etcd's member list"
    has_no_node = facts.knows("nodes") and not facts.find(resources.NODES, machine.node_name)
    if proof := evidence.empty_seat(facts, member):
        why = "the machine was wiped, but its member still counts for the quorum"
        remedy = f"remove {proof.thing}; reset the machine if a join has failed, and join it as a control plane"
        yield Seen(machine.name, what, why, remedy, explains=(parts.JOIN, MEMBER))
    elif has_no_node and settings.KUBELET_KUBECONFIG in machine.files:
        why = "it has no Node, but deleting a Node leaves its member, which counts for the quorum"
        yield Seen(machine.name, what, why, "if you are retiring the machine, follow docs/high-availability.md")


@FILES.warning("etcd-still-forced", "--force-new-cluster was left in place", etcd_view.answers)
def _still_forced(_: Facts, machine: Machine, etcd: Etcd) -> Iterator[Seen]:
    if not etcd.error and go_booleans.of_flag(machine.flags("etcd").get("force-new-cluster")):
        what = "etcd still has --force-new-cluster, so it drops all other members at each start"
        remedy = f"take the flag out of {machine.file_to_edit('etcd', 'force-new-cluster')}"
        yield Seen(machine.name, what, "the flag is meant for one start", remedy, is_note=len(etcd.members) < 2)
