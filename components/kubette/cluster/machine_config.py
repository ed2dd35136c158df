"""The settings of one machine, and its place in a cluster: its name and its address."""

# ruff: noqa: RUF009 (`setting` is `dataclasses.field`)

import dataclasses
import itertools
import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from kubette.apimachinery import names, quantity
from kubette.cluster import label_syntax, setting_types
from kubette.cluster.errors import ConfigError
from kubette.cluster.setting_types import Text, parsed, setting
from kubette.machines import attachments, spec

Role = Literal["control-plane", "worker"]
MEMORY_BYTES_MIN = 256 << 20  # The kubelet holds back 100 MiB, and the cluster's own pods request some more.
_RESERVED_NAMES = ("localhost", "loadbalancer")


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineConfig:
    """The settings of one machine: an item of `ClusterConfig.machines`, or the argument of `Cluster.add_machine`.

    The constructor raises `ConfigError` for an invalid value.
    """

    role: Role = setting("worker", "What the machine is: control-plane or worker.", is_fixed=True)
    name: str | None = setting(
        None, "The name of the machine and its node. The default is the next free one, such as node03.", is_fixed=True
    )
    labels: Mapping[str, Text] = setting({}, "Labels of the node.", is_fixed=True)
    taints: Sequence[str] | None = setting(
        None, "Taints of the node, as KEY[=VALUE]:EFFECT. They replace a control plane's usual taint.", is_fixed=True
    )
    mounts: Sequence[str] = setting((), f"Host paths on this machine, as {attachments.MOUNT_SYNTAX}.")
    ports: Sequence[str] = setting((), f"Host ports that lead to this machine, as {attachments.PORT_SYNTAX}.")
    cpus: int | None = setting(None, "The number of CPUs that the node reports. The default is the host's.")
    memory: str | None = setting(None, "The memory that the node reports, such as 4Gi. The default is the host's.")
    kubeadm_patches: Sequence[Mapping[str, Any]] = setting(
        (), "Patches of kubeadm's configuration for this machine.", is_fixed=True
    )

    def __post_init__(self) -> None:
        given = {field.name: getattr(self, field.name) for field in dataclasses.fields(self)}
        values = setting_types.checked_fields(MachineConfig, given)
        values["labels"] = setting_types.texts(self.labels)
        values["mounts"] = normalized_mounts(self.mounts)
        values["ports"] = normalized_ports(self.ports)
        if self.memory is not None:
            values["memory"] = str(quantity.of(parsed("memory", self.memory, _parse_memory), quantity.BINARY_SI))
        for name, value in values.items():
            object.__setattr__(self, name, value)
        if self.name is not None:
            parsed("a machine's name", self.name, _check_name)
        for key, value in values["labels"].items():
            parsed("labels", f"{key}={value}", label_syntax.check_label)
        for taint in self.taints or ():
            parsed("taints", taint, label_syntax.parse_taint)
        if self.cpus is not None and self.cpus < 1:
            raise ConfigError(f"invalid value {self.cpus} for cpus: must be at least 1")

    def __hash__(self) -> int:
        return hash((self.role, self.name))


def normalized_mounts(texts: Iterable[str], directory: str = "") -> tuple[str, ...]:
    """Return mounts with absolute host paths. A relative one starts at `directory`, or else at the current one."""
    result: dict[str, str] = {}
    for text in texts:
        mount = parsed("mounts", text, attachments.parse_mount)
        if mount.machine_path in result:
            raise ConfigError(f"two mounts have the target {mount.machine_path}")
        host_path = os.path.abspath(os.path.join(directory, os.path.expanduser(mount.host_path)))
        result[mount.machine_path] = str(dataclasses.replace(mount, host_path=host_path))
    return tuple(result.values())


def normalized_ports(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(str(parsed("ports", text, attachments.parse_port)) for text in texts)


def _check_name(name: str) -> None:
    if problems := names.dns1123_label(name):
        raise ValueError(problems[0])
    if name in _RESERVED_NAMES:
        raise ValueError("that name is reserved")


def _parse_memory(text: str) -> int:
    amount = quantity.parse(text).value
    if amount < MEMORY_BYTES_MIN:
        raise ValueError(f"must be at least {MEMORY_BYTES_MIN >> 20}Mi")
    return amount


def placed(wanted: Sequence[MachineConfig], present: Sequence[spec.Machine] = ()) -> tuple[spec.Machine, ...]:
    """Return the wanted machines with names and addresses that those `present` do not have."""
    taken = {name for machine in present for name in (machine.name, machine.node_name)}
    for config in wanted:
        if config.name in taken:
            raise ConfigError(f'there is already a machine "{config.name}"')
        if config.name:
            taken.add(config.name)
    used = {index for machine in present for index in machine.indexes_in_use}
    indexes = (index for index in itertools.count() if index not in used)
    free_names = {role: itertools.filterfalse(taken.__contains__, _names(role)) for role in ("control-plane", "worker")}
    return tuple(_machine(config, config.name or next(free_names[config.role]), next(indexes)) for config in wanted)


def _names(role: str) -> Iterable[str]:
    if role == "worker":
        return (f"node{number:02d}" for number in itertools.count(1))
    return itertools.chain(["controlplane"], (f"controlplane{number:02d}" for number in itertools.count(2)))


def _machine(config: MachineConfig, name: str, index: int) -> spec.Machine:
    return spec.Machine(
        name=name,
        role=config.role,
        index=index,
        labels=setting_types.texts(config.labels),
        taints=None if config.taints is None else tuple(config.taints),
        mounts=tuple(map(attachments.parse_mount, config.mounts)),
        ports=tuple(map(attachments.parse_port, config.ports)),
        cpus=config.cpus or 0,
        memory_bytes=_parse_memory(config.memory) if config.memory else 0,
        kubeadm_patches=tuple(config.kubeadm_patches),
    )


def of_machine(machine: spec.Machine) -> MachineConfig:
    """Return the settings of an existing node."""
    return MachineConfig(
        role="control-plane" if machine.role == "control-plane" else "worker",
        name=machine.name,
        labels=machine.labels,
        taints=machine.taints,
        mounts=[str(mount) for mount in machine.mounts],
        ports=[str(port) for port in machine.ports],
        cpus=machine.cpus or None,
        memory=str(machine.memory_bytes) if machine.memory_bytes else None,
        kubeadm_patches=machine.kubeadm_patches,
    )


def changed(machine: spec.Machine, wanted: MachineConfig) -> spec.Machine:
    """Return an existing machine with new settings. A new value for a fixed setting is refused."""
    if wanted.role == machine.found.recorded_role:  # The user may have given the machine the other role since.
        wanted = dataclasses.replace(wanted, role=of_machine(machine).role)
    current = of_machine(machine)
    for field in dataclasses.fields(MachineConfig):
        is_same = getattr(wanted, field.name) == getattr(current, field.name)
        if field.metadata["is_fixed"] and field.name != "name" and not is_same:
            raise ConfigError(
                f'machine "{machine.name}" exists, and its setting {setting_types.camel_case(field.name)} cannot '
                f'change; remove the machine first, with "kubette machine remove {machine.name}"'
            )
    configured = _machine(wanted, machine.name, machine.index)
    return dataclasses.replace(configured, release=machine.release, found=machine.found)
