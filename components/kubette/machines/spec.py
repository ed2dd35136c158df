"""Pure: what a cluster consists of: its machines, their names and addresses. Written to `cluster.json`.

`observed.py` corrects that record by what users have changed on the machines.
The switch has the address .1, the gateway .10, and the machines .11 and above, control planes first. An added machine
takes the lowest free address. The constants below are those of a default cluster.
A setting for both address families has two networks with a comma between them, and the primary one comes first.
"""

import functools
import ipaddress
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from kubette.api import hollow_nodes, releases
from kubette.component_base.installation.foreign_program import ForeignProgram
from kubette.machines.abilities import BY_HAND, COPY, ORDINARY, Abilities
from kubette.machines.attachments import LOOPBACK, Mount, PortMapping, parse_mount, parse_port
from kubette.machines.errors import ClusterError
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, Family

FORMAT = 6  # of a cluster's directory; `formats/` knows the earlier ones
DEFAULT_NAME = "kubette"  # of a cluster
SWITCH_ADDRESS = "192.168.56.1"  # gateway and default route of every machine
HOST_NAME = "host.kubette.internal"  # This name resolves to the switch's address, which serves `host_ports`.
LOAD_BALANCER_ADDRESS = "192.168.56.10"
SHARED_VOLUMES = "/var/shared-volumes"  # All machines see one directory here, for ReadWriteMany claims.
METRICS_PORT = 4443  # serves the resource metrics at the load balancer's address
MACHINE_NETWORK = "192.168.56.0/24"
NODE_PREFIX = {4: 24, 6: 64}  # of a node's pod range, by IP version
POD_NETWORK = "10.244.0.0/16"  # a /24 for each node; a cluster with more than 256 gets a wider one around it
SERVICE_NETWORK = "10.96.0.0/12"  # kubeadm's default
DNS_DOMAIN = "cluster.local"
API_PORT = 6443
FIRST_HOST = 11
MACHINES_MAX = 1000  # A Linux bridge has 1,023 ports.
CONTROL_PLANES_MAX = 9  # etcd's own recommendation ends at 7 members; beyond 9 nobody has measured

STYLES = ("kubeadm", "systemd")
# "auto" tries them in this order. With Debian 12's pasta, a client hangs on a closed port or a half-closed connection.
EGRESS_BACKENDS = ("slirp4netns", "relay", "pasta")
ETCD_MACHINE = "etcd-server"
MANIFESTS_ASIDE = "/etc/kubernetes/kubette-restore"  # `kubette restore` stops static pods by moving them here.
# These are for the kubelets, as in kind. A machine sees the host's whole disk, whose usage says nothing about the
# machine.
DISK_IS_SHARED: dict[str, Any] = {
    "evictionHard": {
        "imagefs.available": "0%",
        "memory.available": "100Mi",
        "nodefs.available": "0%",
        "nodefs.inodesFree": "0%",
    },
    "imageGCHighThresholdPercent": 100,
}

_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?")


@functools.cache
def _numbered(networks: str, number: int) -> tuple[str, ...]:
    """Return the address with this number in each of the networks."""
    return tuple(str(ipaddress.ip_network(text).network_address + number) for text in ip_family.listed(networks))


def _node_ranges(network: ip_family.Network) -> int:
    return network.num_addresses >> (network.max_prefixlen - NODE_PREFIX[network.version])


class SpecError(ClusterError, ValueError):
    """The requested cluster is invalid. The message is meant for the user."""


@dataclass(frozen=True, slots=True)
class Found:
    """What a machine's disk says about it today. The defaults are those of a machine that nobody has looked at."""

    recorded_role: str = ""
    addresses: tuple[str, ...] = ()
    node_name: str = ""
    api_port: int = API_PORT
    has_etcd: bool = False
    is_reset: bool = False  # It had joined, and then `kubeadm reset` ran on it.


@dataclass(frozen=True, slots=True)
class Machine:
    """One machine. `index` counts from 0, and a machine that is added takes the lowest free one."""

    name: str
    role: str  # "control-plane", "worker", or "etcd" (where it is not on the control planes)
    index: int
    labels: Mapping[str, str] = field(default_factory=dict, hash=False)
    taints: tuple[str, ...] | None = None  # As kubectl writes them. None stands for those of the role.
    mounts: tuple[Mount, ...] = ()
    ports: tuple[PortMapping, ...] = ()
    cpus: int = 0  # What the node reports. Zero stands for the host's, here and in the next field.
    memory_bytes: int = 0
    kubeadm_patches: tuple[Mapping[str, Any], ...] = field(default=(), hash=False)
    release: str = ""  # The release of its first packages, if it was added after the cluster had been upgraded.
    network: str = field(default=MACHINE_NETWORK, compare=False)  # Its cluster sets this.
    found: Found = field(default=Found(), compare=False)

    @property
    def assigned_addresses(self) -> tuple[str, ...]:
        return _numbered(self.network, FIRST_HOST + self.index)

    @property
    def addresses(self) -> tuple[str, ...]:
        return self.found.addresses or self.assigned_addresses

    @property
    def indexes_in_use(self) -> set[int]:
        """Return the machine's own index, and those whose addresses the user has given it."""
        pairs = zip(self.addresses, self.assigned_addresses, strict=True)
        offsets = [int(ipaddress.ip_address(now)) - int(ipaddress.ip_address(assigned)) for now, assigned in pairs]
        return {self.index + offset for offset in (0, *offsets)}

    @property
    def node_name(self) -> str:
        return self.found.node_name or self.name

    @property
    def api_endpoint(self) -> str:
        """Return the address and the port of this machine's own API server."""
        return ip_family.host_port(self.address, self.found.api_port)

    @property
    def address(self) -> str:
        """Return the address of the cluster's primary family."""
        return self.addresses[0]

    @property
    def mac_address(self) -> str:
        # Stable over reboots (a locally administered address), so that nobody's neighbour table goes stale.
        return "02:6b:00:" + ip_family.packed(IPV4.first(self.assigned_addresses))[1:].hex(":")

    def as_recorded(self) -> "Machine":
        return replace(self, role=self.found.recorded_role or self.role, found=Found())

    def to_json(self) -> dict[str, object]:
        optional = {
            "labels": dict(self.labels),
            "mounts": [str(mount) for mount in self.mounts],
            "ports": [str(port) for port in self.ports],
            "cpus": self.cpus,
            "memoryBytes": self.memory_bytes,
            "kubeadmPatches": list(self.kubeadm_patches),
            "release": self.release,
        }
        data = {"name": self.name, "role": self.role, "index": self.index, "address": self.address}
        data |= {key: value for key, value in optional.items() if value}
        if self.taints is not None:
            data["taints"] = list(self.taints)
        return data


@dataclass(frozen=True, slots=True)
class Components:
    """How the programs of Kubernetes are configured. Each field is the setting of `ClusterConfig` of that name."""

    feature_gates: Mapping[str, bool] = field(default_factory=dict)
    runtime_config: Mapping[str, str] = field(default_factory=dict)
    extra_args: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    kubeadm_patches: list[Mapping[str, Any]] = field(default_factory=list)
    proxy_mode: str = "auto"


@dataclass(frozen=True, slots=True)
class Cluster:
    """The content of `cluster.json`.

    `initialized` means that `kubeadm init` has succeeded, and `joined` lists the nodes. With `by_hand`, the user runs
    kubeadm, and neither is kept. `has_storage` means that the default StorageClass was created.
    """

    name: str
    kubernetes_version: str
    machines: tuple[Machine, ...]
    api_port: int = API_PORT
    style: str = "kubeadm"
    initialized: bool = False
    joined: tuple[str, ...] = field(default=())
    by_hand: bool = False
    has_storage: bool = False
    offline: bool = True
    egress: str = "auto"
    host_ports: tuple[int, ...] = ()
    host_login: bool = False  # Pulls may use the user's registry logins.
    runtime: str = "embedded"
    hollow_nodes: int = 0
    pod_network: str = POD_NETWORK
    service_network: str = SERVICE_NETWORK
    dns_domain: str = DNS_DOMAIN
    dns_search: tuple[str, ...] = ()
    mounts: tuple[Mount, ...] = ()  # of every machine
    ports: tuple[PortMapping, ...] = ()  # They lead to any node that accepts the connection.
    listen_address: str = LOOPBACK  # of node ports and load balancers on the host
    api_address: str = LOOPBACK
    context_name: str = ""
    components: Components = field(default_factory=Components, hash=False)
    # Machines keep using the load balancer when control planes are removed.
    keeps_load_balancer: bool = False
    leaving: tuple[str, ...] = ()  # machines whose removal has begun
    has_default_cni: bool = True
    upstream: str = ""  # The directory or the release that `upstream_programs` came from.
    upstream_programs: Mapping[str, ForeignProgram] = field(default_factory=dict, hash=False)
    swapped: Mapping[str, ForeignProgram] = field(default_factory=dict, hash=False)
    # Machines always have IPv4, as kind's nodes do. In an IPv6 cluster, only their egress uses it.
    machine_network: str = MACHINE_NETWORK
    containerd_patches: tuple[str, ...] = ()
    # The stored values of those fields in which the machines have turned out to differ.
    recorded: Mapping[str, Any] = field(default_factory=dict, compare=False)
    copied_from: tuple[str, ...] = ()  # the inputs of a copy, which it does not need again
    inputs_fingerprint: str = ""
    forked_at: str = ""  # It is in the cluster's own time, and in the form of an object's timestamps.
    # A fork's machines get new IDs. These are the ones that they had in its original, and in that one's originals.
    ancestor_machine_ids: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if any(machine.network != self.machine_network for machine in self.machines):
            placed = tuple(replace(machine, network=self.machine_network) for machine in self.machines)
            object.__setattr__(self, "machines", placed)

    def as_recorded(self) -> "Cluster":
        """Return the cluster as kubette has made it, without what was found on its machines."""
        machines = tuple(machine.as_recorded() for machine in self.machines)
        return replace(self, machines=machines, recorded={}, **self.recorded)

    def behind_load_balancer(self) -> "Cluster":
        """Return the cluster with a record that its machines reach the API through the load balancer."""
        recorded = {name: value for name, value in self.recorded.items() if name != "keeps_load_balancer"}
        return replace(self, keeps_load_balancer=True, recorded=recorded)

    @property
    def families(self) -> list[Family]:
        """Return the families of nodes, pods and Services, with the primary one first."""
        return [ip_family.of(network) for network in ip_family.listed(self.service_network)]

    @property
    def switch_addresses(self) -> tuple[str, ...]:
        """Return the machines' default gateways, which also serve DNS and the host's ports."""
        return _numbered(self.machine_network, 1)

    @property
    def load_balancer_address(self) -> str:
        return _numbered(self.machine_network, 10)[0]

    def node_addresses(self, machine: Machine) -> list[str]:
        """Return the addresses that a machine's Node has."""
        return [family.first(machine.addresses) for family in self.families]

    @property
    def foreign_programs(self) -> dict[str, ForeignProgram]:
        """Return the programs that run in the place of ours, by component."""
        return {**self.upstream_programs, **self.swapped}

    @property
    def service_address(self) -> str:
        """Return the address of the Service `kubernetes`."""
        return _numbered(self.service_network, 1)[0]

    @property
    def dns_address(self) -> str:
        return _numbered(self.service_network, 10)[0]

    @property
    def pod_ranges(self) -> int:
        """Return how many nodes can get a range from the pod network."""
        return min(_node_ranges(ipaddress.ip_network(text)) for text in ip_family.listed(self.pod_network))

    @property
    def uses_load_balancer(self) -> bool:
        """Return whether the machines reach the API through the load balancer.

        A control plane that the user has joined does not change the address that the other machines use.
        """
        roles = [machine.found.recorded_role or machine.role for machine in self.machines]
        return self.keeps_load_balancer or roles.count("control-plane") > 1

    @property
    def has_containerd(self) -> bool:
        """Return whether the cluster's machines run the host's containerd and runc."""
        return self.runtime == "containerd"

    @property
    def network(self) -> ipaddress.IPv4Network:
        """Return the switch's IPv4 network. It is widened only when needed, as it hides the same addresses outside."""
        network = ipaddress.IPv4Network(IPV4.first(ip_family.listed(self.machine_network)))
        has_room = all(FIRST_HOST + m.index < network.num_addresses - 1 for m in self.machines)
        return network if has_room or network.prefixlen != 24 else network.supernet(2)

    @property
    def networks(self) -> list[ip_family.Network]:
        """Return the switch's networks, in the order of a machine's addresses."""
        given = map(ipaddress.ip_network, ip_family.listed(self.machine_network))
        return [self.network if network.version == 4 else network for network in given]

    @property
    def control_planes(self) -> tuple[Machine, ...]:
        """Return the control planes. Former workers come last, so that the first one stays the same."""
        found = [m for m in self.machines if m.role == "control-plane"]
        return tuple(sorted(found, key=lambda m: m.found.recorded_role == "worker"))

    @property
    def workers(self) -> tuple[Machine, ...]:
        return tuple(m for m in self.machines if m.role == "worker")

    @property
    def nodes(self) -> tuple[Machine, ...]:
        """Return the machines with a kubelet."""
        return tuple(m for m in self.machines if m.role != "etcd")

    @property
    def staying(self) -> tuple[Machine, ...]:
        """Return the nodes that are not being removed."""
        return tuple(m for m in self.nodes if m.name not in self.leaving)

    @property
    def is_copy(self) -> bool:
        """Return whether the cluster was made from the files of another one, so that it must run and dial nothing."""
        return bool(self.copied_from)

    @property
    def abilities(self) -> Abilities:
        if self.is_copy:
            return COPY
        return BY_HAND if self.by_hand else ORDINARY

    @property
    def is_fork(self) -> bool:
        return bool(self.forked_at)

    @property
    def all_mounts(self) -> tuple[Mount, ...]:
        """Return the cluster's mounts and those of single machines."""
        return sum((machine.mounts for machine in self.machines), self.mounts)

    @property
    def all_ports(self) -> tuple[PortMapping, ...]:
        """Return the cluster's ports and those of single machines."""
        return sum((machine.ports for machine in self.machines), self.ports)

    def refuse_if_copy(self, action: str, advice: str = "") -> None:
        """Raise SpecError in a copy. `action` is what could run the original's pods, or needs a node that does."""
        if self.is_copy:
            refusal = f'cannot {action}: cluster "{self.name}" is a copy, which runs no pods and reaches nothing'
            raise SpecError(f"{refusal}; {advice}" if advice else refusal)

    @property
    def is_bare(self) -> bool:
        """Return whether the machines start no runtime and no kubelet, because the user installs every unit."""
        return self.by_hand and self.style == "systemd"

    @property
    def is_set_up(self) -> bool:
        """Return whether the first boot has reached a working control plane, or does not have to create one."""
        return self.by_hand or bool(self.joined)

    @property
    def unjoined(self) -> tuple[Machine, ...]:
        """Return the machines that should be nodes and are not yet."""
        return () if self.by_hand else tuple(m for m in self.staying if m.name not in self.joined)

    @property
    def external_etcd(self) -> Machine | None:
        """Return the machine of an etcd that is not on the control planes."""
        return next((m for m in self.machines if m.role == "etcd"), None)

    @property
    def etcd_members(self) -> tuple[Machine, ...]:
        """Return the machines on which etcd runs."""
        if found := tuple(m for m in self.machines if m.found.has_etcd):
            return found
        return (self.external_etcd,) if self.external_etcd else self.servers

    @property
    def servers(self) -> tuple[Machine, ...]:
        """Return the control planes that have joined, or all of them if the user runs kubeadm.

        One that was reset counts only if no other is left.
        """
        joined = tuple(m for m in self.control_planes if self.by_hand or m.name in self.joined)
        return tuple(m for m in joined if not m.found.is_reset) or joined

    @property
    def first_server(self) -> Machine:
        """Return the control plane whose files stand for the cluster's."""
        return next((m for m in self.servers if m.name not in self.leaving), self.control_planes[0])

    @property
    def endpoint(self) -> str:
        """Return the address at which the machines reach the API. With several servers it is the load balancer's."""
        if self.uses_load_balancer:
            return ip_family.host_port(self.load_balancer_address, API_PORT)
        return self.first_server.api_endpoint

    @property
    def local_etcd_url(self) -> str:
        """Return where etcd serves its own machine. kubeadm takes the loopback address of the primary family."""
        family = self.families[0] if self.style == "kubeadm" and not self.external_etcd else IPV4
        return f"https://{ip_family.host_port(family.loopback, 2379)}"

    @property
    def admin_kubeconfig(self) -> str:
        """Return the administrator's kubeconfig on a control plane, relative to the machine's root."""
        return "etc/kubernetes/admin.conf" if self.style == "kubeadm" else "var/lib/kubernetes/admin.kubeconfig"

    @property
    def context(self) -> str:
        """Return the cluster's name in a kubeconfig."""
        if self.context_name:
            return self.context_name
        if self.is_copy:
            return f"kubette-copy-{self.name}"
        return self.name if self.name == "kubette" else f"kubette-{self.name}"

    def full_name(self, word: str) -> str:
        """Expand `cp2` to the second control plane, and `w1` or `node1` to the first worker. Other words stay.

        The name of a removed machine must not come to mean its neighbour. So `node01` is no short name in a
        cluster that has a `node02`, and neither is `w1` beside a machine named `w2`.
        """
        short = re.fullmatch(r"(cp|controlplane|w|node)[0-9]{1,4}", word)
        if short is None:
            return word
        prefix = short[1]
        if any(re.fullmatch(re.sub("[0-9]", "[0-9]", word), m.name) for m in self.machines):
            return word
        among = self.control_planes if prefix in ("cp", "controlplane") else self.workers
        number = int(word.removeprefix(prefix))
        return among[number - 1].name if 1 <= number <= len(among) else word

    def no_machine_in_copy(self, name: str) -> str:
        """Return the error for a user who takes a node of a copy for a machine."""
        lost = f"{hollow_nodes.STATE_ANNOTATION}={hollow_nodes.UNREACHABLE}"
        return (
            f'machine "{name}" not found in cluster "{self.name}": the nodes of a copy have no machines; '
            f"to lose one, run: kubectl --context {self.context} annotate node NAME {lost}"
        )

    def machine(self, name: str) -> Machine:
        """Return the machine of this name. Raises SpecError if there is none."""
        for machine in self.machines:
            if machine.name == name:
                return machine
        if self.is_copy:
            raise SpecError(self.no_machine_in_copy(name))
        raise SpecError(
            f'machine "{name}" not found in cluster "{self.name}" (it has {", ".join(m.name for m in self.machines)})'
        )

    def to_json(self) -> dict[str, object]:
        """Return the content of `cluster.json`. What was found on the machines is read again each time."""
        return self.as_recorded()._fields_as_json()  # noqa: SLF001

    def _fields_as_json(self) -> dict[str, object]:
        return {
            "format": FORMAT,
            "name": self.name,
            "kubernetesVersion": self.kubernetes_version,
            "style": self.style,
            "apiPort": self.api_port,
            "initialized": self.initialized,
            "joined": list(self.joined),
            "byHand": self.by_hand,
            "hasStorage": self.has_storage,
            "offline": self.offline,
            "egress": self.egress,
            "hostPorts": list(self.host_ports),
            "hostLogin": self.host_login,
            "runtime": self.runtime,
            "hollowNodes": self.hollow_nodes,
            "podNetwork": self.pod_network,
            "serviceNetwork": self.service_network,
            "machineNetwork": self.machine_network,
            "containerdPatches": list(self.containerd_patches),
            "dnsDomain": self.dns_domain,
            "dnsSearch": list(self.dns_search),
            "mounts": [str(mount) for mount in self.mounts],
            "ports": [str(port) for port in self.ports],
            "listenAddress": self.listen_address,
            "apiAddress": self.api_address,
            "context": self.context_name,
            "components": asdict(self.components),
            "keepsLoadBalancer": self.keeps_load_balancer,
            "leaving": list(self.leaving),
            "hasDefaultCNI": self.has_default_cni,
            "upstream": self.upstream,
            "upstreamPrograms": {name: asdict(program) for name, program in self.upstream_programs.items()},
            "swapped": {name: asdict(program) for name, program in self.swapped.items()},
            "copiedFrom": list(self.copied_from),
            "inputsFingerprint": self.inputs_fingerprint,
            "forkedAt": self.forked_at,
            "ancestorMachineIDs": list(self.ancestor_machine_ids),
            "machines": [machine.to_json() for machine in self.machines],
        }


def from_json(data: dict[str, Any]) -> Cluster:
    """Read the content of `cluster.json` in today's format. Raises SpecError if it is malformed."""
    try:
        return Cluster(
            name=data["name"],
            kubernetes_version=data["kubernetesVersion"],
            machines=tuple(_machine_from_json(machine) for machine in data["machines"]),
            api_port=data["apiPort"],
            style=data["style"],
            initialized=data["initialized"],
            joined=tuple(data["joined"]),
            by_hand=data["byHand"],
            has_storage=data["hasStorage"],
            offline=data["offline"],
            egress=data["egress"],
            host_ports=tuple(data["hostPorts"]),
            host_login=data["hostLogin"],
            hollow_nodes=data["hollowNodes"],
            pod_network=data["podNetwork"],
            runtime=data["runtime"],
            service_network=data["serviceNetwork"],
            machine_network=data["machineNetwork"],
            containerd_patches=tuple(data["containerdPatches"]),
            dns_domain=data["dnsDomain"],
            dns_search=tuple(data["dnsSearch"]),
            mounts=tuple(map(parse_mount, data["mounts"])),
            ports=tuple(map(parse_port, data["ports"])),
            listen_address=data["listenAddress"],
            api_address=data["apiAddress"],
            context_name=data["context"],
            components=Components(**data["components"]),
            keeps_load_balancer=data["keepsLoadBalancer"],
            leaving=tuple(data["leaving"]),
            has_default_cni=data["hasDefaultCNI"],
            upstream=data["upstream"],
            upstream_programs=_programs_from_json(data["upstreamPrograms"]),
            swapped=_programs_from_json(data["swapped"]),
            copied_from=tuple(data["copiedFrom"]),
            inputs_fingerprint=data["inputsFingerprint"],
            forked_at=data["forkedAt"],
            ancestor_machine_ids=tuple(data["ancestorMachineIDs"]),
        )
    except (KeyError, TypeError, ValueError) as error:
        raise SpecError(f"cluster.json is not readable: missing or wrong {error}") from error


def _programs_from_json(data: dict[str, Any]) -> dict[str, ForeignProgram]:
    return {name: ForeignProgram(**fields) for name, fields in dict(data).items()}


def _machine_from_json(data: dict[str, Any]) -> Machine:
    return Machine(
        name=data["name"],
        role=data["role"],
        index=data["index"],
        labels=data.get("labels", {}),
        taints=tuple(data["taints"]) if "taints" in data else None,
        mounts=tuple(map(parse_mount, data.get("mounts", ()))),
        ports=tuple(map(parse_port, data.get("ports", ()))),
        cpus=data.get("cpus", 0),
        memory_bytes=data.get("memoryBytes", 0),
        kubeadm_patches=tuple(data.get("kubeadmPatches", ())),
        release=data.get("release", ""),
    )


def with_hollow_nodes(cluster: Cluster, count: int) -> Cluster:
    """Return the cluster with `count` hollow nodes, and a pod network that is wide enough. Raises SpecError."""
    if not 0 <= count <= hollow_nodes.NODES_MAX:
        raise SpecError(
            f"--hollow-nodes must be between 0 and {hollow_nodes.NODES_MAX}, Kubernetes' own limit, not {count}"
        )
    if count and cluster.by_hand:
        raise SpecError("--hollow-nodes needs a control plane, which --machines-only leaves to you")
    networks = [_widened(cluster, text, count) for text in ip_family.listed(cluster.pod_network)]
    return replace(cluster, hollow_nodes=count, pod_network=",".join(networks))


def _widened(cluster: Cluster, text: str, count: int) -> str:
    network = ipaddress.ip_network(text)
    while (room := _node_ranges(network) - len(cluster.nodes)) < count:
        if cluster.initialized:
            raise SpecError(
                f'the pod network of cluster "{cluster.name}", {network}, has room for {room} hollow '
                f"nodes, not {count}; "
                'a new cluster gets a wider one: remove this one with "kubette down --purge", or start '
                "another with --name"
            )
        network = network.supernet()
    return str(network)


def check_name(name: str) -> None:
    """Raise SpecError unless the name is a short DNS label. It becomes a directory, a context and a process title."""
    if not _NAME.fullmatch(name) or len(name) > 40:
        raise SpecError(
            f'invalid name "{name}": a lowercase RFC 1123 label must consist of lower case alphanumeric '
            'characters or "-", '
            "must start and end with an alphanumeric character, and must be no more than 40 characters"
        )


def parse_host_ports(text: str) -> tuple[int, ...]:
    """Parse a list such as `5432,8080`. Raises SpecError."""
    words = [word.strip() for word in text.split(",") if word.strip()]
    if not all(word.isdecimal() and 0 < int(word) < 1 << 16 for word in words):
        raise SpecError("ports are numbers between 1 and 65535")
    ports = {int(word) for word in words}
    if 53 in ports:
        raise SpecError("port 53 belongs to the machines' DNS server, which forwards to the host's")
    return tuple(sorted(ports))


def plan(
    name: str,
    control_planes: int,
    workers: int,
    kubernetes_version: str,
    style: str = "kubeadm",
    api_port: int = API_PORT,
    etcd: str = "stacked",
) -> Cluster:
    """Return a new cluster with its control planes, its workers and an external etcd's machine, in this order."""
    check_name(name)
    if not 1 <= control_planes <= CONTROL_PLANES_MAX:
        raise SpecError(f"--control-planes must be between 1 and {CONTROL_PLANES_MAX}, not {control_planes}")
    if workers < 0 or control_planes + workers > MACHINES_MAX:
        raise SpecError(
            f"--workers must be between 0 and {MACHINES_MAX - control_planes}, not {workers}: the switch has no more "
            "ports; --hollow-nodes need none"
        )
    if style not in STYLES:
        raise SpecError(f'invalid argument "{style}" for "--style" flag: must be one of {", ".join(STYLES)}')
    if etcd not in ("stacked", "external"):
        raise SpecError(f'invalid argument "{etcd}" for "--etcd" flag: must be one of stacked, external')
    if etcd == "external" and style != "kubeadm":
        raise SpecError(
            "--etcd=external is for --style=kubeadm: with --style=systemd etcd is a unit of the control planes"
        )
    if not re.fullmatch(r"v\d+\.\d+\.\d+", kubernetes_version):
        raise SpecError(
            f'invalid argument "{kubernetes_version}" for "--kubernetes-version" flag: must look like v1.37.0'
        )
    if not releases.is_known(releases.parse(kubernetes_version)):
        raise SpecError(
            f'invalid argument "{kubernetes_version}" for "--kubernetes-version" flag: there are '
            f"v1.{releases.OLDEST_MINOR} to "
            f"v1.{releases.NEWEST_MINOR}; see kubette versions"
        )
    names = [("controlplane" if i == 0 else f"controlplane{i + 1:02d}", "control-plane") for i in range(control_planes)]
    names += [(f"node{i + 1:02d}", "worker") for i in range(workers)]
    names += [(ETCD_MACHINE, "etcd")] if etcd == "external" else []
    machines = tuple(Machine(name, role, index) for index, (name, role) in enumerate(names))
    return Cluster(name=name, kubernetes_version=kubernetes_version, machines=machines, api_port=api_port, style=style)
