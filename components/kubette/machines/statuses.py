"""Pure: the types of the supervisor's response to `Status`."""

from collections.abc import Sequence
from typing import TypedDict


class MachineStatus(TypedDict):
    name: str
    role: str
    address: str
    state: str
    pid: int
    startedAt: float
    reason: str


class PortStatus(TypedDict, total=False):
    """A port of the host. A node port has only `port`, `protocol` and possibly `error`."""

    purpose: str
    service: str
    machines: Sequence[str] | None
    targetPort: int
    address: str
    port: int
    protocol: str
    openPort: int
    error: str


class GatewayStatus(TypedDict, total=False):
    """The gateway's last report. Before its first one, only `pid` is present."""

    pid: int
    routes: dict[str, str]
    wayOut: dict[str, str]
    policyRefusal: str
    nodePorts: list[PortStatus]
    failedNodePorts: list[PortStatus]
    ports: list[PortStatus]


class SupervisorStatus(TypedDict):
    name: str
    pid: int
    apiPort: int
    kubernetesVersion: str
    machines: list[MachineStatus]
    gateway: GatewayStatus
    installation: list[str]  # These are the directories of its source and its Python.
