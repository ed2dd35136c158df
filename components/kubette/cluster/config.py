"""The settings of a cluster. They are validated here, once, wherever they come from.

`ClusterConfig` is what the user asks for. `machines.spec.Cluster` is the resulting state, stored in `cluster.json`.
Each field has a plain JSON type and its description in its metadata, and `from_dict` reads a parsed document.
The help of `kubette up` and the reference page are generated from the fields.
"""

# ruff: noqa: RUF009 (`_setting` is `dataclasses.field`)

import dataclasses
import typing
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, Self, TypedDict, TypeVar

from kubette.cluster.errors import ConfigError
from kubette.component_base import version
from kubette.machines import spec

T = TypeVar("T")
Style = Literal["kubeadm", "systemd"]
Etcd = Literal["stacked", "external"]
Runtime = Literal["embedded", "containerd"]
Egress = Literal["auto", "slirp4netns", "relay", "pasta"]

OFFLINE_VARIABLE = "KUBETTE_OFFLINE"
ANY_PORT = 0
_TYPE_NAMES = {int: "an integer", bool: "true or false", str: "a string"}


def _setting(default: T, description: str, *, is_fixed: bool = False) -> T:
    """Declare a field. One that `is_fixed` cannot change after the cluster has been created."""
    return field(default=default, metadata={"description": description, "is_fixed": is_fixed})


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterConfig:
    """The settings of a cluster. Each field is the flag of `kubette up` with the same name.

    A configuration is immutable and always valid: the constructor raises `ConfigError` otherwise.
    """

    name: str | None = _setting(None, "The cluster's name.", is_fixed=True)
    control_planes: int = _setting(1, "Number of control-plane machines.", is_fixed=True)
    workers: int = _setting(2, "Number of worker machines.", is_fixed=True)
    kubernetes_version: str = _setting(
        version.DEFAULT_VERSION, "The Kubernetes release of a new cluster.", is_fixed=True
    )
    style: Style = _setting(
        "kubeadm",
        "How the cluster is set up: kubeadm, or systemd (all processes are units, as in Kubernetes The Hard Way).",
        is_fixed=True,
    )
    runtime: Runtime = _setting(
        "embedded",
        "The container runtime of a new cluster: embedded, or containerd (this computer's, which needs root).",
        is_fixed=True,
    )
    machines_only: bool = _setting(
        False, "Boot the machines and leave kubeadm init and kubeadm join to you.", is_fixed=True
    )
    etcd: Etcd = _setting(
        "stacked",
        f"Where etcd runs: stacked (on the control planes) or external (on its own machine, {spec.ETCD_MACHINE}).",
        is_fixed=True,
    )
    api_port: int | None = _setting(None, "The port of the API on the host's loopback.")
    hollow_nodes: int = _setting(
        0, "Number of additional simulated nodes, which have no machines and run no containers."
    )
    hollow_config: str = _setting("", "A file that defines pools of hollow nodes, and stages for them and their pods.")
    offline: bool | None = _setting(
        None, f"Let no traffic leave this computer. ${OFFLINE_VARIABLE} applies if not given."
    )
    egress: Egress = _setting("auto", "How pods and machines reach the network: auto, slirp4netns, relay, pasta.")
    host_ports: Sequence[int] = _setting(
        (), f"Ports of this computer's loopback that pods may reach, as {spec.HOST_NAME}."
    )

    def __post_init__(self) -> None:
        if hasattr(self.hollow_config, "__fspath__"):
            object.__setattr__(self, "hollow_config", self.hollow_config.__fspath__())
        for setting in dataclasses.fields(self):
            _check_type(setting.name, getattr(self, setting.name), setting.type)
        if self.api_port is not None and not ANY_PORT <= self.api_port <= 65535:
            raise ConfigError(f'invalid argument "{self.api_port}" for "--api-port" flag: must be between 1 and 65535')
        if self.machines_only and self.style != "kubeadm":
            raise ConfigError("--machines-only is for --style kubeadm")
        if self.machines_only and self.etcd == "external":
            raise ConfigError("--machines-only leaves everything to you, also an external etcd")
        try:
            object.__setattr__(self, "host_ports", spec.parse_host_ports(",".join(map(str, self.host_ports))))
            plan(self)
        except spec.SpecError as error:
            raise ConfigError(str(error)) from None

    @classmethod
    def from_dict(cls, settings: Mapping[str, Any]) -> Self:
        """Build a configuration from field names and values. An unknown name raises `ConfigError`."""
        for name in settings:
            if name not in FIELDS:
                raise ConfigError(f'unknown setting "{name}"; the settings are {", ".join(FIELDS)}')
        return cls(**settings)

    def to_dict(self) -> dict[str, Any]:
        """Return the fields that differ from their defaults, in a form that `from_dict` and JSON accept."""
        values = dataclasses.asdict(self)
        return {name: value for name, value in values.items() if value != FIELDS[name].default}


FIELDS = {setting.name: setting for setting in dataclasses.fields(ClusterConfig)}


class Settings(TypedDict, total=False):
    """The fields of `ClusterConfig` as keyword arguments, for type checkers and editors."""

    name: str | None
    control_planes: int
    workers: int
    kubernetes_version: str
    style: Style
    runtime: Runtime
    machines_only: bool
    etcd: Etcd
    api_port: int | None
    hollow_nodes: int
    hollow_config: str
    offline: bool | None
    egress: Egress
    host_ports: Sequence[int]


def _check_type(name: str, value: object, declared: Any) -> None:
    arguments = typing.get_args(declared)
    if typing.get_origin(declared) is Literal:
        if value not in arguments:
            raise ConfigError(f'invalid argument "{value}" for "--{name}" flag: must be one of {", ".join(arguments)}')
    elif typing.get_origin(declared) is Sequence:
        if not isinstance(value, list | tuple):
            raise ConfigError(f"invalid value {value!r} for {name}: must be a list")
        for item in value:
            _check_type(name, item, arguments[0])
    else:
        allowed = arguments or (declared,)
        is_bool_for_int = isinstance(value, bool) and bool not in allowed
        if is_bool_for_int or not isinstance(value, allowed):
            raise ConfigError(f"invalid value {value!r} for {name}: must be {_TYPE_NAMES[allowed[0]]}")


def plan(config: ClusterConfig) -> spec.Cluster:
    """Return the initial state of a cluster with this configuration."""
    cluster = spec.plan(
        spec.DEFAULT_NAME if config.name is None else config.name,
        config.control_planes,
        config.workers,
        config.kubernetes_version,
        config.style,
        config.api_port or spec.API_PORT,
        config.etcd,
    )
    cluster = dataclasses.replace(
        cluster,
        by_hand=config.machines_only,
        runtime=config.runtime,
        offline=bool(config.offline),
        way_out=config.egress,
        host_ports=tuple(config.host_ports),
    )
    return spec.with_hollow_nodes(cluster, config.hollow_nodes)


def stored_settings(cluster: spec.Cluster) -> dict[str, Any]:
    """Return the settings of an existing cluster. The path of `hollow_config` is not stored, only its content."""
    return {
        "name": cluster.name,
        "control_planes": len(cluster.control_planes),
        "workers": len(cluster.workers),
        "kubernetes_version": cluster.kubernetes_version,
        "style": cluster.style,
        "runtime": cluster.runtime,
        "machines_only": cluster.by_hand,
        "etcd": "external" if cluster.external_etcd else "stacked",
        "api_port": cluster.api_port,
        "hollow_nodes": cluster.hollow_nodes,
        "offline": cluster.offline,
        "egress": cluster.egress,
        "host_ports": cluster.host_ports,
    }


def changed(cluster: spec.Cluster, changes: Mapping[str, Any]) -> spec.Cluster:
    """Return an existing cluster's state with some settings changed.

    A new value for a fixed setting is refused, not ignored. The API port is left to whoever opens it.
    """
    wanted = ClusterConfig.from_dict(changes)
    settings = stored_settings(cluster)
    for name, current in settings.items():
        value = getattr(wanted, name)
        if name not in changes or value is None:
            continue
        if FIELDS[name].metadata["is_fixed"] and value != current:
            raise ConfigError(
                f'cluster "{cluster.name}" exists with --{name.replace("_", "-")}={current}, not {value}; '
                'remove it with "kubette down --purge", or start another with --name'
            )
        settings[name] = value
    if settings["offline"] and "egress" in changes:
        raise ConfigError(f'cluster "{cluster.name}" is offline: --egress needs --offline=false')
    cluster = dataclasses.replace(
        cluster,
        offline=settings["offline"],
        way_out=settings["egress"],
        host_ports=settings["host_ports"],
    )
    try:
        return spec.with_hollow_nodes(cluster, settings["hollow_nodes"])
    except spec.SpecError as error:
        raise ConfigError(str(error)) from None
