"""What a cluster is today. `cluster.json` says how kubette made it, but users change that on the machines.

`Layout.load` passes every record through `cluster`, so all commands see the same facts. The facts come from the
machines' disks, which can be read while the cluster is stopped or broken. They are never written back.
docs/configuration.md says what that means for a user.

A broken cluster must not look like a changed one. So the record holds wherever a disk has no usable value, and a
single missing file changes nothing. The CA and the administrator's certificate are not recorded at all: see
`cluster/access/admin_kubeconfig.py`. All other fields describe the host's side, or serve only to set up new machines.

The release is that of the newest image in the API servers' manifests. A machine is a control plane if it has an API
server's manifest, unit or key.
"""

import collections
import dataclasses
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

from kubette.api import releases
from kubette.component_base import version
from kubette.component_base.node import hostname
from kubette.machines import addresses, spec
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions.definition import Definition
from kubette.stdx import go_addresses, ip_family

_OF_CONTROL_PLANE = ("/etc/kubernetes/pki/apiserver.key", "/etc/kubernetes/controller-manager.conf")
_OF_NODE = ("/etc/kubernetes/kubelet.conf", "/var/lib/kubelet/config.yaml", "/etc/kubernetes/pki/ca.crt")
_KUBELET_CONFIGS = ("/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubelet-config.yaml")
_VERSION = re.compile(r"(v\d\.\d{1,3}\.\d{1,3})\b")
_IMAGE_TAG = re.compile(rf"kube-\S+:{_VERSION.pattern}")
_DOMAIN = re.compile(r"""^clusterDomain:\s*["']?([a-z0-9][-a-z0-9.]*)""", re.MULTILINE)
_LOOPBACKS = ("127.0.0.1", "::1", "localhost")


@dataclasses.dataclass(frozen=True, slots=True)
class _Reading:
    """A machine as it is today, and what starts its API server and its etcd."""

    machine: spec.Machine
    disk: Disk
    api_server: Definition
    etcd: Definition


def cluster(stored: spec.Cluster, machine_root: Callable[[str], Path]) -> spec.Cluster:
    """Return the cluster as its machines describe it. `as_recorded` gives the record back."""
    record = stored.as_recorded()
    networks = record.networks
    disks = [Disk(machine_root(each.name), (*record.mounts, *each.mounts)) for each in record.machines]
    readings = [_read(record, networks, machine, disk) for machine, disk in zip(record.machines, disks, strict=True)]
    members = _etcd_members(record, readings)
    node_names = collections.Counter(reading.machine.node_name for reading in readings)
    machines = [_among_others(reading.machine, members, node_names) for reading in readings]
    if not any(machine.role == "control-plane" for machine in machines):
        # Much code needs a control plane, and to the user the last one is broken and not gone.
        machines = [dataclasses.replace(machine, role=machine.found.recorded_role) for machine in machines]
    servers = [each for each in readings if each.machine.role == "control-plane" and not each.machine.found.is_reset]
    facts = _cluster_facts(record, servers)
    changed = {name: value for name, value in facts.items() if value and value != getattr(record, name)}
    recorded = {name: getattr(record, name) for name in changed}
    return dataclasses.replace(record, machines=tuple(machines), recorded=recorded, **changed)  # type: ignore[arg-type]


def differ(one: spec.Cluster, other: spec.Cluster) -> bool:
    """Return whether two observations differ. A plain comparison leaves out what was found on each machine."""
    return one != other or [m.found for m in one.machines] != [m.found for m in other.machines]


def _read(record: spec.Cluster, networks: Sequence[ip_family.Network], machine: spec.Machine, disk: Disk) -> _Reading:
    api_server = disk.definition("kube-apiserver")
    has_control_plane = bool(api_server) or any(map(disk.has, _OF_CONTROL_PLANE))
    is_empty = not has_control_plane and not any(map(disk.has, _OF_NODE))
    is_made_by_kubeadm = record.style == "kubeadm" and machine.role != "etcd"
    role = machine.role
    if role != "etcd" and has_control_plane:
        role = "control-plane"
    elif is_made_by_kubeadm and disk.has("/etc/kubernetes/kubelet.conf"):
        role = "worker"
    port = api_server.flag("secure-port")
    found = spec.Found(
        recorded_role=machine.role,
        addresses=addresses.noted(disk, machine, networks),
        node_name=_node_name(disk),
        api_port=int(port) if re.fullmatch("[0-9]{1,5}", port) and 0 < int(port) < 1 << 16 else spec.API_PORT,
        is_reset=is_made_by_kubeadm and machine.name in record.joined and is_empty,
    )
    return _Reading(dataclasses.replace(machine, role=role, found=found), disk, api_server, disk.definition("etcd"))


def _node_name(disk: Disk) -> str:
    override = disk.kubelet_flag("hostname-override")
    name = override if hostname.is_valid(override) else hostname.of_file(disk.text("/etc/hostname"))
    return name.lower()


def _etcd_members(record: spec.Cluster, readings: Sequence[_Reading]) -> set[str]:
    """Return the machines of etcd's members, or none if the disks do not tell."""
    used = " ".join(reading.api_server.flag("etcd-servers") for reading in readings)
    recorded = {member.name for member in record.etcd_members}
    members = [reading for reading in readings if _is_in_use(reading, used, reading.machine.name in recorded)]
    known = [member.machine.address for member in members]
    members += [reading for reading in readings if reading.etcd and _has_joined(reading, known)]
    return {member.machine.name for member in members}


def _has_joined(reading: _Reading, known: Sequence[str]) -> bool:
    """Return whether an etcd has joined the cluster's etcd, and is not one that a learner runs for practice.

    A member that was added by hand names the `known` ones.
    """
    others = [address for address in known if address != reading.machine.address]
    return any(addresses.names(reading.etcd.text, address) for address in others)


def _is_in_use(reading: _Reading, used: str, is_recorded: bool) -> bool:
    """Return whether the machine has an etcd that kubette has set up, or whose address is among those `used`."""
    if not reading.etcd and not is_recorded:
        return False
    machine = reading.machine
    own_servers = reading.api_server.flag("etcd-servers")
    is_used = addresses.names(used, machine.address) or any(addresses.names(own_servers, one) for one in _LOOPBACKS)
    if reading.etcd:
        return is_used or is_recorded
    # Users stop etcd by moving its manifest away, often together with the API server's.
    return (is_used or not reading.api_server) and reading.disk.has("/var/lib/etcd/member")


def _among_others(machine: spec.Machine, members: set[str], node_names: Mapping[str, int]) -> spec.Machine:
    # A kubelet that is given another node's name is broken, and kubette must not drain or delete that node for it.
    node_name = machine.node_name if node_names[machine.node_name] == 1 else machine.name
    found = dataclasses.replace(machine.found, has_etcd=machine.name in members, node_name=node_name)
    return dataclasses.replace(machine, found=found)


def _cluster_facts(record: spec.Cluster, servers: Sequence[_Reading]) -> dict[str, object]:
    """Return fields of the cluster as its control planes have them. A false value leaves the record's."""
    if not servers or not record.abilities.has_network:
        return {}
    first = next((server for server in servers if server.api_server), servers[0])
    disk = first.disk
    domain = _DOMAIN.search(disk.settings(*_KUBELET_CONFIGS))
    pods = disk.definition("kube-controller-manager").flag("cluster-cidr")
    services = first.api_server.flag("service-cluster-ip-range")
    return {
        "kubernetes_version": _newest_release(record, servers),
        "keeps_load_balancer": addresses.names(disk.text(f"/{record.admin_kubeconfig}"), record.load_balancer_address),
        "pod_network": pods != record.pod_network and _usable_networks(record, pods),
        "service_network": services != record.service_network and _usable_networks(record, services),
        "dns_domain": domain and domain[1],
    }


def _newest_release(record: spec.Cluster, servers: Sequence[_Reading]) -> str:
    """Return the newest release. kubeadm, too, calls a cluster upgraded as soon as its first control plane is."""
    # Units have no images, and upstream's programs stay what they are, whatever the manifests call them.
    if record.style != "kubeadm" or "kube-apiserver" in record.upstream_programs:
        return ""
    found = [release for server in servers if (release := _release(server))]
    return str(max(found)) if found else ""


def _release(server: _Reading) -> releases.Release | None:
    """Return the API server's release. If its manifest is broken or missing, use that of the programs beside it."""

    def versions() -> Iterator[str]:
        yield from _IMAGE_TAG.findall(server.api_server.image)
        yield from _IMAGE_TAG.findall(server.disk.definition("kube-controller-manager").image)
        yield from _VERSION.findall(server.disk.text(f"{version.RELEASES_DIRECTORY}/kubelet"))

    return next(filter(releases.is_known, map(releases.parse, versions())), None)


def _usable_networks(record: spec.Cluster, text: str) -> str:
    """Return the networks if the switch can serve them: they have the cluster's families, and leave it room."""
    try:
        networks = [go_addresses.parse_sloppy_cidr(each)[1] for each in ip_family.listed(text)]
    except ValueError:
        return ""
    has_same_families = [ip_family.of(str(network)) for network in networks] == record.families
    is_apart = not any(network.overlaps(own) for network in networks for own in record.networks)
    return ",".join(map(str, networks)) if has_same_families and is_apart else ""
