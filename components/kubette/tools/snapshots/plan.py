"""Pure: builds the scripts that save, verify and restore an etcd snapshot, and interprets their output.

A restore is a series of steps, each on all its machines at once, and every script can be repeated. No member may start
with the new data while one still runs with the old, so all are stopped before the directories are changed. The API
servers are stopped all that time, because they cache what they have seen.
"""

import json
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from shlex import quote

from kubette.cluster.errors import CommandError
from kubette.component_base.installation import programs
from kubette.machines import spec
from kubette.program_options.definitions.static_pods import MANIFESTS
from kubette.tools.snapshots.lines import Beside, Call, Line, Until
from kubette.tools.snapshots.member import ANSWERS, ETCD, ETCDUTL, Directory, Member, Starter

BUMP_REVISION = 1_000_000_000  # what etcd's documentation proposes: more than was ever written between two snapshots
# Each member's machine records the revision at which the last restore began. A dead etcd could not tell the next one.
RESTORED_REVISION = "/var/lib/kubette/restored-revision"
ASIDE = spec.MANIFESTS_ASIDE
LOG_BYTES = 64 << 20  # A member reserves this much for its log at once.
SCRATCH_CLIENT = 23790
SCRATCH_PEER = 23800
STATUS = "status.json"
LIVE = "live.json"
SCRATCH = "scratch.json"
NOW = "now.json"
THEN = "then.json"
_API_CLIENTS = ("kubelet", "kube-controller-manager", "kube-scheduler", "kube-proxy", "coredns")
KEYS = ("get", "", "--prefix", "--keys-only", "-w", "json")


@dataclass(frozen=True, slots=True)
class Step:
    """One step of a plan. `scripts` has the shell lines for each machine."""

    name: str
    title: str
    scripts: Mapping[str, Sequence[Line]]


@dataclass(frozen=True, slots=True)
class Status:
    """Holds the output of `etcdutl snapshot status`."""

    hash: int
    revision: int
    keys: int
    size: int


@dataclass(frozen=True, slots=True)
class Bump:
    """Holds the snapshot's revision, and the highest one that the cluster is known to have had."""

    snapshot: int = 0
    reached: int = 0

    @property
    def target(self) -> int:
        """Return a revision beyond all that clients have seen, even after an earlier restore."""
        return max(self.snapshot, self.reached) + BUMP_REVISION


@dataclass(frozen=True, slots=True)
class Sum:
    """Summarizes a member's data at the snapshot's revision. `revision` is the member's current revision."""

    revision: int
    hash: int
    compacted: int
    keys: int


def folder(identity: str) -> str:
    """Return a machine's working directory for a backup or a restore."""
    return f"/var/lib/kubette-snapshots/{identity}"


def scratch_bytes(snapshot_bytes: int, copies: int) -> int:
    """Return the room for copies of a snapshot and a scratch member. A member that starts writes its database anew."""
    return (copies + 2) * snapshot_bytes + LOG_BYTES


def restore_bytes(snapshot_bytes: int, members: int) -> int:
    """Return the room that a restore takes at its peak. The scratch member is gone by then, and the old data stays."""
    return members * scratch_bytes(snapshot_bytes, copies=1)


def scratch_folder(work: str) -> str:
    return f"{work}/scratch"


def save_script(member: Member, work: str) -> list[Line]:
    return [f"mkdir -p {work}", member.etcdctl("snapshot", "save", f"{work}/snapshot.db"), status_call(work)]


def status_call(work: str) -> Call:
    return Call([ETCDUTL, "snapshot", "status", f"{work}/snapshot.db", "-w", "json"], f"{work}/{STATUS}")


def sum_calls(member: Member, work: str, into: str, revision: int, url: str = "") -> list[Line]:
    """Return the commands that ask a member for its hash and its number of keys at a revision."""
    # A range says how many keys there are, whatever its limit.
    count = ("get", "", "--prefix", "--keys-only", "--limit=1", f"--rev={revision}", "-w", "json")
    return [
        member.etcdctl("endpoint", "hashkv", f"--rev={revision}", "-w", "json", url=url, into=f"{work}/hash-{into}"),
        member.etcdctl(*count, url=url, into=f"{work}/count-{into}"),
    ]


def scratch_script(
    member: Member, work: str, revision: int, keys_into: str = "", values_of: Sequence[str] = (), compact_to: int = 0
) -> list[Line]:
    """Return a script that restores the snapshot into a scratch member outside any cluster, and queries it.

    With `keys_into`, its keys are listed in that file. The keys in `values_of` are read as `value_calls` reads them.
    With `compact_to`, the member is compacted to that revision first.
    """
    client = f"{member.client_url.partition('://')[0]}://127.0.0.1:{SCRATCH_CLIENT}"
    peer = f"http://127.0.0.1:{SCRATCH_PEER}"
    whose = [
        *("--name=scratch", f"--data-dir={scratch_folder(work)}", f"--initial-cluster=scratch={peer}"),
        *(f"--initial-advertise-peer-urls={peer}", programs.SCRATCH_ETCD_FLAG),
    ]
    urls = [f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
    certificates = (
        [
            f"--trusted-ca-file={member.ca_file}",
            "--client-cert-auth",
            f"--cert-file={member.cert_file}",
            f"--key-file={member.key_file}",
        ]
        if member.cert_file
        else []
    )
    return [
        f"rm -rf {scratch_folder(work)}",
        Call([ETCDUTL, "snapshot", "restore", f"{work}/snapshot.db", *whose]),
        Beside([ETCD, *whose, *urls, *certificates], f"{work}/scratch.log"),
        Until(member.etcdctl(*ANSWERS, url=client)),
        *([member.etcdctl("compaction", str(compact_to), url=client)] if compact_to else []),
        *sum_calls(member, work, SCRATCH, revision, client),
        *([member.etcdctl(*KEYS, url=client, into=f"{work}/{keys_into}")] if keys_into else []),
        *value_calls(member, work, THEN, values_of, client),
    ]


def value_calls(member: Member, work: str, of: str, keys: Sequence[str], url: str = "") -> list[Line]:
    """Return the commands that read each key into its `value_file`. `of` is NOW or THEN."""
    return [
        member.etcdctl("get", key, "-w", "json", url=url, into=f"{work}/{value_file(of, index)}")
        for index, key in enumerate(keys)
    ]


def value_file(of: str, index: int) -> str:
    return f"value-{index}-{of}"


def now_script(member: Member, work: str) -> list[Line]:
    """Return the script that lists the current keys."""
    return [f"mkdir -p {work}", member.etcdctl(*KEYS, into=f"{work}/{NOW}")]


def status_of(text: str) -> Status:
    answer = json.loads(text)
    return Status(answer["hash"], answer["revision"], answer["totalKey"], answer["totalSize"])


def sum_of(hash_text: str, count_text: str) -> Sum:
    said = json.loads(hash_text)[0]["HashKV"]
    counted = json.loads(count_text)
    return Sum(counted["header"]["revision"], said["hash"], said.get("compact_revision", 0), counted.get("count", 0))


def difference(status: Status, live: Sum | None, scratch: Sum) -> str:
    """Return how a snapshot differs from its member's data, if that is known, or an empty string."""
    if scratch.revision != status.revision:
        return f"restored it is at revision {scratch.revision}, and the file says {status.revision}"
    if live is None:
        return ""
    if scratch.keys != live.keys:
        return f"restored it has {scratch.keys} keys at revision {status.revision}, and etcd has {live.keys}"
    if scratch.hash != live.hash:
        return (
            f"restored its keys have hash {scratch.hash:x} at revision {status.revision}, and etcd's have {live.hash:x}"
        )
    return ""


def refusal(members: Sequence[Member], states: Mapping[str, str]) -> str:
    """Return why a restore must not begin, or an empty string."""
    away = [member.machine for member in members if states.get(member.machine) != "running"]
    if away:
        return (
            f'machine "{away[0]}" is {states.get(away[0], "off")}: its member of etcd would come back with the old '
            f"data; kubette machine start {away[0]}"
        )
    for member in members:
        if not member.directories:
            return (
                f'cannot replace the data of etcd on machine "{member.machine}": its database and its log each need '
                "a directory of the machine, with an absolute path and, in a static pod, a hostPath volume"
            )
    return ""


def restore(
    members: Sequence[Member], servers: Mapping[str, Starter], identity: str, keys: int, bump: Bump
) -> list[Step]:
    """Plan a restore. `servers` has the API servers by machine. `keys` is the snapshot's number of keys."""
    work = folder(identity)
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    return [
        Step(
            "restore",
            "Restoring the snapshot into new data directories",
            {m.machine: _restore_script(m, initial, identity, work, bump) for m in members},
        ),
        Step("stop-apiserver", "Stopping the API servers", {name: _stop(starter) for name, starter in servers.items()}),
        Step("stop-etcd", "Stopping etcd", {m.machine: _stop(m.starter) for m in members}),
        Step(
            "switch",
            "Replacing the old data directories with the new ones",
            {m.machine: _switch_script(m, identity) for m in members},
        ),
        Step(
            "start-etcd",
            "Starting etcd",
            {m.machine: [*release_script(m.starter), Until(m.etcdctl(*ANSWERS))] for m in members},
        ),
        Step("check", "Comparing with the snapshot", {m.machine: _check_script(m, keys, work) for m in members}),
        Step(
            "start-apiserver",
            "Starting the API servers",
            {name: release_script(starter) for name, starter in servers.items()},
        ),
    ]


def until_ready(port: int) -> str:
    """Return a command that waits for the machine's own API server. Refusing anonymous clients counts as ready."""
    ask = f"curl -sk -m 5 -o /dev/null -w '%{{http_code}}' https://127.0.0.1:{port}/readyz"
    return f"until {ask} | grep -qE '^(200|401|403)'; do sleep 0.1; done"


def old(member: Member, identity: str) -> list[str]:
    """Return where the data from before a restore stay."""
    return [directory.beside(f"before-{identity}") for directory in member.directories]


def _paths(directory: Directory, identity: str) -> tuple[str, str, str]:
    """Return the directory, the place of its restored data and that of its old data, as words of a script."""
    return (
        quote(directory.path),
        quote(directory.beside(f"new-{identity}")),
        quote(directory.beside(f"before-{identity}")),
    )


def _restore_script(member: Member, initial: str, identity: str, work: str, bump: Bump) -> list[Line]:
    """Restore with a new token, which gives the members new ids, so that no member of the old cluster can join."""
    restored = f"{work}/restored"
    whose = [
        f"--name={member.name}",
        f"--initial-cluster={initial}",
        f"--initial-advertise-peer-urls={member.peer_url}",
    ]
    how = [
        f"--initial-cluster-token=restored-{identity}",
        f"--bump-revision={bump.target - bump.snapshot}",
        "--mark-compacted",
    ]
    lines: list[Line] = [
        *discard_script(member, identity),
        f"rm -rf {restored}",
        Call([ETCDUTL, "snapshot", "restore", f"{work}/snapshot.db", f"--data-dir={restored}", *whose, *how]),
    ]
    for directory in member.directories:
        data, new, _ = _paths(directory, identity)
        lines.append(f"""mkdir -p {quote(posixpath.dirname(directory.path))}
mv {restored}{directory.part} {new}.part
[ ! -e {data} ] || chown -R --reference={data} {new}.part
find {new}.part -exec sync {{}} +
mv {new}.part {new}""")
    return [*lines, f"echo {bump.target} >{RESTORED_REVISION}"]


def _switch_script(member: Member, identity: str) -> list[Line]:
    """Take all old data away before any new data arrives, so that a reboot cannot make etcd mix the two."""
    taking = []
    putting = []
    for directory in member.directories:
        _, new, before = _paths(directory, identity)
        taking.append(f"if [ -d {new} ] && [ ! -e {before} ]; then {_take_away(directory, before)}; fi")
        putting.append(f"if [ -d {new} ]; then {_put_in_place(directory, new, identity)}; fi")
    return ["\n".join([*taking, *putting, "sync"])]


def is_switched_script(member: Member, identity: str) -> list[Line]:
    paths = (_paths(directory, identity) for directory in member.directories)
    return [f"[ -e {before} ] && [ ! -e {new} ]" for _, new, before in paths]


def switch_back_script(member: Member, identity: str) -> list[Line]:
    lines = []
    for directory in member.directories:
        _, _, before = _paths(directory, identity)
        lines.append(f"if [ -d {before}.part ]; then {_take_away(directory, before)}; fi")
        lines.append(f"if [ -e {before} ]; then {_put_in_place(directory, before, identity)}; fi")
    return ["\n".join([*lines, "sync"])]


def _take_away(directory: Directory, target: str) -> str:
    """Return a command that moves a directory's data to `target`. A mount point itself cannot be moved."""
    data = quote(directory.path)
    if not directory.is_mount_point:
        return f"mkdir -p {data}; mv {data} {target}"
    entries = f"find {data} -mindepth 1 -maxdepth 1 ! -name '.etcd-*' ! -name lost+found"
    return f"mkdir -p {target}.part; {entries} -exec mv -bt {target}.part {{}} +; mv {target}.part {target}"


def _put_in_place(directory: Directory, source: str, identity: str) -> str:
    """Return a command that gives a directory the data of `source`, which disappears only when that is complete.

    Data that etcd may have written to is never deleted, and a reboot can even create some between two moves.
    """
    data = quote(directory.path)
    name = f"abandoned=$(mktemp -u {quote(directory.beside(f'abandoned-{identity}'))}.XXXXXX)"
    abandon = _take_away(directory, '"$abandoned"')
    if not directory.is_mount_point:
        return f"{name}; if [ -e {data} ]; then {abandon}; fi; mv {source} {data}"
    copy = f"find {source} -mindepth 1 -maxdepth 1 -exec cp -at {data} {{}} +; sync"
    remove = f"mv {source} {source}.used; rm -rf {source}.used"
    return f'{name}; {abandon}; rmdir --ignore-fail-on-non-empty "$abandoned"; {copy}; {remove}'


def discard_script(member: Member, identity: str) -> list[Line]:
    """Delete the restored data that has never been used."""
    paths = (_paths(directory, identity) for directory in member.directories)
    return [f"rm -rf {new} {new}.part" for _, new, _ in paths]


def release_script(starter: Starter) -> list[Line]:
    """Let a component start again, without waiting for it. It may have been broken before the restore."""
    if starter.is_unit:
        return [f"systemctl start --no-block {starter.name}"]
    # A manifest that the user has written since an interruption stays.
    moves = [
        f"[ ! -e {ASIDE}/{name} ] || [ -e {MANIFESTS}/{name} ] || mv {ASIDE}/{name} {MANIFESTS}/"
        for name in map(quote, reversed(starter.manifests))
    ]
    # The move aside has been synced, so a power cut would otherwise leave the machine without the manifest.
    return [*moves, f"[ ! -e {ASIDE} ] || sync {MANIFESTS} {ASIDE}"]


def restart_clients_script() -> list[Line]:
    """Restart those of a machine's components that watch the API, because they have seen a later revision."""
    containers = f"crictl ps -q --namespace '^kube-system$' --name '^({'|'.join(_API_CLIENTS)})$'"
    return [
        f"{containers} 2>/dev/null | xargs -r crictl stop --timeout 5 || true",
        *(f"! systemctl is-active --quiet {name} || systemctl restart --no-block {name}" for name in _API_CLIENTS),
    ]


def _check_script(member: Member, keys: int, work: str) -> list[Line]:
    file = f"{work}/count"
    return [
        member.etcdctl("get", "", "--prefix", "--keys-only", "--limit=1", "-w", "fields", into=file),
        (
            f"""found=$(sed -n 's/^"Count" : //p' {file}); [ "$found" = {keys} ] || {{ echo "etcd has $found keys, """
            f"""and the snapshot {keys}"; exit 1; }}"""
        ),
    ]


def _stop(starter: Starter) -> list[Line]:
    """Return a script that stops a component, and kills it after half a second.

    It would wait for its requests, but the restore discards whatever they write.
    """
    component = starter.name
    if starter.is_unit:
        return [
            f"""(sleep 0.5; exec systemctl kill --signal=KILL {component}) >/dev/null 2>&1 &
trap 'kill $! 2>/dev/null || true; wait' EXIT
systemctl stop {component}"""
        ]
    containers = f"crictl ps -q --namespace '^kube-system$' --name '^{component}$'"
    pods = f"crictl pods -q --state ready --namespace '^kube-system$' --label component={component}"
    moves = "\n".join(
        f"[ ! -e {MANIFESTS}/{name} ] || mv {MANIFESTS}/{name} {ASIDE}/" for name in map(quote, starter.manifests)
    )
    # Only a kubelet can start the component again. Until it has stopped the pod, it may restart a killed container.
    return [
        f"""mkdir -p {ASIDE}
{moves}
for pause in 0.05 0.1 0.15 0.2; do
    sleep $pause
    running=$({containers}) || true
    [ -n "$running" ] || exit 0
done
! systemctl is-active --quiet kubelet || crictl stop $running || true
until [ -z "$({pods}; {containers})" ]; do sleep 0.1; done"""
    ]


def chosen(members: Sequence[Member], healthy: Mapping[str, bool]) -> Member:
    """Return the first member that responds, to take the snapshot from. Raises CommandError."""
    for member in members:
        if healthy.get(member.machine):
            return member
    names = ", ".join(member.machine for member in members)
    raise CommandError(f"cannot take a snapshot, because no member of etcd responds (on {names})")
