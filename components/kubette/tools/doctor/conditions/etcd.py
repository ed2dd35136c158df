"""Pure: diagnoses etcd from its members' responses and its files."""

import posixpath
import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from kubette.apimachinery.objects import Object
from kubette.cluster.upstream import etcd_support
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import commands, etcd_view, evidence, links, remedies
from kubette.tools.doctor.conditions import etcd_members
from kubette.tools.doctor.facts import UNLISTED, Etcd, Facts, Machine, Need
from kubette.tools.doctor.failures import NO_RESPONSE, Failure, classify
from kubette.tools.doctor.finding import ERROR, POWERED, WARNING, Seen, rule
from kubette.tools.doctor.links import Address, Topic, link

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


@rule("etcd-unavailable", ERROR, "etcd does not respond, or has no quorum")
def down(facts: Facts) -> Iterator[Seen]:
    if told := etcd_view.best(facts):
        if told.read_error:
            yield _without_quorum(facts, told)
        return
    if waiting := next(_waiting_for_quorum(facts), None):
        yield waiting
        return
    for machine, etcd in etcd_view.answers(facts):
        if etcd.is_local:
            why = "etcd does not respond on this machine"
            remedy = f"on {machine.name}: {commands.look_at(facts, 'etcd')}"
        else:
            why = f"the external etcd does not respond at {machine.flags('kube-apiserver').get('etcd-servers')}"
            remedy = "on the machine of etcd: systemctl status etcd; journalctl -u etcd -n 20"
        # An API server that writes has reached etcd, so only the doctor's own connection has failed.
        is_note = facts.works(Need.WRITE)
        what = f"the doctor could not ask etcd, although the API server works: {etcd.error}" if is_note else etcd.error
        yield Seen(machine.name, what, why, remedy, is_note=is_note, about=links.of_error(etcd.error))


def _waiting_for_quorum(facts: Facts) -> Iterator[Seen]:
    """Find a member that has started without a quorum. Unlike one that has lost it later, it responds to no client."""
    for machine, etcd in etcd_view.answers(facts):
        voters = _voters(etcd_view.own_answer(machine).get("members", ()))
        failed = {url for url, answer in etcd.peers.items() if "error" in answer}
        missing = [each for each in voters if failed.issuperset(each["peerURLs"])]
        if voters and len(voters) - len(missing) <= len(voters) // 2:
            what = f"the member on {machine.name} has started, but serves no clients before it has a leader"
            yield replace(_too_few(facts, what, voters, missing), causes=(link("etcd-peer-unreachable"),))


def _without_quorum(facts: Facts, etcd: Etcd) -> Seen:
    statuses = _statuses(facts)
    voters = _voters(etcd.members)
    missing = [member for member in voters if member["ID"] not in statuses]
    left = len(voters) - len(missing)
    is_leaderless = any(status.get("leader") == 0 for status in statuses.values())
    what = "etcdserver: no leader" if is_leaderless else etcd.read_error
    about = () if is_leaderless else links.of_error(etcd.read_error)
    if left > len(voters) // 2:
        return Seen("etcd", what, f"{left} of {len(voters)} members run, but they cannot agree on a read", about=about)
    return replace(_too_few(facts, what, voters, missing), about=about)


def _too_few(facts: Facts, what: str, voters: list[Object], missing: list[Object]) -> Seen:
    quorum = len(voters) // 2 + 1
    left = len(voters) - len(missing)
    names = ", ".join(str(member.get("name") or f"{member['ID']:x} (never started)") for member in missing)
    why = f"{left} of {len(voters)} members respond, and the quorum is {quorum}; these do not respond: {names}"
    remedy = (
        "start the missing members. If they are lost for good, copy the data directory of one that is left, start it "
        "once with --force-new-cluster, and remove that flag again; or restore a snapshot"
    )
    silent = filter(None, (etcd_view.machine_of(facts, member) for member in missing))
    if running := [machine.name for machine in silent if not machine.is_down("etcd")]:
        remedy = f"etcd runs on {', '.join(running)}, so look in its log there for why it does not respond"
    effects = tuple(match for machine in facts.control_planes for match in etcd_view.effects_on_api(machine))
    return Seen("etcd", what, why, remedy, effects=effects, names_cause=not running)


@rule("etcd-data-dir-wrong", ERROR, "etcd's data directory is missing or empty, or has the wrong owner", POWERED)
def data_dir(_: Facts, machine: Machine) -> Iterator[Seen]:
    path = _host_path(machine) or ""
    # Any other directory that the facts lack may be on a disk that the host does not see.
    if path not in machine.folders and not re.fullmatch(r"/(var/lib|opt)/etcd[^/]*", path):
        return
    folder = machine.folders.get(path)
    user = get_in(machine.units, "etcd", "User") or "root"
    answered = machine.etcd is not None and not machine.etcd.error
    if folder is None and answered:
        what = f"--data-dir {path}: no such directory, but etcd still responds"
        remedy = "put the directory back before etcd restarts"
        yield Seen(machine.name, what, "the directory was moved or removed", remedy, is_note=True)
    elif folder is None or (not answered and {"member", UNLISTED}.isdisjoint(folder.text.split())):
        what = f"--data-dir {path}: {'no such directory' if folder is None else 'it is empty'}"
        remedy = "point --data-dir (or the hostPath) to the directory with the data: ls -d /var/lib/etcd*/member"
        yield Seen(machine.name, what, "etcd does not respond, and its directory has no data", remedy)
    elif not answered and folder.owner == 0 and user not in ("root", "0") and not machine.manifest("etcd"):
        why = f"the unit runs as {user}, but {path} belongs to root"
        yield Seen(machine.name, "etcd does not respond", why, remedies.give_data_to_etcd(machine, user, path))


@rule("etcd-data-dir-not-mounted", ERROR, "no volume gives etcd's pod its data directory", POWERED)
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
        yield Seen(machine.name, what, why, remedy)
    elif is_unused and inside != _DEFAULT_DATA_DIR:  # After a correct restore, the old data stays in the default.
        what = f"etcd does not use the data in {inside}, because its volume's hostPath leads to {on_machine}"
        yield Seen(machine.name, what, "a restore into that directory has no effect", remedy, is_note=True)


@rule("etcd-emptied", ERROR, "etcd has lost the cluster's data", etcd_view.answers)
def emptied(facts: Facts, machine: Machine, etcd: Etcd) -> Iterator[Seen]:
    if not etcd.lacks or not facts.is_emptied:
        return
    why = "etcd works, but has neither this key from the cluster's setup nor any workload"
    remedy = "restore a snapshot into a new directory, and let etcd use that directory"
    used = _host_path(machine)
    if others := [path for path in _with_data(machine) if path != used]:
        choice = f"etcd uses the machine's {used}, but there is other data of etcd in {' and '.join(others)}"
        remedy = f"{choice}; point the volume's hostPath or --data-dir to the right one. Without such data: {remedy}"
    causes = (link("etcd-data-dir-not-mounted", at=(machine.name,)),)
    yield Seen(machine.name, f"etcdctl get {etcd.lacks}: no such key", why, remedy, causes=causes)


def _are_peers(one: Etcd, other: Etcd) -> bool:
    # A restore without --initial-cluster gives every machine the same IDs, so equal cluster IDs prove nothing.
    if one.cluster_id != other.cluster_id or one.member_id == other.member_id:
        return False
    # A founding member that starts empty gets its old IDs again, so the others still list it.
    if any(len(each.members) == 1 and not each.read_error for each in (one, other)):
        return False
    is_listed = any(member["ID"] == other.member_id for member in one.members)
    return is_listed or any(member["ID"] == one.member_id for member in other.members)


@rule("etcd-split", ERROR, "etcd's members belong to different clusters")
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
    seen = []
    for etcd, names in clusters:
        members = ", ".join(map(etcd_view.name_of, etcd.members))
        seen.append(f"{', '.join(names)}: cluster {etcd.cluster_id:x}, whose member list is {members}")
    why = f"these are {len(clusters)} separate clusters, so their data drift apart"
    remedy = (
        "save a snapshot of the member with the right data, stop all members, and restore it on each with its own "
        "--name and --initial-advertise-peer-urls, and with the same --initial-cluster"
    )
    effects = [link("etcd-member-unreachable")]
    strays = [machine for machine, etcd in etcd_view.answers(facts) if etcd.is_local and len(etcd.members) == 1]
    if len(strays) == 1 and any(len(names) > 1 and not etcd.read_error for etcd, names in clusters):
        rejoining = etcd_members.rejoining(facts, strays[0])
        remedy = f"if you do not need the data of {strays[0].name}, {rejoining}. Otherwise {remedy}"
        effects += (link("etcd-emptied"), etcd_view.FORBIDDEN, *etcd_view.effects_on_api(strays[0]))
    yield Seen("etcd", "; ".join(seen), why, remedy, effects=tuple(effects))


@rule("etcd-permission-denied", ERROR, "etcd's authentication locks the API server out")
def _api_server_denied(facts: Facts) -> Iterator[Seen]:
    for machine in facts.control_planes:
        error = evidence.failure(facts, machine, Failure.DENIED_BY_ETCD.value)
        if error is None or facts.works(Need.LIST):
            continue
        path = machine.flags("kube-apiserver").get("etcd-certfile", "its client certificate")
        why = f"etcd's own authentication is on, and refuses the user that the common name of {path} stands for"
        remedy = "as etcd's user root, give a user of that name the role root, or turn authentication off again"
        of_requests = (link(about=Failure.DENIED_BY_ETCD), link("list-failed", "apiserver-unreachable"))
        effects = (*of_requests, link(*links.EXITS, about=Failure.LOST_LEASE))
        yield Seen("etcd", error, why, remedy, effects=effects)
        return


@rule("etcd-alarm", ERROR, "etcd has raised an alarm (NOSPACE, CORRUPT)")
def alarm(facts: Facts) -> Iterator[Seen]:
    alarms = (etcd_view.best(facts) or Etcd()).alarms
    for kind in ("NOSPACE", "CORRUPT"):
        line = ", ".join(each.strip() for each in alarms if kind in each)
        if "NOSPACE" in line:
            why = "etcd has run out of space, and refuses writes until the alarm is disarmed"
            revisions = [get_in(status, "header", "revision") or 0 for status in _statuses(facts).values()]
            remedy = remedies.free_etcd_space(facts, max(revisions, default=0))
            yield Seen("etcd", line, why, remedy or f"{_MAKE_ROOM}; then disarm the alarm")
        elif "CORRUPT" in line:
            advice = "find the member that differs, and replace it: etcdctl endpoint hashkv --cluster"
            yield Seen("etcd", line, "etcd has found that a member's data is corrupt", advice)


@rule("etcd-member-unreachable", ERROR, "a member of etcd does not respond")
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
        about: tuple[Topic, ...] = (classify(error), Address(etcd_view.host(url)))
        if member["ID"] in statuses:
            what = "etcdserver: no leader; this member runs, but does not follow the others' leader"
            about = ()
        if left < quorum:
            # The read has worked, so more members are there than have responded to the doctor.
            what = f"etcd has a quorum, and the doctor could not tell whether this member is part of it: {what}"
            yield Seen(name, what, is_note=True, about=about)
            continue
        why = f"{left} of {len(voters)} voting members respond, and the quorum is {quorum}"
        why += f", so {left - quorum or 'no'} more may be lost"
        machine = etcd_view.machine_of(facts, member)
        remedy = f"if it is gone for good, take the member {member['ID']:x} out of etcd"
        if machine and machine.state == "running":
            remedy = f"on {machine.name}: {commands.look_at(facts, 'etcd')}"
        yield Seen(name, what, why, remedy, effects=etcd_view.effects_on_api(machine) if machine else (), about=about)


@rule("etcd-member-unstarted", ERROR, "a member was added and never started")
def unstarted(facts: Facts) -> Iterator[Seen]:
    for member in (etcd_view.with_quorum(facts) or Etcd()).members:  # Without a quorum, no member can be removed.
        if not member.get("name"):
            peers = member.get("peerURLs") or ()
            why = f"a member was added for {', '.join(peers)} and has not started"
            if member.get("isLearner"):
                why += "; it is a learner, and by default etcd refuses a second one, which a control plane's join needs"
            remedy = f"start it with --initial-cluster-state=existing, or take the member {member['ID']:x} out again"
            yield Seen("etcd", f"{member['ID']:x}, unstarted", why, remedy, about=tuple(map(Address, peers)))


@rule("etcd-learner-not-promoted", WARNING, "a learner waits to be promoted")
def learner(facts: Facts) -> Iterator[Seen]:
    for member in (etcd_view.best(facts) or Etcd()).members:
        if member.get("isLearner") and member.get("name"):
            remedy = "promote it when its RAFT INDEX is the leader's: etcdctl endpoint status --cluster"
            yield Seen(member["name"], f"{member['ID']:x}: learner, not promoted", "a learner has no vote", remedy)


@rule("etcd-members-even", WARNING, "an even number of members")
def even(facts: Facts) -> Iterator[Seen]:
    count = len(_voters((etcd_view.with_quorum(facts) or Etcd()).members))
    if count and count % 2 == 0:
        why = f"they tolerate the loss of {count // 2 - 1}, and so would {count - 1} members"
        yield Seen("etcd", f"{count} voting members", why, "add one more control plane, or remove one member")


@rule("etcd-too-old", WARNING, "etcd is too old for upstream's API server")
def _too_old(facts: Facts) -> Iterator[Seen]:
    if not facts.checks_etcd_version:
        return
    versions = {status.get("version", "") for status in _statuses(facts).values()}
    for version in sorted(filter(etcd_support.is_too_old, versions)):
        remedy = "swap in a newer etcd, and restart the cluster; see kubette swap --help"
        yield Seen("etcd", f"etcd {version} is too old", etcd_support.CONSEQUENCE, remedy)


@rule("etcd-near-quota", WARNING, "etcd's database is nearly full")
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


@rule("etcd-data-dir-open", WARNING, "others can read etcd's data directory", POWERED)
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
