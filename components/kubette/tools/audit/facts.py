"""Pure: the facts that an audit knows about a cluster. `gather` collects them, and tests build them directly."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from kubette.apimachinery.objects import Object
from kubette.program_options.definitions.static_pods import MANIFESTS

ETCD = "etcd"
API_SERVER = "kube-apiserver"
CONTROLLER_MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"
KUBELET = "kubelet"
PROXY = "kube-proxy"
COMPONENTS = (ETCD, API_SERVER, CONTROLLER_MANAGER, SCHEDULER, KUBELET, PROXY)


@dataclass(frozen=True, slots=True)
class File:
    """A file or directory as its machine sees it.

    `owner` and `group` are names, or numbers where the machine has no name.
    """

    path: str
    mode: int
    owner: str = "root"
    group: str = "root"


@dataclass(frozen=True, slots=True)
class Process:
    """A running component."""

    component: str
    settings: Mapping[str, str] = field(default_factory=dict)  # keyed by flag name, wherever the value was set
    flags: frozenset[str] = frozenset()  # the settings that are on its command line
    user: str = "root"
    started_by: tuple[str, ...] = ()  # its manifest, or its unit and the drop-ins; nothing for the pod of a DaemonSet
    config_file: str = ""

    @property
    def is_static_pod(self) -> bool:
        return any(path.startswith(MANIFESTS) for path in self.started_by)


@dataclass(frozen=True, slots=True)
class Machine:
    """Holds the facts of one machine. `files` is keyed by purpose: `pki`, `cni`, `admin`, `etcd data`, `COMPONENT
    start|config|kubeconfig` or `kubelet authority`.
    """

    name: str
    processes: Mapping[str, Process] = field(default_factory=dict)
    files: Mapping[str, tuple[File, ...]] = field(default_factory=dict)
    # component → fingerprints of its client CAs
    authorities: Mapping[str, frozenset[str]] = field(default_factory=dict)
    # path of an administrator's kubeconfig → its groups
    admin_groups: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    secrets_provider: str = ""  # the provider that encrypts new Secrets


@dataclass(frozen=True, slots=True)
class Facts:
    """Holds the facts of a cluster. `objects` are roles, bindings and service accounts, or None if the API did not list
    them. `defaults` is the policy that Kubernetes itself creates.
    """

    style: str = "kubeadm"
    machines: tuple[Machine, ...] = ()
    objects: tuple[Object, ...] | None = ()
    defaults: tuple[Object, ...] = ()
    unexamined: tuple[str, ...] = ()  # expected items that could not be examined, with the reason

    def running(self, component: str) -> Iterator[tuple[Machine, Process]]:
        return ((machine, machine.processes[component]) for machine in self.machines if component in machine.processes)
