"""Which features of kubette work on this host for this user, and what would enable the others."""

from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass

from kubette.cluster import causes, host_checks
from kubette.cluster.errors import CommandError
from kubette.machines import layout, os_errors
from kubette.machines.disk import programs, real_node
from kubette.machines.host import seccomp_listener
from kubette.machines.isolation import apparmor
from kubette.oci import network
from kubette.stdx import inotify, system_trust
from kubette.stdx.printable import printable
from kubette.tools.doctor import host_trials


@dataclass(frozen=True, slots=True)
class Feature:
    name: str
    trial: Callable[[], str]
    without: str  # what happens where it does not work
    remedy: str = ""  # empty where the trial's own message has one
    needs_machines: bool = True


@dataclass(frozen=True, slots=True)
class Verdict:
    name: str
    works: bool
    cause: str = ""
    without: str = ""
    remedy: str = ""


def _try_machines() -> str:
    """Try what machines need: namespaces, file descriptors and a directory for their disks."""
    try:
        causes.check_open_files(host_checks.OPEN_FILES_MIN)
    except CommandError as error:
        return str(error)
    home = layout.home()
    unusable = os_errors.read_error(home) or os_errors.disk_error(home)
    return os_errors.describe(unusable, home) if unusable else host_trials.machines()


MACHINES = Feature("machines", _try_machines, "No cluster can start.", needs_machines=False)
_LOAD_NF_TABLES = "Load the kernel module nf_tables, or use a kernel that has"
FEATURES = (
    MACHINES,
    Feature(
        "several users",
        host_trials.several_users,
        "All users of a container are one user to the kernel. Service meshes that match on a user ID cannot work.",
        "Install newuidmap (package uidmap or shadow), and give this user 65536 IDs in /etc/subuid and /etc/subgid.",
    ),
    Feature(
        "resource limits",
        host_trials.resource_limits,
        "Limits that need a missing controller have no effect, and pods that have one get a warning.",
        (
            "With cgroup v2 and systemd, start the cluster with `systemd-run --user --scope -p Delegate=yes kubette "
            "up`, and over ssh run `loginctl enable-linger` too. Otherwise start it as root."
        ),
    ),
    Feature(
        "disk space",
        host_trials.disk_space,
        "A new cluster may fill the disk as etcd's log grows, and etcd then stops.",
        "Free some space, or put KUBETTE_HOME on another disk.",
        needs_machines=False,
    ),
    Feature(
        "image layers",
        host_trials.image_layers,
        "Each container gets a copy of its image, which takes time and space.",
        "Use Linux 5.11 or later, and put KUBETTE_HOME on a local file system that is not an overlay.",
    ),
    Feature(
        "uptime",
        host_trials.uptime,
        "Machines and pods show this computer's uptime, even after a machine has rebooted.",
        "Use Linux 5.11 or later with CONFIG_TIME_NS. In a container, root also needs CAP_SYS_TIME.",
    ),
    Feature(
        "network policies",
        host_trials.packet_filter,
        "Network policies have no effect, and kube-proxy relays connections in user space.",
        f"{_LOAD_NF_TABLES} CONFIG_NF_TABLES.",
    ),
    Feature(
        "network faults",
        host_trials.device_filter,
        "`kubette chaos` refuses those faults.",
        f"{_LOAD_NF_TABLES} the options that are missing.",
    ),
    Feature(
        "disk faults",
        host_trials.tracing,
        "`kubette chaos disk` fails, and so do images that change their user where only one user ID is mapped.",
        "Allow ptrace: kernel.yama.ptrace_scope must be less than 3, and no seccomp profile may deny it.",
    ),
    Feature(
        "seccomp listener",
        seccomp_listener.refusal,
        (
            "Nothing guards this computer against the machines of root's clusters. `spawn` fails with webhooks or the "
            "cluster's network, and so do images that change their user where only one user ID is mapped."
        ),
        seccomp_listener.REMEDY,
        needs_machines=False,
    ),
    Feature(
        "programs in pods",
        apparmor.complaint,
        "A pod's curl cannot read its service account's files, and a pod that runs such a program may stay behind.",
        needs_machines=False,
    ),
    Feature(
        "file watches",
        lambda: inotify.refusal() or "",
        "kubette's programs poll their files instead. Upstream's kubelet and many images do not start.",
        needs_machines=False,
    ),
    Feature(
        "network",
        lambda: "" if network.has_route() else "this computer has no route to any network",
        "Pods run loaded images and stand-ins only.",
        "Connect to a network, or bring images with `kubette load`.",
        needs_machines=False,
    ),
    Feature(
        "trusted certificates",
        lambda: "" if system_trust.source() else "no bundle of CA certificates was found",
        "Every pull from a public registry fails.",
        "Install the package ca-certificates, or name a bundle with SSL_CERT_FILE.",
        needs_machines=False,
    ),
    Feature(
        "exercises",
        lambda: "" if programs.host_program("bash") else "this host has no bash",
        "`kubette lab` cannot prepare or check its exercises.",
        "Install bash.",
        needs_machines=False,
    ),
    Feature("containerd", real_node.refusal, "Clusters can use the embedded runtime only.", needs_machines=False),
)


def examine() -> list[Verdict]:
    """Try each feature. The first verdict says whether a cluster can start at all. The process must have one thread."""
    verdicts = [_judge(MACHINES)]
    for feature in FEATURES[1:]:
        if verdicts[0].works or not feature.needs_machines:
            verdicts.append(_judge(feature))
        else:
            verdicts.append(Verdict(feature.name, False, "it cannot be tried until machines work"))
    return verdicts


def _judge(feature: Feature) -> Verdict:
    try:
        cause = feature.trial()
    except OSError as error:
        cause = str(error)
    if not cause:
        return Verdict(feature.name, True)
    return Verdict(feature.name, False, cause, feature.without, feature.remedy)


def text(verdicts: Sequence[Verdict]) -> str:
    lines = ["This computer can run a cluster." if verdicts[0].works else "This computer cannot run a cluster.", ""]
    for verdict in verdicts:
        lines.append(f"{'✓' if verdict.works else '✗'} {verdict.name}")
        details = {"why:": verdict.cause, "so:": verdict.without, "do:": verdict.remedy}
        lines += [f"    {label:5} {detail}" for label, detail in details.items() if detail]
    return printable(*lines)


def document(verdicts: Sequence[Verdict]) -> dict[str, object]:
    return {"canRunCluster": verdicts[0].works, "features": [asdict(verdict) for verdict in verdicts]}
