"""Pure: builds the scripts that save, verify and restore an etcd snapshot, and interprets their output.

A restore is a series of steps, each on all its machines at once, and every script can be repeated. No member may start
with the new data while one still runs with the old, so all are stopped before the directories are changed. The API
servers are stopped all that time, because they cache what they have seen.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubette.cluster.errors import CommandError
from kubette.machines import spec
from kubette.tools.doctor.facts import MANIFESTS
from kubette.tools.snapshots.lines import Beside, Call, Line, Until
from kubette.tools.snapshots.member import ANSWERS, ETCD, ETCDUTL, Member

BUMP_REVISION = 1_000_000_000  # what etcd's documentation proposes: more than was ever written between two snapshots
ASIDE = spec.MANIFESTS_ASIDE
LOG_BYTES = 64 << 20  # A member reserves this much for its log at once.
SCRATCH_CLIENT = 23790
SCRATCH_PEER = 23800
STATUS = "status.json"
LIVE = "live.json"
SCRATCH = "scratch.json"
NOW = "now.json"
THEN = "then.json"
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
    member: Member, work: str, revision: int, keys_into: str = "", values_of: Sequence[str] = ()
) -> list[Line]:
    """Return a script that restores the snapshot into a scratch member outside any cluster, and queries it.

    With `keys_into`, its keys are listed in that file. The keys in `values_of` are read as `value_calls` reads them.
    """
    client = f"{member.client_url.partition('://')[0]}://127.0.0.1:{SCRATCH_CLIENT}"
    peer = f"http://127.0.0.1:{SCRATCH_PEER}"
    whose = [
        *("--name=scratch", f"--data-dir={scratch_folder(work)}", f"--initial-cluster=scratch={peer}"),
        *(f"--initial-advertise-peer-urls={peer}", "--initial-cluster-token=scratch"),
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


def difference(status: Status, live: Sum, scratch: Sum) -> str:
    """Return how a snapshot differs from its member's data, or an empty string."""
    if scratch.revision != status.revision:
        return f"restored it is at revision {scratch.revision}, and the file says {status.revision}"
    if scratch.keys != live.keys:
        return f"restored it has {scratch.keys} keys at revision {status.revision}, and etcd has {live.keys}"
    if live.compacted != scratch.compacted:
        return f"etcd was compacted to revision {live.compacted} during the check; try again"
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
    return ""


def restore(members: Sequence[Member], servers: Sequence[str], are_units: bool, identity: str, keys: int) -> list[Step]:
    """Plan a restore. `servers` run API servers, as units or static pods. `keys` is the snapshot's number of keys."""
    work = folder(identity)
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    return [
        Step(
            "restore",
            "Restoring the snapshot into new data directories",
            {m.machine: _restore_script(m, initial, identity, work) for m in members},
        ),
        Step(
            "stop-apiserver", "Stopping the API servers", {name: _stop("kube-apiserver", are_units) for name in servers}
        ),
        Step("stop-etcd", "Stopping etcd", {m.machine: _stop("etcd", m.is_unit) for m in members}),
        Step(
            "switch",
            "Replacing the old data directories with the new ones",
            {m.machine: _switch_script(m, identity) for m in members},
        ),
        Step(
            "start-etcd",
            "Starting etcd",
            {m.machine: [*release_script("etcd", m.is_unit), Until(m.etcdctl(*ANSWERS))] for m in members},
        ),
        Step("check", "Comparing with the snapshot", {m.machine: _check_script(m, keys, work) for m in members}),
        Step(
            "start-apiserver",
            "Starting the API servers",
            {name: release_script("kube-apiserver", are_units) for name in servers},
        ),
    ]


def until_ready(port: int) -> str:
    """Return a command that waits for the machine's own API server. Refusing anonymous clients counts as ready."""
    ask = f"curl -sk -m 5 -o /dev/null -w '%{{http_code}}' https://127.0.0.1:{port}/readyz"
    return f"until {ask} | grep -qE '^(200|401|403)'; do sleep 0.3; done"


def _new(member: Member, identity: str) -> str:
    return f"{member.data_dir}-new-{identity}"


def old(member: Member, identity: str) -> str:
    """Return where the data from before a restore stay."""
    return f"{member.data_dir}-before-{identity}"


def _restore_script(member: Member, initial: str, identity: str, work: str) -> list[Line]:
    """Restore with a new token, which gives the members new ids, so that no member of the old cluster can join."""
    new = _new(member, identity)
    data = member.data_dir
    whose = [
        f"--name={member.name}",
        f"--initial-cluster={initial}",
        f"--initial-advertise-peer-urls={member.peer_url}",
    ]
    how = [f"--initial-cluster-token=restored-{identity}", f"--bump-revision={BUMP_REVISION}", "--mark-compacted"]
    return [
        *discard_script(member, identity),
        Call([ETCDUTL, "snapshot", "restore", f"{work}/snapshot.db", f"--data-dir={new}.part", *whose, *how]),
        f"[ ! -e {data} ] || chown -R --reference={data} {new}.part; mv {new}.part {new}",
    ]


def _switch_script(member: Member, identity: str) -> list[Line]:
    new = _new(member, identity)
    before = old(member, identity)
    return [
        f"""[ -d {new} ] || exit 0
[ -e {before} ] || {{ mkdir -p {member.data_dir} && mv {member.data_dir} {before}; }}
{_set_aside(member, identity)}
mv {new} {member.data_dir}
sync"""
    ]


def is_switched_script(member: Member, identity: str) -> list[Line]:
    return [f"[ -e {old(member, identity)} ] && [ ! -e {_new(member, identity)} ]"]


def switch_back_script(member: Member, identity: str) -> list[Line]:
    before = old(member, identity)
    return [f"[ -e {before} ] || exit 0\n{_set_aside(member, identity)}\nmv {before} {member.data_dir}\nsync"]


def _set_aside(member: Member, identity: str) -> str:
    """Return a command that moves the data directory aside. A directory that etcd may have written to is never deleted,
    and a reboot can even create one between two moves.
    """
    data = member.data_dir
    return f'[ ! -e {data} ] || mv {data} "$(mktemp -u {data}-abandoned-{identity}.XXXXXX)"'


def discard_script(member: Member, identity: str) -> list[Line]:
    """Delete the restored data that has never been used."""
    new = _new(member, identity)
    return [f"rm -rf {new} {new}.part"]


def release_script(component: str, is_unit: bool) -> list[Line]:
    """Let a component start again, without waiting for it. It may have been broken before the restore."""
    if is_unit:
        return [f"systemctl start --no-block {component}"]
    # A manifest that the user has written since an interruption stays.
    manifest = f"{component}.yaml"
    # The move aside has been synced, so a power cut would otherwise leave the machine without the manifest.
    return [
        f"[ ! -e {ASIDE}/{manifest} ] || [ -e {MANIFESTS}/{manifest} ] || mv {ASIDE}/{manifest} {MANIFESTS}/",
        f"[ ! -e {ASIDE} ] || sync {MANIFESTS} {ASIDE}",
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


def _stop(component: str, is_unit: bool) -> list[Line]:
    """Return a script that stops a component, and kills it after half a second.

    It would wait for its requests, but the restore discards whatever they write.
    """
    if is_unit:
        return [
            f"""(sleep 0.5; exec systemctl kill --signal=KILL {component}) >/dev/null 2>&1 &
trap 'kill $! 2>/dev/null || true; wait' EXIT
systemctl stop {component}"""
        ]
    containers = f"crictl ps -q --namespace '^kube-system$' --name '^{component}$'"
    pods = f"crictl pods -q --state ready --namespace '^kube-system$' --label component={component}"
    # Only a kubelet can start the component again. Until it has stopped the pod, it may restart a killed container.
    return [
        f"""mkdir -p {ASIDE}
[ ! -e {MANIFESTS}/{component}.yaml ] || mv {MANIFESTS}/{component}.yaml {ASIDE}/
for pause in 0.2 0.3; do
    sleep $pause
    running=$({containers}) || true
    [ -n "$running" ] || exit 0
done
! systemctl is-active --quiet kubelet || crictl stop $running || true
until [ -z "$({pods}; {containers})" ]; do sleep 0.2; done"""
    ]


def chosen(members: Sequence[Member], healthy: Mapping[str, bool]) -> Member:
    """Return the first member that responds, to take the snapshot from. Raises CommandError."""
    for member in members:
        if healthy.get(member.machine):
            return member
    names = ", ".join(member.machine for member in members)
    raise CommandError(f"cannot take a snapshot, because no member of etcd responds (on {names})")
