"""Pure: the facts from which the doctor diagnoses a cluster. `gather` collects them, and tests build them directly.

Anything that could not be read is unknown, and a condition that needs it finds nothing. A cluster whose API server is
down has no `objects`, and a machine that is off has files but no units. A rule may conclude something from an absence
only if it could look, which `Facts.knows` and `Machine.is_down` tell.
"""

import math
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, cast

from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Kind, Object
from kubette.client.resources import Resource
from kubette.machines.statuses import GatewayStatus
from kubette.program_options.definitions import command_lines, static_pods
from kubette.program_options.definitions.static_pods import StaticPod
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import failures
from kubette.tools.doctor.staleness import Staleness, in_log
from kubette.tools.log_check.incidents import Incident

CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
HOLLOW_NODES = "hollow-nodes"  # the unit that plays the nodes of a copy
BALANCERS = ("haproxy", "keepalived", "nginx")  # the units of a user's own load balancer
# With this many runnable threads per CPU, healthy components miss the doctor's short timeouts.
BUSY_THREADS_PER_CPU = 4

UNLISTED = "/"  # The entries of a directory that the host may not read. No entry can have this name.


@dataclass(frozen=True, slots=True)
class File:
    """A file on a machine. `owner` is a user ID, and `text` is empty unless it is a text file."""

    text: str = ""
    mode: int = 0o644
    owner: int = 0


@dataclass(frozen=True, slots=True)
class Certificate:
    path: str  # its file, or `FILE (client certificate)` inside a kubeconfig
    subject: str
    issuer: str
    not_before: float
    not_after: float
    names: tuple[str, ...] = ()
    key: str = ""  # fingerprint of its public key
    is_ca: bool = False
    signer_key: str = ""  # that of the CA on this machine that has signed it
    members: tuple["Certificate", ...] = ()  # A file with several certificates lists each, with its own dates.

    @property
    def all_keys(self) -> set[str]:
        return {self.key, *(member.key for member in self.members)}


@dataclass(frozen=True, slots=True)
class Manifest:
    """A file of the static pods' directory, as the kubelet reads it."""

    path: str
    document: k8s.Pod | None = None
    error: str = ""  # the parser's error
    unknown: tuple[str, ...] = ()  # paths of fields that Pod does not have

    @property
    def pod(self) -> StaticPod:
        return static_pods.of_pod(self.document or {}, self.path)

    @property
    def name(self) -> str:
        return self.pod.name

    @property
    def component(self) -> str:
        """Return the component that the pod's name stands for, or else the file's name, even if it is broken."""
        return self.name if self.name in CONTROL_PLANE else self.path.rpartition("/")[2].removesuffix(".yaml")


@dataclass(frozen=True, slots=True)
class LogLine:
    text: str
    age_s: float = 0.0


@dataclass(frozen=True, slots=True)
class Container:
    """A container as the runtime lists it, newest attempt of its pod only; `log` is its last lines."""

    name: str
    pod: str
    namespace: str
    state: str  # CONTAINER_RUNNING, CONTAINER_EXITED, …
    attempt: int
    log: tuple[str, ...] = ()
    stand_in: str = ""  # what runs instead of the real image, if anything
    created: float = math.inf  # Unix time on its machine


@dataclass(frozen=True, slots=True)
class Etcd:
    """Holds what one member has said about itself and its peers, or `error` if it did not respond.

    Members and statuses have the form of etcdctl's JSON.
    `lacks` names a missing key that every cluster has once it is set up.
    """

    members: tuple[Object, ...] = ()
    statuses: tuple[Object, ...] = ()  # from the endpoints that responded
    alarms: tuple[str, ...] = ()  # `memberID:1 alarm:NOSPACE`
    error: str = ""
    lacks: str = ""
    is_local: bool = True  # Otherwise the machine has no member, and this is the etcd that its API server uses.
    member_id: int = 0
    cluster_id: int = 0
    data_dir: str = ""  # as the running process sees it
    read_error: str = ""  # the error of a quorum read
    unreached: Mapping[str, str] = field(default_factory=dict)  # client URL → why it gave no status
    # peer URL → its `cluster_id` and `members`, or the `error` of asking it with this member's peer certificate
    peers: Mapping[str, Object] = field(default_factory=dict)
    settings: Mapping[str, str] = field(default_factory=dict)  # the running process's flags; empty if none runs


class Need(StrEnum):
    """What a user needs of a cluster. The values are printed."""

    WRITE = "writes"
    LIST = "lists"
    CLIENT = "credentials"
    SERVICE = "Services"
    LOOKUP = "name lookups"
    POD_TRAFFIC = "pod traffic"
    POD_PORT = "pod ports"
    LOGS = "logs"
    CONTROLLERS = "controllers"


class Outcome(StrEnum):
    WORKED = "worked"
    FAILED = "failed"
    UNTRIED = "untried"


@dataclass(frozen=True, slots=True)
class Probe:
    """One thing that the doctor has tried. `detail` is the error, or the reason why it could not be tried."""

    need: Need
    subject: str
    outcome: Outcome
    detail: str = ""
    machine: str = ""

    @property
    def failure(self) -> failures.Failure:
        return failures.classify(self.detail)


@dataclass(frozen=True, slots=True)
class Machine:
    """One machine: its files (those that matter here, by absolute path), units, journals, containers."""

    name: str
    role: str = "worker"
    address: str = ""
    state: str = "running"
    reason: str = ""
    files: Mapping[str, File] = field(default_factory=dict)
    folders: Mapping[str, File] = field(default_factory=dict)
    manifests: tuple[Manifest, ...] = ()
    certificates: tuple[Certificate, ...] = ()
    # path of private or public keys → the public keys' fingerprints. A file with several serves to rotate a key.
    keys: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    units: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    journals: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    containers: tuple[Container, ...] = ()
    commands: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # component → its command line, as configured
    etcd: Etcd | None = None
    node: str = ""  # the name of its Node, if that is known
    api_port: int = 6443
    is_reset: bool = False
    uptime_s: float = math.inf
    inotify_error: str = ""
    started_at: float = 0.0  # by the host's clock
    knows_containers: bool = True  # Otherwise its runtime has not listed them, and they may well run.

    @property
    def node_name(self) -> str:
        return self.node or self.name

    @property
    def is_control_plane(self) -> bool:
        return self.role == "control-plane"

    def flags(self, component: str) -> dict[str, str]:
        """Return the flags that a component is started with."""
        return command_lines.flags(self.commands.get(component, ()))

    def readers(self, *paths: str) -> list[str]:
        """Return the components that read these files. A path may name a certificate inside a kubeconfig."""
        files = {path.partition(" (")[0] for path in paths}
        found = {name for name in self.commands if files & set(self.flags(name).values())}
        if any(file.startswith(("/var/lib/kubelet/", "/etc/kubernetes/kubelet.conf")) for file in files):
            found.add("kubelet")
        return sorted(found)

    def key(self, path: str) -> str:
        return next(iter(self.keys.get(path, ())), "")

    def text(self, path: str) -> str:
        return self.files[path].text if path in self.files else ""

    def manifest(self, component: str) -> Manifest | None:
        """Return the manifest from which the kubelet runs a component."""
        pods = static_pods.starting(component, [manifest.pod for manifest in self.manifests])
        return next((each for each in self.manifests if pods and each.path in pods[-1].files), None)

    def file_to_edit(self, component: str, text: str) -> str:
        """Return the file with a component's flags: its manifest, or the file of its unit that contains `text`."""
        if manifest := self.manifest(component):
            return manifest.path
        unit = f"/etc/systemd/system/{component}.service"
        paths = (path for path, file in sorted(self.files.items()) if path.startswith(unit) and text in file.text)
        return next(paths, unit)

    def certificate(self, path: str) -> Certificate | None:
        return next((each for each in self.certificates if each.path == path), None)

    def container(self, name: str) -> Container | None:
        return next((c for c in self.containers if c.name == name and c.namespace == "kube-system"), None)

    def log(self, component: str) -> tuple[str, ...]:
        """Return the last lines of a component, whether it is a container or a unit."""
        container = self.container(component)
        return container.log if container else self.journals.get(component, ())

    @property
    def staleness(self) -> Staleness | None:
        """Return who is stale after a restore of etcd, as this machine's API server reports it."""
        return in_log(self.log("kube-apiserver")) if self.runs("kube-apiserver") else None

    def has_ended(self, component: str) -> bool:
        """Return whether a component has exited, or waits for its next start after a failure."""
        if container := self.container(component):
            is_restarting = container.state == "CONTAINER_CREATED" and container.attempt > 0
            return container.state == "CONTAINER_EXITED" or is_restarting
        return get_in(self.units, component, "SubState") in ("auto-restart", "failed")

    def runs(self, component: str) -> bool:
        if container := self.container(component):
            return container.state == "CONTAINER_RUNNING"
        return get_in(self.units, component, "SubState") == "running"

    def is_down(self, component: str) -> bool:
        """Return whether a component is known not to run."""
        is_known = self.state != "running" or self.knows_containers or (self.units and not self.manifest(component))
        return bool(is_known) and not self.runs(component)


class NotListedError(Exception):
    """A rule has asked for a list that has failed. Next to the other lists, it would look like deleted objects."""


@dataclass(frozen=True, slots=True)
class Copy:
    """What the doctor must know about a cluster that `kubette up --from` has made."""

    kubectl: str  # with the flag that leads to the copy, because the user's current context may be the original
    lacks: tuple[str, ...] = ()  # The input had none of these resources, or not all of their objects.


@dataclass(frozen=True, slots=True)
class Facts:
    """Holds everything that the doctor has collected. `now` is Unix time.

    `objects` has a list for each resource that the API agreed to list. It is None if the API did not respond, and
    `api_error` then says why.
    """

    now: float
    style: str = "kubeadm"
    version: str = ""  # of the API server
    endpoint: str = ""  # where machines reach the API: host:port
    is_running: bool = True
    machines: tuple[Machine, ...] = ()
    objects: Mapping[str, list[Object]] | None = None
    api_error: str = ""
    surroundings: GatewayStatus = field(default_factory=GatewayStatus)  # what the gateway reports
    disk_fault: str = ""  # why nothing can be written to the cluster's directory on the host
    disk_remedy: str = ""
    operations: tuple[Mapping[str, Any], ...] = ()  # the unfinished ones, as `kubette status` lists them
    own_faults: tuple[Incident, ...] = ()  # the recent ones
    wants_proxy: bool = True  # The proxy mode none leaves kube-proxy out on purpose.
    wants_cni: bool = True  # `--disable-default-cni` leaves the network plugin to the user.
    by_hand: bool = False  # `--machines-only` leaves all of Kubernetes to the user.
    dns_domain: str = "cluster.local"
    is_asked: bool = True  # Unless the user has asked for the doctor, no probe may reach one of their programs.
    probes: tuple[Probe, ...] = ()
    # resource, such as `widgets.example.com` → its objects that have a deletionTimestamp
    being_deleted: Mapping[str, list[Object]] = field(default_factory=dict)
    threads_per_cpu: float = 0.0  # the host's runnable threads per CPU while the facts were gathered
    moved_installation: str = ""  # a directory of the running cluster's kubette that is no longer there
    checks_etcd_version: bool = False  # Upstream's API server does, and ours does not.
    name: str = ""  # what `--name` needs; empty for the default cluster
    # UID of a pod, name of its container, restart count → the end of that run's log
    logs: Mapping[tuple[str, str, int], tuple[LogLine, ...]] = field(default_factory=dict)
    # the command of a fault in force → what it has done, or nothing if it has not hit yet
    injected_faults: Mapping[str, str] = field(default_factory=dict)
    kubectl_complaint: str = ""  # why the user's kubectl cannot use the cluster
    stopped: Mapping[str, int] = field(default_factory=dict)  # a process that waits for SIGCONT → its PID on the host
    silent: Mapping[str, str] = field(default_factory=dict)  # a process of kubette → what it has not responded to
    client_authorities: tuple[str, ...] = ()  # the keys of the client CAs that API servers have ever published in etcd
    copy: Copy | None = None
    ended_faults: tuple[str, ...] = ()  # the commands of those that have only just ended
    restarted_servers: tuple[str, ...] = ()  # the machines whose API server ended or started during the probes
    utc_offset_s: float = 0.0  # of the host's time zone, which the machines share
    unlisted: Collection[str] = ()  # the resources for which `listed` raises NotListedError

    def tried(self, need: Need, outcome: Outcome, machine: str | None = None) -> list[Probe]:
        """Return the probes with this outcome, of all machines or of one."""
        found = (probe for probe in self.probes if probe.need is need and probe.outcome is outcome)
        return [probe for probe in found if machine in (None, probe.machine)]

    def works(self, need: Need, machine: str | None = None) -> bool:
        """Return whether something was tried, and nothing has failed."""
        return bool(self.tried(need, Outcome.WORKED, machine)) and not self.tried(need, Outcome.FAILED, machine)

    def machine_of(self, node: str) -> Machine | None:
        if self.copy:  # Its machine is not a node, even if one of the original's has the same name.
            return None
        return next((machine for machine in self.machines if machine.node_name == node), None)

    @property
    def is_busy(self) -> bool:
        """Return whether the host's load excuses a timeout. During an injected fault, that is the likelier cause."""
        return self.threads_per_cpu >= BUSY_THREADS_PER_CPU and not any(self.injected_faults.values())

    def excuses(self, error: str) -> bool:
        return self.is_busy and failures.classify(error) is failures.Failure.TIMEOUT

    def failed(self, need: Need, machine: str | None = None) -> list[Probe]:
        """Return the probes whose failure counts. The lists have had a second, longer attempt."""
        tried = self.tried(need, Outcome.FAILED, machine)
        return [probe for probe in tried if need is Need.LIST or not self.excuses(probe.detail)]

    @property
    def is_empty(self) -> bool:
        """Return whether etcd has no cluster's data. Users can also delete the one key, or never write it."""
        if self.copy or not any(machine.etcd and machine.etcd.lacks for machine in self.machines):
            return False
        has_stale_lists = any(machine.staleness and not machine.staleness.clients for machine in self.machines)
        has_workloads = not has_stale_lists and bool(self.listed("deployments") or self.listed("daemonsets"))
        return not has_workloads and not (self.by_hand and self.style == "systemd")

    def knows(self, resource: str) -> bool:
        """Return whether the list of this resource is reliable, so that an object's absence means something."""
        if self.copy and resource in self.copy.lacks:
            return False
        return resource in (self.objects or {}) and not self.is_empty

    def listed(self, resource: str) -> list[Object]:
        """Return the objects of a resource, or none if the API server did not list them."""
        if resource in self.unlisted:
            raise NotListedError(resource)
        return list((self.objects or {}).get(resource) or [])

    def all(self, resource: Resource[Kind]) -> list[Kind]:
        return cast(list[Kind], self.listed(resource.resource))

    def find(self, resource: Resource[Kind], key: str) -> Kind | None:
        return next((obj for obj in self.all(resource) if meta.key(obj) == key), None)

    @property
    def control_planes(self) -> Iterator[Machine]:
        return (machine for machine in self.machines if machine.is_control_plane)

    @property
    def powered(self) -> Iterator[Machine]:
        return (machine for machine in self.machines if machine.state == "running")


def names(machines: Iterable[Machine]) -> tuple[str, ...]:
    return tuple(machine.name for machine in machines)
