"""Generates docs/flags.md from the tables of flags, feature gates and configuration fields.

Run `.venv/bin/python tests/harness/documents/flags_page.py` to rewrite the page.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from kubette.component_base import feature_gates
from kubette.component_base.upstream import known_flags
from kubette.component_base.upstream.support import Support
from kubette.etcd.options import config as etcd
from kubette.kube_scheduler import config_fields as scheduler
from kubette.kubeadm.configuration import feature_gates as kubeadm
from kubette.program_options.kube_proxy import config as proxy
from kubette.program_options.kubelet import config_fields as kubelet

PAGE = Path(__file__).parents[3] / "docs/flags.md"
_SHARED = "Flags of several components"
_PROGRAM_OF = {
    "KubeletConfiguration": "kubelet",
    "KubeProxyConfiguration": "kube-proxy",
    "KubeSchedulerConfiguration": "kube-scheduler",
    "etcd's feature gates": "etcd",
}
_HEAD = """\
# Flags and feature gates

Every component knows all flags and feature gates of its release, and refuses those of
[other releases](#settings-of-other-releases).
A setting that this page does not list is implemented. The feature behind it may still
[differ from upstream](what-works.md), and not every value has been compared with the real program.

- A setting has **no effect** if it tunes something that kubette does not have. The value is checked and logged.
  Hardening guides name some of these, such as `--event-qps` and `--max-connection-bytes-per-sec`. Here they protect
  nothing, so read [the limits of security](../SECURITY.md) too.
- It is **refused** if it asks for a behaviour that kubette lacks. The component stops with
  `valid upstream, but not supported by kubette` and the reason.

A value in brackets below is accepted, because it describes how kubette always behaves. A refused flag may also be
empty. A refused gate may also have the release's default, which is logged if kubette behaves differently.
`AllAlpha` and `AllBeta` switch only the gates that work, and the log names the others. As upstream from 1.35 on, a
component does not start if a feature is on while one that it needs is off.

The gate `CoordinatedLeaderElection` switches its fields of the API on and off, but
[nothing acts on them](../components/kubette/api/FIELDS.md#without-effect). The volumes of
`ClusterTrustBundleProjection` and `PodCertificateRequest` work only from 1.37 on, because beta APIs are not served.

`--runtime-config` switches off any stable API, by `api/all`, `api/ga`, a group-version or a resource. Alpha and beta
APIs are not served. Naming one with `true` is refused, and `api/all=true`, `api/beta=true` and `api/alpha=true` write
a log line.

Names without dashes are feature gates, or fields of a configuration file. This page is generated.

## Settings of other releases
A flag that the component's release has removed, or does not have yet, stops the component with upstream's error. So an
upgrade fails here where it fails on real servers. `kubette config check` names all such settings at once.

| release | what it has removed |
|---|---|
| etcd 3.6, from 1.34 | `--enable-v2` with the v2 API, the v2 proxy, and `--v2-deprecation=not-yet`. |
| etcd 3.7, from 1.37 | Every `--experimental-` flag, and `--discovery`. |
| Kubernetes 1.31 | The kubelet's `--keep-terminated-pod-volumes`, and a few flags that had no effect. |
| Kubernetes 1.33 | The API server's `--cloud-provider` and `--cloud-config`. |
| Kubernetes 1.34 | The kubelet's `--cloud-config` and `--register-schedulable`. |
| Kubernetes 1.35 | The kubelet's `--pod-infra-container-image`. |
| Kubernetes 1.37 | The flags for cAdvisor, and the controller manager's `--concurrent-service-syncs`. |
| Kubernetes 1.38 | Only gates, such as `DynamicResourceAllocation` and `NodeSwap`. It locks `WatchList`. |

As upstream, etcd ignores such a setting in an `ETCD_` variable or in its configuration file. The log names it.
A member of 3.5 that has v2 keys does not start as 3.6.

There are four exceptions. The log then says that the real program would stop:

- A cluster from an earlier kubette keeps starting with the settings that it has, with the caveat
  [`RemovedSettingAccepted`](production.md). That ends when the component gets another release, even a patch release.
- A unit that you write may have the flags that [courses still show](../systemd/README.md).
- An `etcd` that you start yourself has no release, so it takes the flags of all. It reports 3.6.5.
- etcd 3.6 and 3.7 serve the v2 API for as long as they have v2 keys or users.

etcd takes its release from its image's tag. A unit takes it from `KUBETTE_ETCD_VERSION`, or else from the file
`/var/lib/kubette/releases/etcd`, which kubette writes together with its own units. To upgrade that etcd, change the
file and restart the unit.

## Defaults that differ
A test compares the default of each flag and each field with that of upstream's programs of 1.34, and finds these
differences. The defaults of the settings that have no effect are not compared.
etcd's flags are compared with 3.4, except for five that etcd has changed or reworded since.

| program | setting | upstream | kubette | reason |
|---|---|---|---|---|"""


@dataclass(frozen=True)
class OtherDefault:
    programs: tuple[str, ...]
    names: tuple[str, ...]  # flags, or fields of the configuration file
    upstream: str
    ours: str
    reason: str

    def row(self) -> str:
        names = ", ".join(f"`{name}`" for name in self.names)
        return f"| {', '.join(self.programs)} | {names} | {self.upstream} | {self.ours} | {self.reason} |"


OTHER_DEFAULTS = (
    OtherDefault(
        ("etcd",),
        ("--enable-v2",),
        "false, and 3.6 has no v2 API",
        "true, if no release was chosen",
        "Courses still show `ETCDCTL_API=2`. The users and roles of the v3 API do not protect the v2 API.",
    ),
    OtherDefault(
        ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
        ("--profiling",),
        "true",
        "false",
        "There is no Go runtime to profile.",
    ),
    OtherDefault(
        ("kube-apiserver",),
        ("--kubelet-timeout",),
        "5s",
        "30s",
        "Upstream ignores this flag, and always tries to connect for 30 seconds. Here another value takes effect.",
    ),
    OtherDefault(
        ("kube-controller-manager",),
        ("--authentication-tolerate-lookup-failure",),
        "false",
        "true",
        "It looks up the client CAs in the background, and so it starts while the API server is still down.",
    ),
    OtherDefault(
        ("kube-proxy",),
        ("--iptables-min-sync-period", "iptables.minSyncPeriod", "nftables.minSyncPeriod"),
        "1s",
        "grows with the cost of a sync, up to 1s",
        "Pods start in less than a second, so a new client would meet the rules from before a rollout.",
    ),
    OtherDefault(
        ("kube-scheduler",),
        ("--kube-api-qps", "clientConnection.qps"),
        "50",
        "no limit",
        "No other component limits its client, and a large cluster would wait for its bindings.",
    ),
    OtherDefault(
        ("kube-scheduler",),
        ("percentageOfNodesToScore",),
        "a share that shrinks as the cluster grows",
        "100",
        "All nodes are filtered at once. Upstream also scores all nodes of a cluster of up to 100.",
    ),
    OtherDefault(
        ("kubeadm",),
        ("cgroupDriver",),
        "systemd",
        "cgroupfs",
        "That is our runtime's default, and the kubelet takes the driver from the runtime.",
    ),
)


def other_defaults(program: str) -> set[str]:
    """Return the settings of a program whose defaults are known to differ from upstream's."""
    return {name for entry in OTHER_DEFAULTS if program in entry.programs for name in entry.names}


@dataclass(frozen=True)
class Entry:
    place: str  # a program or a kind of file
    name: str
    support: Support
    reason: str
    accepted: str = ""


def entries() -> list[Entry]:
    """Return every setting that has no effect or is refused."""
    return [*_flags(), *_gates(), *_kubelet_fields(kubelet.FIELDS, ""), *_other_fields()]


def _flags() -> Iterator[Entry]:
    fields = {field.flag: field for _, field in kubelet.flags_of(99)}
    for row in known_flags.rows():
        for program in row.programs:
            if row.section == "field":
                yield Entry(program, f"--{row.name}", Support.IDLE, fields[row.name].idle)
            elif row.section != "works":
                yield Entry(program, f"--{row.name}", Support(row.section), row.reason, ", ".join(row.accepted))


def _gates() -> Iterator[Entry]:
    for gate in feature_gates.table().values():
        if gate.support is not Support.WORKS:
            accepted = {"always": "true", "never": "false"}.get(gate.section, "")
            yield Entry("Feature gates", gate.name, gate.support, gate.reason, accepted)
    for name, reason in etcd.IDLE_GATES.items():
        yield Entry("etcd's feature gates", name, Support.IDLE, reason)
    for name, reason in etcd.REFUSED_GATES.items():
        yield Entry("etcd's feature gates", name, Support.REFUSED, reason, "false")
    for name in kubeadm.fixed():
        yield Entry("kubeadm's feature gates", name, Support.REFUSED, kubeadm.REFUSAL)


def _kubelet_fields(fields: Mapping[str, kubelet.Field], prefix: str) -> Iterator[Entry]:
    for name, field in fields.items():
        if isinstance(field.kind, dict):
            yield from _kubelet_fields(field.kind, f"{prefix}{name}.")
        elif field.idle:
            yield Entry("KubeletConfiguration", prefix + name, Support.IDLE, field.idle)
        elif field.refused:
            values = [value for value in (field.default, *field.accepted) if value is not None]
            accepted = "true, which is the default, or false" if field.default is True else ", ".join(map(str, values))
            yield Entry("KubeletConfiguration", prefix + name, Support.REFUSED, field.refused, accepted)


def _other_fields() -> Iterator[Entry]:
    for path in proxy.idle_fields():
        yield Entry("KubeProxyConfiguration", path, Support.IDLE, "see the matching flags")
    for name, reason in scheduler.WITHOUT_EFFECT.items():
        yield Entry("KubeSchedulerConfiguration", name, Support.IDLE, reason)


def _items(listed: Iterable[Entry]) -> Iterator[str]:
    """Yield one item for each reason, with all the settings that it explains."""
    groups: dict[str, list[Entry]] = {}
    for entry in sorted(listed, key=lambda entry: (entry.name, entry.reason)):
        groups.setdefault(entry.reason, []).append(entry)
    for reason, group in groups.items():
        yield f"- {_names(group)}: {reason}."


def _names(group: list[Entry]) -> str:
    """Return the settings with their accepted values. A value that all of them share is given once."""
    values = {entry.accepted for entry in group}
    if len(group) > 1 and len(values) == 1 and group[0].accepted:
        return ", ".join(f"`{entry.name}`" for entry in group) + f" (each {group[0].accepted})"
    return ", ".join(f"`{entry.name}`" + (f" ({entry.accepted})" if entry.accepted else "") for entry in group)


def _sections() -> dict[str, set[Entry]]:
    """Group the entries by program. A flag is listed once if all programs that have it treat it alike."""
    everything = entries()
    working = {f"--{row.name}" for row in known_flags.rows() if row.section == "works"}
    sections: dict[str, set[Entry]] = {title: set() for title in (_SHARED, *known_flags.PROGRAMS.values())}
    for entry in everything:
        namesakes = [replace(other, place=_SHARED) for other in everything if other.name == entry.name]
        is_alike = len(namesakes) > 1 and len(set(namesakes)) == 1
        if is_alike and entry.name.startswith("--") and entry.name not in working:
            sections[_SHARED].update(namesakes)
        else:
            sections.setdefault(_PROGRAM_OF.get(entry.place, entry.place), set()).add(entry)
    return sections


def render() -> str:
    lines = [_HEAD, *(entry.row() for entry in OTHER_DEFAULTS)]
    for title, listed in _sections().items():
        lines += ["", f"## {title}"]
        for support, heading in ((Support.IDLE, "No effect"), (Support.REFUSED, "Refused")):
            if items := list(_items(entry for entry in listed if entry.support is support)):
                lines += ["", f"### {heading}", *items]
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    PAGE.write_text(render())
