"""Pure: etcd as its members and its files tell it."""

import re
from collections.abc import Iterator

from kubette.stdx.mappings import get_in
from kubette.tools.doctor.facts import Etcd, Facts, Machine
from kubette.tools.doctor.finding import ERROR, WARNING, Condition, Seen

QUOTA_BYTES = 2 << 30  # etcd's own default
NEAR_QUOTA = 0.8


def _answers(facts: Facts) -> list[tuple[Machine, Etcd]]:
    return [(machine, machine.etcd) for machine in facts.powered if machine.etcd is not None]


def _told(facts: Facts) -> Etcd | None:
    """Return the most complete of the machines' reports on etcd."""
    answered = [etcd for _, etcd in _answers(facts) if not etcd.error]
    return max(answered, key=lambda etcd: len(etcd.statuses), default=None)


def _voters(etcd: Etcd) -> list[dict[str, object]]:
    return [m for m in etcd.members if not m.get("isLearner")]


def down(facts: Facts) -> Iterator[Seen]:
    """Report that no etcd member responds, because none is running or the quorum is lost."""
    answers = _answers(facts)
    if not answers or _told(facts) is not None:
        return
    members = max(len(re.findall(r"=https?://", m.flags("etcd").get("initial-cluster", ""))) for m, _ in answers)
    size = max(members, len([m for m in facts.control_planes if m.flags("etcd")]))
    running = [
        m
        for m in facts.powered
        if ((c := m.container("etcd")) and c.state == "CONTAINER_RUNNING")
        or get_in(m.units, "etcd", "ActiveState") == "active"
    ]
    if running and len(running) <= size // 2:
        why = (
            f"{len(running)} of {size} members run, and the quorum is {size // 2 + 1}; without it, etcd "
            "cannot elect a leader or accept a write"
        )
        remedy = (
            "start the other members; if their machines are lost for good, restore a snapshot: etcdctl snapshot restore"
        )
        yield Seen("etcd", f"etcdserver: no leader ({answers[0][1].error})", why, remedy)
        return
    for machine, etcd in answers:
        if machine.flags("etcd"):
            why = "etcd does not respond on this machine"
            is_pod = facts.style == "kubeadm"
            remedy = "crictl ps -a --name etcd; crictl logs ID" if is_pod else "journalctl -u etcd -n 20"
        else:
            why = f"the external etcd does not respond at {machine.flags('kube-apiserver').get('etcd-servers')}"
            remedy = "on the machine of etcd: systemctl status etcd; journalctl -u etcd -n 20"
        yield Seen(machine.name, etcd.error, f"{why}, so kube-apiserver cannot read or write", remedy)


def emptied(facts: Facts) -> Iterator[Seen]:
    """Find an etcd that works, but has none of this cluster's data."""
    for machine, etcd in _answers(facts):
        if etcd.lacks and facts.is_emptied:
            why = (
                "etcd started with an empty data directory, so all objects are gone; that includes the RBAC "
                "rules, so the administrator gets Forbidden"
            )
            new = "/var/lib/etcd-from-backup"
            remedy = (
                f"kubette restore SNAPSHOT, or: etcdctl snapshot restore SNAPSHOT --data-dir {new}, and "
                f"let etcd use {new}"
            )
            yield Seen(machine.name, f"etcdctl get {etcd.lacks}: no such key", why, remedy)


def split(facts: Facts) -> Iterator[Seen]:
    """Report members that respond but belong to different clusters, because one was restored alone or began anew."""
    clusters: dict[str, list[str]] = {}
    for machine, etcd in _answers(facts):
        if machine.flags("etcd") and etcd.statuses:
            header = etcd.statuses[0].get("Status", {}).get("header", {})
            clusters.setdefault(f"{int(header.get('cluster_id') or 0):x}", []).append(machine.name)
    if len(clusters) > 1:
        seen = "; ".join(f"{', '.join(names)}: cluster {identity}" for identity, names in clusters.items())
        why = (
            "a member that was restored alone forms its own cluster; each API server reads its own etcd, so "
            "their data drift apart"
        )
        others = (
            "choose the member with the right data; for each other member, stop etcd, move its data "
            "directory away, run etcdctl member add, and start it with --initial-cluster-state=existing"
        )
        yield Seen("etcd", seen, why, f"kubette restore restores all members from one snapshot. By hand: {others}")


def member_unreachable(facts: Facts) -> Iterator[Seen]:
    etcd = _told(facts)
    if etcd is None:
        return
    alive = {status.get("Status", {}).get("header", {}).get("member_id") for status in etcd.statuses}
    for member in etcd.members:
        if member.get("ID") not in alive and member.get("name"):
            voters = len(_voters(etcd))
            left = sum(1 for m in _voters(etcd) if m.get("ID") in alive)
            why = (
                f"{left} of {voters} voting members respond, and the quorum is {voters // 2 + 1}, so "
                f"{left - voters // 2 - 1} more may be lost"
            )
            yield Seen(
                str(member.get("name")),
                f"failed to get the status of endpoint {_url(member)} (context deadline exceeded)",
                why,
                _restart(facts, str(member.get("name"))),
            )


def unstarted(facts: Facts) -> Iterator[Seen]:
    etcd = _told(facts)
    for member in etcd.members if etcd else ():
        if not member.get("name"):
            peers = ", ".join(str(u) for u in member.get("peerURLs") or [])
            why = f"a member was added for {peers} and never started; it counts for the quorum already"
            yield Seen(
                "etcd",
                f"{_id(member)}, unstarted",
                why,
                f"start it with --initial-cluster-state=existing, or: etcdctl member remove {_id(member)}",
            )


def learner(facts: Facts) -> Iterator[Seen]:
    etcd = _told(facts)
    for member in etcd.members if etcd else ():
        if member.get("isLearner"):
            why = "a learner receives the log, but has no vote and serves no reads; promote it when it has caught up"
            yield Seen(
                str(member.get("name") or "etcd"),
                f"{_id(member)}: learner, not promoted",
                why,
                f"etcdctl member promote {_id(member)}",
            )


def alarm(facts: Facts) -> Iterator[Seen]:
    etcd = _told(facts)
    for line in etcd.alarms if etcd else ():
        if "NOSPACE" in line:
            why = (
                "the database has reached --quota-backend-bytes: reads go on, writes are refused with mvcc: "
                "database space exceeded"
            )
            remedy = "etcdctl compact REVISION; etcdctl defrag --cluster; etcdctl alarm disarm"
            yield Seen("etcd", line, why, remedy)
        elif "CORRUPT" in line:
            why = "members disagree about the data of one revision"
            yield Seen(
                "etcd",
                line,
                why,
                (
                    "find the member that differs (etcdctl endpoint hashkv --cluster), remove it, and add it anew with "
                    "an empty data directory"
                ),
            )


def near_quota(facts: Facts) -> Iterator[Seen]:
    etcd = _told(facts)
    quotas = [
        int(value)
        for m in facts.control_planes
        if (value := m.flags("etcd").get("quota-backend-bytes", "")).isdigit() and int(value)
    ]
    quota = min(quotas, default=QUOTA_BYTES)
    for status in etcd.statuses if etcd and not etcd.alarms else ():
        size = int(status.get("Status", {}).get("dbSize") or 0)
        if size > NEAR_QUOTA * quota:
            why = f"at {quota} bytes (--quota-backend-bytes) every write will be refused"
            yield Seen(
                "etcd",
                f"{status.get('Endpoint')}: DB SIZE {size} bytes",
                why,
                "etcdctl compact REVISION; etcdctl defrag",
            )


def even(facts: Facts) -> Iterator[Seen]:
    etcd = _told(facts)
    count = len(_voters(etcd)) if etcd else 0
    if count and count % 2 == 0:
        why = (
            f"{count} members need {count // 2 + 1} and survive the loss of {count // 2 - 1}, no more than "
            f"{count - 1} members do"
        )
        yield Seen("etcd", f"{count} voting members", why, "add one more control plane, or remove one member")


def data_dir(facts: Facts) -> Iterator[Seen]:
    """Report an etcd data directory that is missing or empty on its machine, or has the wrong owner."""
    for machine in facts.powered:
        flags = machine.flags("etcd")
        path = _host_path(machine, flags.get("data-dir", ""))
        if not re.fullmatch(r"/(var/lib|opt)/etcd[^/]*", path):  # The facts have no other directories.
            continue
        folder = machine.folders.get(path)
        answered = machine.etcd is not None and not machine.etcd.error
        if folder is None and answered:
            what = f"--data-dir {path}: no such directory, but etcd still responds"
            remedy = "put the directory back before etcd restarts"
            yield Seen(machine.name, what, "the directory was moved or removed", remedy, is_note=True)
        elif folder is None or (not answered and "member" not in folder.text.split()):
            snapshot = f"etcdctl snapshot restore FILE --data-dir {path}"
            why = (
                "etcd is configured with this directory; if it is empty, etcd starts a new, empty cluster "
                "and ignores what was restored elsewhere"
            )
            yield Seen(
                machine.name,
                f"--data-dir {path}: {'no such directory' if folder is None else 'it is empty'}",
                why,
                f"point --data-dir (or the hostPath) to the right directory, or: {snapshot}",
            )
        elif (user := get_in(machine.units, "etcd", "User")) and user != "root" and folder.owner == 0:
            what = f"cannot access data directory: open {path}: permission denied"
            yield Seen(
                machine.name,
                what,
                f"the unit runs as {user}, but the directory belongs to root",
                f"chown -R {user}:{user} {path} && systemctl restart etcd",
            )


def data_dir_open(facts: Facts) -> Iterator[Seen]:
    for machine in facts.powered:
        path = _host_path(machine, machine.flags("etcd").get("data-dir", ""))
        folder = machine.folders.get(path)
        if folder is not None and folder.mode & 0o077:
            why = "whoever can read it has every Secret of the cluster"
            yield Seen(
                machine.name,
                f'directory "{path}" exist without desired file permission. Mode is 0{folder.mode:o}',
                why,
                f"chmod 700 {path}",
            )


def _host_path(machine: Machine, inside: str) -> str:
    """Return where the machine keeps what the container calls `inside`."""
    manifest = machine.manifest("etcd")
    if manifest is None or not manifest.document:
        return inside
    name = next(
        (
            m.get("name")
            for m in manifest.container.get("volumeMounts") or []
            if m.get("mountPath", "").rstrip("/") == inside.rstrip("/")
        ),
        None,
    )
    volumes = get_in(manifest.document, "spec", "volumes") or []
    return next(
        (str(get_in(v, "hostPath", "path", default="")).rstrip("/") for v in volumes if v.get("name") == name), inside
    )


def _id(member: dict[str, object]) -> str:
    return f"{int(str(member.get('ID') or 0)):x}"


def _url(member: dict[str, object]) -> str:
    urls = member.get("clientURLs")
    return str(urls[0]) if isinstance(urls, list) and urls else "?"


def _restart(facts: Facts, name: str) -> str:
    return (
        f"on {name}: crictl ps -a --name etcd; crictl logs ID"
        if facts.style == "kubeadm"
        else f"on {name}: systemctl status etcd; journalctl -u etcd -n 20"
    )


CONDITIONS = (
    Condition("etcd-unavailable", ERROR, "etcd does not respond, or has no quorum", down),
    Condition(
        "etcd-data-dir-wrong", ERROR, "etcd's data directory is missing or empty, or has the wrong owner", data_dir
    ),
    Condition("etcd-emptied", ERROR, "etcd has lost the cluster's data", emptied),
    Condition("etcd-split", ERROR, "etcd's members belong to different clusters", split),
    Condition("etcd-alarm", ERROR, "etcd has raised an alarm (NOSPACE, CORRUPT)", alarm),
    Condition("etcd-member-unreachable", ERROR, "a member of etcd does not respond", member_unreachable),
    Condition("etcd-member-unstarted", ERROR, "a member was added and never started", unstarted),
    Condition("etcd-learner-not-promoted", WARNING, "a learner waits to be promoted", learner),
    Condition("etcd-members-even", WARNING, "an even number of members", even),
    Condition("etcd-near-quota", WARNING, "etcd's database is nearly full", near_quota),
    Condition("etcd-data-dir-open", WARNING, "etcd's data directory can be read by everybody", data_dir_open),
)
