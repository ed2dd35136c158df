"""Pure: diagnoses etcd from its members' responses and its files."""

import posixpath
import re
from collections.abc import Iterable, Iterator

from kubette.apimachinery.objects import Object
from kubette.cluster.upstream import etcd_support
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, etcd_view, evidence, remedies
from kubette.tools.doctor.conditions import etcd_members
from kubette.tools.doctor.facts import UNLISTED, Etcd, Facts, Machine, Need
from kubette.tools.doctor.failures import NO_RESPONSE, Failure
from kubette.tools.doctor.finding import CONTROL_PLANES, POWERED, Seen
from kubette.tools.doctor.parts import DATA, ETCD_PROCESS, FILES, MEMBER, MEMBERSHIP, QUORUM

QUOTA_BYTES = 2 << 30  # etcd's own default
NEAR_QUOTA = 0.8
_MAKE_ROOM = "compact the history and defragment each member, or raise the quota"
_DEFAULT_DATA_DIR = "/var/lib/etcd"


def _voters(members: Iterable[Object]) -> list[Object]:
    return [member for member in members if not member.get("isLearner")]


def _statuses(facts: Facts) -> dict[int, Object]:
    """Return the status of each member that has responded to any machine, by its ID."""
    found: dict[int, Object] = {}
    for _, etcd in etcd_view.answers(facts):
        if not etcd.error and etcd.member_id:
            found.setdefault(etcd.member_id, {})
        for status in etcd.statuses:
            found[get_in(status, "Status", "header", "member_id")] = status["Status"]
    return found


@QUORUM.symptom("etcd-unavailable", "etcd does not respond, or has no quorum")
def down(facts: Facts) -> Iterator[Seen]:
    if told := etcd_view.best(facts):
        if told.read_error and not facts.excuses(told.read_error):
            missing = [member for member in _voters(told.members) if member["ID"] not in _statuses(facts)]
            yield _without_quorum(facts, told.read_error, _voters(told.members), missing)
        return
    if waiting := next(_waiting_for_quorum(facts), None):
        yield waiting
        return
    for machine, etcd in etcd_view.answers(facts):
        why = "etcd does not respond on this machine"
        remedy = f"on {machine.name}: {commands.look_at(facts, 'etcd')}"
        if not etcd.is_local:
            why = f"the external etcd does not respond at {machine.flags('kube-apiserver').get('etcd-servers')}"
            remedy = "on the machine of etcd: systemctl status etcd; journalctl -u etcd -n 20"
        # An API server that writes has reached etcd, so only the doctor's own connection has failed.
        is_note = facts.works(Need.WRITE)
        what = f"the doctor could not ask etcd, although the API server works: {etcd.error}" if is_note else etcd.error
        if not facts.excuses(etcd.error):
            yield Seen(machine.name, what, why, remedy, is_note=is_note, on=(machine.name,), needs=MEMBER.needs)


def _waiting_for_quorum(facts: Facts) -> Iterator[Seen]:
    """Find a member that has started without a quorum. Unlike one that has lost it later, it responds to no client."""
    for machine, etcd in etcd_view.answers(facts):
        voters = _voters(etcd_view.own_answer(machine).get("members", ()))
        failed = {url for url, answer in etcd.peers.items() if "error" in answer}
        missing = [each for each in voters if failed.issuperset(each["peerURLs"])]
        if voters and len(voters) - len(missing) <= len(voters) // 2:
            what = f"the member on {machine.name} has started, but serves no clients before it has a leader"
            yield _without_quorum(facts, what, voters, missing)


def _without_quorum(facts: Facts, what: str, voters: list[Object], missing: list[Object]) -> Seen:
    quorum = len(voters) // 2 + 1
    left = len(voters) - len(missing)
    if left >= quorum:
        return Seen("etcd", what, f"{left} of {len(voters)} members run, but they cannot agree on a read")
    names = ", ".join(str(member.get("name") or f"{member['ID']:x} (never started)") for member in missing)
    why = f"{left} of {len(voters)} members respond, and the quorum is {quorum}; these do not respond: {names}"
    remedy = "start the missing members; docs/high-availability.md has the steps if they are lost for good"
    silent = filter(None, (etcd_view.machine_of(facts, member) for member in missing))
    if running := [machine.name for machine in silent if not machine.is_down("etcd")]:
        remedy = f"etcd runs on {', '.join(running)}, so look in its log there for why it does not respond"
    return Seen("etcd", what, why, remedy, names_cause=not running)


@FILES.error("etcd-data-dir-wrong", "etcd's data directory is missing or empty, or has the wrong owner", POWERED)
def data_dir(_: Facts, machine: Machine) -> Iterator[Seen]:
    path = _host_path(machine) or ""
    # Any other directory that the facts lack may be on a disk that the host does not see.
    if path not in machine.folders and not re.fullmatch(r"/(var/lib|opt)/etcd[^/]*", path):
        return
    folder = machine.folders.get(path)
    user = get_in(machine.units, "etcd", "User") or "root"
    answered = machine.etcd is not None and not machine.etcd.error
    is_empty = folder is None or {"member", UNLISTED}.isdisjoint(folder.text.split())
    if folder is None and answered:
        what = f"--data-dir {path}: no such directory, but etcd still responds"
        remedy = "put the directory back before etcd restarts"
        yield Seen(machine.name, what, "the directory was moved or removed", remedy, is_note=True)
    elif not answered and is_empty and _with_data(machine):  # Without any data, etcd may never have run.
        what = f"--data-dir {path}: {'no such directory' if folder is None else 'it is empty'}"
        remedy = "point --data-dir (or the hostPath) to the directory with the data: ls -d /var/lib/etcd*/member"
        yield Seen(machine.name, what, "etcd does not respond, and its data is elsewhere", remedy, explains=(MEMBER,))
    elif not answered and folder and folder.owner == 0 and user not in ("root", "0") and not machine.manifest("etcd"):
        why = f"the unit runs as {user}, but {path} belongs to root"
        cure = remedies.give_data_to_etcd(machine, user, path)
        yield Seen(machine.name, "etcd does not respond", why, cure, explains=(ETCD_PROCESS,))


@FILES.error("etcd-data-dir-not-mounted", "no volume gives etcd's pod its data directory", POWERED)
def data_dir_not_mounted(_: Facts, machine: Machine) -> Iterator[Seen]:
    inside = _data_dir(machine)
    on_machine = _host_path(machine)
    is_unused = inside in _with_data(machine) and on_machine not in (inside, "")
    remedy = (
        f"in {machine.file_to_edit('etcd', '')}, give the data volume the mountPath {inside}, and as its "
        f"hostPath the machine's directory with the data ({' or '.join(_with_data(machine)) or inside})"
    )
    if on_machine is None:
        what = f"--data-dir={inside}: no hostPath volume of etcd's pod is mounted there"
        why = "etcd does not see the machine's data, and what it writes does not outlive its pod"
        yield Seen(machine.name, what, why, remedy, explains=(DATA,))
    elif is_unused and inside != _DEFAULT_DATA_DIR:  # After a correct restore, the old data stays in the default.
        what = f"etcd does not use the data in {inside}, because its volume's hostPath leads to {on_machine}"
        yield Seen(machine.name, what, "a restore into that directory has no effect", remedy, is_note=True)


@DATA.symptom("etcd-emptied", "etcd has lost the cluster's data", POWERED)
def emptied(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if not (proof := evidence.lost_data(facts, machine)):
        return
    why = "etcd works, but has neither this key from the cluster's setup nor any workload"
    remedy = f"restore a snapshot of {proof.thing} into a new directory, and let etcd use that directory"
    used = _host_path(machine)
    if others := [path for path in _with_data(machine) if path != used]:
        choice = f"etcd uses the machine's {used}, but there is other data of etcd in {' and '.join(others)}"
        remedy = f"{choice}; point the volume's hostPath or --data-dir to the right one. Without such data: {remedy}"
    if prefix := machine.flags("kube-apiserver").get("etcd-prefix"):
        remedy = f"kube-apiserver sees only the keys below its --etcd-prefix={prefix}, so look for data below others"
    yield Seen(machine.name, proof.observation, why, remedy, names_cause=True)


def _are_peers(one: Etcd, other: Etcd) -> bool:
    # A restore without --initial-cluster gives every machine the same IDs, so equal cluster IDs prove nothing.
    if one.cluster_id != other.cluster_id or one.member_id == other.member_id:
        return False
    # A founding member that starts empty gets its old IDs again, so the others still list it.
    if any(len(each.members) == 1 and not each.read_error for each in (one, other)):
        return False
    is_listed = any(member["ID"] == other.member_id for member in one.members)
    return is_listed or any(member["ID"] == one.member_id for member in other.members)


@DATA.outage("etcd-split", "etcd's members belong to different clusters")
def split(facts: Facts) -> Iterator[Seen]:
    clusters: list[tuple[Etcd, list[str]]] = []
    for machine, etcd in etcd_view.answers(facts):
        if etcd.error or not etcd.is_local:
            continue
        if names := next((names for first, names in clusters if _are_peers(first, etcd)), None):
            names.append(machine.name)
        else:
            clusters.append((etcd, [machine.name]))
    if len(clusters) < 2:
        return
    seen = [f"{', '.join(names)}: cluster {etcd.cluster_id:x}" for etcd, names in clusters]
    why = f"these are {len(clusters)} separate clusters, so their data drift apart"
    remedy = "find out which of them has the right data, and save a snapshot of it; docs/backup.md has the next steps"
    strays = [(machine, proof) for machine in facts.powered if (proof := evidence.outsider(facts, machine))]
    if len(strays) == 1 and any(len(names) > 1 for _, names in clusters):
        remedy = f"if you do not need the data of {strays[0][0].name}, {etcd_members.rejoining(facts, *strays[0])}"
    yield Seen("etcd", "; ".join(seen), why, remedy, explains=(MEMBER,))


@DATA.outage("etcd-permission-denied", "etcd's authentication locks the API server out", CONTROL_PLANES)
def _api_server_denied(facts: Facts, machine: Machine) -> Iterator[Seen]:
    if not facts.works(Need.LIST) and (error := evidence.failure(facts, machine, Failure.DENIED_BY_ETCD.value)):
        path = machine.flags("kube-apiserver").get("etcd-certfile", "its client certificate")
        why = f"etcd's own authentication is on, and refuses the user that the common name of {path} stands for"
        remedy = "as etcd's user root, give a user of that name the role root, or turn authentication off again"
        yield Seen("etcd", error, why, remedy)


@DATA.outage("etcd-alarm", "etcd has raised an alarm (NOSPACE, CORRUPT)")
def alarm(facts: Facts) -> Iterator[Seen]:
    alarms = (etcd_view.best(facts) or Etcd()).alarms
    if line := ", ".join(each.strip() for each in alarms if "NOSPACE" in each):
        why = "etcd has run out of space, and refuses writes until the alarm is disarmed"
        revisions = [get_in(status, "header", "revision") or 0 for status in _statuses(facts).values()]
        remedy = remedies.free_etcd_space(facts, max(revisions, default=0))
        yield Seen("etcd", line, why, remedy or f"{_MAKE_ROOM}; then disarm the alarm")
    if line := ", ".join(each.strip() for each in alarms if "CORRUPT" in each):
        advice = "find the member that differs: etcdctl endpoint hashkv --cluster"
        yield Seen("etcd", line, "etcd has found that a member's data is corrupt", advice)


@MEMBER.symptom("etcd-member-unreachable", "a member of etcd does not respond")
def member_unreachable(facts: Facts) -> Iterator[Seen]:
    etcd = etcd_view.with_quorum(facts) or Etcd()
    statuses = _statuses(facts)
    working = {member_id for member_id, status in statuses.items() if status.get("leader") != 0}
    voters = _voters(etcd.members)
    quorum = len(voters) // 2 + 1
    left = sum(1 for member in voters if member["ID"] in working)
    for member in etcd.members:
        name = member.get("name")
        if member["ID"] in working or not name:
            continue
        url = next(iter(member.get("clientURLs") or ()), "?")
        error = etcd.unreached.get(url, NO_RESPONSE)
        what = f"failed to get the status of endpoint {url}: {error}"
        if member["ID"] in statuses:
            what = "etcdserver: no leader; this member runs, but does not follow the others' leader"
        elif facts.excuses(error):
            continue
        if left < quorum:  # The read has worked, so more members are there than have responded to the doctor.
            what = f"etcd has a quorum, and the doctor could not tell whether this member is part of it: {what}"
            yield Seen(name, what, is_note=True)
            continue
        why = f"{left} of {len(voters)} voting members respond, and the quorum is {quorum}"
        why += f", so {left - quorum or 'no'} more may be lost"
        machine = etcd_view.machine_of(facts, member)
        remedy = f"on {machine.name}: {commands.look_at(facts, 'etcd')}" if machine else ""
        yield Seen(name, what, why, remedy, on=(machine.name,) if machine else ())


@MEMBER.symptom("etcd-member-unstarted", "a member was added and never started", etcd_view.members)
def unstarted(facts: Facts, member: Object) -> Iterator[Seen]:
    if not member.get("name") and (proof := evidence.empty_seat(facts, member)):
        why = f"a member was added for {', '.join(member.get('peerURLs') or ())} and has not started"
        if member.get("isLearner"):
            why += "; it is a learner, and by default etcd refuses a second one, which a control plane's join needs"
        remedy = f"start it with --initial-cluster-state=existing, or remove {proof.thing} again"
        on = (machine.name,) if (machine := etcd_view.machine_of(facts, member)) else ()
        yield Seen("etcd", f"{member['ID']:x}, unstarted", why, remedy, names_cause=True, on=on)


@MEMBERSHIP.warning("etcd-learner-not-promoted", "a learner waits to be promoted", etcd_view.members)
def learner(_: Facts, member: Object) -> Iterator[Seen]:
    if member.get("isLearner") and member.get("name"):
        remedy = "promote it when its RAFT INDEX is the leader's: etcdctl endpoint status --cluster"
        yield Seen(member["name"], f"{member['ID']:x}: learner, not promoted", "a learner has no vote", remedy)


@MEMBERSHIP.warning("etcd-members-even", "an even number of members")
def even(facts: Facts) -> Iterator[Seen]:
    count = len(_voters(etcd_view.members(facts)))
    if count and count % 2 == 0:
        why = f"they tolerate the loss of {count // 2 - 1}, and so would {count - 1} members"
        yield Seen("etcd", f"{count} voting members", why, "add one more control plane")


@FILES.warning("etcd-too-old", "etcd is too old for upstream's API server")
def _too_old(facts: Facts) -> Iterator[Seen]:
    versions = {status.get("version", "") for status in _statuses(facts).values() if facts.checks_etcd_version}
    for version in sorted(filter(etcd_support.is_too_old, versions)):
        remedy = "swap in a newer etcd, and restart the cluster; see kubette swap --help"
        yield Seen("etcd", f"etcd {version} is too old", etcd_support.CONSEQUENCE, remedy)


@FILES.warning("etcd-near-quota", "etcd's database is nearly full")
def near_quota(facts: Facts) -> Iterator[Seen]:
    etcd = etcd_view.best(facts)
    values = [machine.flags("etcd").get("quota-backend-bytes", "") for machine in facts.machines]
    quotas = [int(value) for value in values if value.isdigit() and int(value)]
    quota = min(quotas, default=QUOTA_BYTES)
    for status in etcd.statuses if etcd and not etcd.alarms else ():
        size = int(status.get("Status", {}).get("dbSize") or 0)
        if size > NEAR_QUOTA * quota:
            why = f"at {quota} bytes (--quota-backend-bytes) every write will be refused"
            what = f"{status.get('Endpoint')}: DB SIZE {size} bytes"
            yield Seen("etcd", what, why, _MAKE_ROOM)


@FILES.warning("etcd-data-dir-open", "others can read etcd's data directory", POWERED)
def data_dir_open(_: Facts, machine: Machine) -> Iterator[Seen]:
    path = _host_path(machine) or ""
    folder = machine.folders.get(path)
    if folder is not None and folder.mode & 0o077:
        remedy = remedies.make_private(machine, path) or "let only etcd's user enter it"
        yield Seen(machine.name, f"{path}: Mode is 0{folder.mode:o}", "it holds all objects and Secrets", remedy)


def _with_data(machine: Machine) -> list[str]:
    return sorted(path for path, folder in machine.folders.items() if "member" in folder.text.split())


def _data_dir(machine: Machine) -> str:
    """Return the data directory as etcd sees it. A manifest's flag comes first, because its volumes go with it."""
    configured = machine.flags("etcd").get("data-dir", "")
    running = machine.etcd.data_dir if machine.etcd else ""
    path = (configured or running) if machine.manifest("etcd") else (running or configured)
    return posixpath.normpath(path) if path else ""


def _host_path(machine: Machine) -> str | None:
    """Return where the machine keeps etcd's data, or None if the data is only in its pod, or nothing if unknown."""
    inside = _data_dir(machine)
    manifest = machine.manifest("etcd")
    if not inside or manifest is None or manifest.error or not manifest.document:
        return inside
    # The volume may be mounted below the data directory.
    return manifest.pod.on_machine(inside) or ("" if manifest.pod.on_machine(f"{inside}/member/snap") else None)
