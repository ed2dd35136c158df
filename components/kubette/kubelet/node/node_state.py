"""Holds the kubelet's state of its own node, which pods, volumes, eviction and the status all read.

`node_agent` reports this state.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.cri.runtime_state import Abilities
from kubette.kubelet.decisions import admission, eviction, sysctls
from kubette.kubelet.node import machine, node_addresses, node_status

SHUTTING_DOWN = admission.Rejection("NodeShutdown", "Pod was rejected as the node is shutting down.")


@dataclass(frozen=True, slots=True)
class DeviceCount:
    """The devices of one device plugin."""

    total: int
    healthy: int
    in_use: int


class NodeState:
    """The state of this node. Each field that changes has one writer, which then sets `changed`."""

    def __init__(self, config: Config, client: Client | None) -> None:
        self._config = config
        self.name = config.node_name
        self.machine = machine.read(config.root_dir)
        self.addresses = node_addresses.choose(config.node_ips, config.node_name)
        self.pods_max = config.pods_max(self.machine.cpus)
        self.reserved = config.system_reserved, config.kube_reserved
        self.informer = (
            Informer(client, resources.NODES, field_selector=f"metadata.name={self.name}") if client else None
        )
        self.runtime_conditions: dict[str, tuple[bool, str, str]] = {}  # written by node_agent
        self.abilities = Abilities()  # written by node_agent
        self.pressure = eviction.PressureState(config.pressure_transition_s)  # written by eviction_manager
        # This has only the thresholds that evict, and is also written by eviction_manager.
        self.evicting = eviction.PressureState(config.pressure_transition_s)
        self.shutting_down = False  # written by node_shutdown
        self.devices: dict[str, DeviceCount] = {}  # written by devices/assignments
        self.changed = asyncio.Event()

    def registered(self) -> k8s.Node | None:
        """Return the Node object as the API server has it."""
        return self.informer.get(self.name) if self.informer is not None else None

    def labels(self) -> Mapping[str, str]:
        """Return the Node's labels, or before its registration those that it will get."""
        own = node_status.default_labels(self._config.hostname, self.machine.architecture)
        return meta.labels(self.registered() or {}) or {**own, **self._config.node_labels}

    def allocatable(self) -> Mapping[str, str]:
        """Return the machine's resources for pods, and the extended resources that were added to the node's status."""
        own = node_status.allocatable(self.machine, self.pods_max, self.reserved, self._config.eviction_hard)
        # Pods keep their devices while these are unhealthy, as they all are after a restart of the kubelet.
        devices = {name: str(max(count.healthy, count.in_use)) for name, count in self.devices.items()}
        return {**node_status.extended_resources((self.registered() or {}).get("status") or {}), **devices, **own}

    def network_error(self) -> str:
        """Return why pods cannot have a network, or an empty string."""
        return node_status.network_error(self.runtime_conditions.get("NetworkReady"))

    def admit(self, pod: k8s.Pod, others: list[k8s.Pod], counts_resources: bool) -> admission.Rejection | None:
        """Return why the pod cannot run here beside the others, or None."""
        if self.shutting_down:
            return SHUTTING_DOWN
        node = self.registered() or {"metadata": {"name": self.name, "labels": dict(self.labels())}}
        allowed_sysctls = [*self._config.unsafe_sysctls, *sysctls.added_in(version.major_minor())]
        return admission.admit(pod, others, node, self.allocatable(), allowed_sysctls, counts_resources)
