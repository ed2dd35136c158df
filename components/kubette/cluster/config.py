"""The settings of a cluster. They are validated here, once, wherever they come from.

`ClusterConfig` is what the user asks for. `machines.spec.Cluster` is the resulting state, stored in `cluster.json`.
Each field has a plain JSON type and its description in its metadata, and `from_dict` reads a parsed document.
The help of `kubette up` and the reference page are generated from the fields.
"""

# ruff: noqa: RUF009 (`setting` is `dataclasses.field`)

import dataclasses
import functools
import ipaddress
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, Self, TypedDict

from kubette.cluster import address_plan, copy_settings, machine_config, release_setting, setting_types
from kubette.cluster.errors import ConfigError
from kubette.cluster.machine_config import MachineConfig, Role
from kubette.cluster.setting_types import Text, parsed, setting
from kubette.cluster.upstream import source
from kubette.machines import attachments, spec
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4, Family

Style = Literal["kubeadm", "systemd"]
Etcd = Literal["stacked", "external"]
Runtime = Literal["embedded", "containerd"]
Egress = Literal["auto", "slirp4netns", "relay", "pasta"]
ApiAddress = Literal["127.0.0.1", "0.0.0.0"]
ProxyMode = Literal["auto", "iptables", "nftables", "userspace", "none"]
IpFamily = Literal["ipv4", "ipv6", "dual"]
Component = Literal["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet"]

OFFLINE_VARIABLE = "KUBETTE_OFFLINE"
ANY_PORT = 0
COUNTS: dict[str, Role] = {"control_planes": "control-plane", "workers": "worker"}
SHAPE = (*COUNTS, "machines")  # The settings that say which machines there are.


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterConfig:
    """The settings of a cluster. Each field is a key of the configuration file, and many are flags of `kubette up`.

    A configuration is immutable and always valid: the constructor raises `ConfigError` otherwise.
    """

    name: str | None = setting(None, "The cluster's name.", is_fixed=True)
    control_planes: int = setting(
        1, "Number of control-plane machines. A higher number adds machines to an existing cluster."
    )
    workers: int = setting(2, "Number of worker machines. A higher number adds machines to an existing cluster.")
    kubernetes_version: str = setting(
        release_setting.DEFAULT,
        "The Kubernetes release of a new cluster. 1.36 means the newest patch of that line.",
        is_fixed=True,
    )
    upstream: str = setting(
        "",
        "Run upstream's programs in a new cluster: a directory that has them, or a release to download (v1.36.5).",
        is_fixed=True,
    )
    style: Style = setting(
        "kubeadm",
        "How the cluster is set up: kubeadm, or systemd (all processes are units, as in Kubernetes The Hard Way).",
        is_fixed=True,
    )
    runtime: Runtime = setting(
        "embedded",
        "The container runtime of a new cluster: embedded, or containerd (this computer's, which needs root).",
        is_fixed=True,
    )
    machines_only: bool = setting(
        False, "Boot the machines and leave kubeadm init and kubeadm join to you.", is_fixed=True
    )
    etcd: Etcd = setting(
        "stacked",
        f"Where etcd runs: stacked (on the control planes) or external (on its own machine, {spec.ETCD_MACHINE}).",
        is_fixed=True,
    )
    api_port: int | None = setting(None, "The port of the API on the host's loopback. 0 means any free port.")
    hollow_nodes: int = setting(
        0, "Number of additional simulated nodes, which have no machines and run no containers."
    )
    hollow_config: str = setting("", "A file that defines pools of hollow nodes, and stages for them and their pods.")
    offline: bool | None = setting(
        None, f"Let no traffic leave this computer. ${OFFLINE_VARIABLE} applies if not given."
    )
    egress: Egress = setting("auto", "How pods and machines reach the network: auto, slirp4netns, relay, pasta.")
    host_ports: Sequence[int] = setting(
        (), f"Ports of this computer's loopback that pods may reach, as {spec.HOST_NAME}."
    )
    host_login: bool = setting(
        False, "Let all pods pull images with this computer's registry logins, such as those of docker login."
    )
    mounts: Sequence[str] = setting((), f"Host paths on every machine, as {attachments.MOUNT_SYNTAX}.")
    ports: Sequence[str] = setting((), f"Host ports that lead to the nodes, as {attachments.PORT_SYNTAX}.")
    listen_address: str = setting(attachments.LOOPBACK, "The host's address for node ports and load balancers.")
    api_address: ApiAddress = setting(
        "127.0.0.1", "The host's address for the API. With 0.0.0.0, other computers can reach it."
    )
    context: str = setting("", "The kubeconfig context. The default is kubette-NAME.", is_fixed=True)
    machines: Sequence[MachineConfig] = setting((), "The machines, if they need settings of their own.")
    ip_family: IpFamily = setting(
        "ipv4", "The addresses of a new cluster: ipv4, ipv6, or dual for both.", is_fixed=True
    )
    machine_network: str = setting(
        "",
        f"The addresses of machines. The default is {spec.MACHINE_NETWORK}, or another if that is in use.",
        is_fixed=True,
    )
    pod_network: str = setting(
        spec.POD_NETWORK, "The addresses of pods. Each node takes a /24, or a /64 of IPv6.", is_fixed=True
    )
    service_network: str = setting(spec.SERVICE_NETWORK, "The addresses of Services.", is_fixed=True)
    dns_domain: str = setting(spec.DNS_DOMAIN, "The DNS domain of Services.", is_fixed=True)
    dns_search: Sequence[str] = setting((), "The search domains of the machines.", is_fixed=True)
    proxy_mode: ProxyMode = setting(
        "auto",
        "The mode of kube-proxy. With auto, it takes the first that works. With none, it is left out.",
        is_fixed=True,
    )
    feature_gates: Mapping[str, bool] = setting({}, "Feature gates of all components.", is_fixed=True)
    runtime_config: Mapping[str, Text] = setting({}, "The API server's --runtime-config.", is_fixed=True)
    extra_args: Mapping[Component, Mapping[str, Text]] = setting(
        {}, "Flags for each component, without their dashes.", is_fixed=True
    )
    kubeadm_patches: Sequence[Mapping[str, Any]] = setting(
        (), "Patches of kubeadm's configuration and of the static pods.", is_fixed=True
    )
    containerd_patches: Sequence[str] = setting(
        (), "Settings for the config.toml of each machine, as TOML.", is_fixed=True
    )
    disable_default_cni: bool = setting(
        False, "Leave the pod network to you: nodes are NotReady until you install a CNI plugin.", is_fixed=True
    )
    from_: Sequence[str] = setting(
        (),
        "Make the cluster a harmless copy of another one, from a backup of its database, its encryption configuration, "
        "or a file, directory or archive of its objects.",
        is_fixed=True,
    )
    accept_incomplete: bool = setting(
        False, "Accept a copy that is not whole, such as one from a dump without Secrets. Otherwise that is an error."
    )

    def __post_init__(self) -> None:
        given = {name: getattr(self, name) for name in FIELDS}
        given["kubernetes_version"] = release_setting.as_text(self.kubernetes_version)
        given["from_"] = copy_settings.as_list(self.from_)
        if isinstance(given["hollow_config"], os.PathLike):
            given["hollow_config"] = os.fspath(given["hollow_config"])
        if isinstance(given["upstream"], os.PathLike):
            given["upstream"] = os.path.abspath(os.path.expanduser(given["upstream"]))
        for name, value in _normalized(setting_types.checked_fields(ClusterConfig, given)).items():
            object.__setattr__(self, name, value)
        if self.api_port is not None and not ANY_PORT <= self.api_port <= 65535:
            raise ConfigError(f'invalid argument "{self.api_port}" for "--api-port" flag: must be between 0 and 65535')
        if self.machines_only and self.etcd == "external":
            raise ConfigError("--machines-only leaves everything to you, also an external etcd")
        try:
            cluster = plan(self)
        except spec.SpecError as error:
            raise ConfigError(str(error)) from None
        check_compatible(cluster)

    def __hash__(self) -> int:
        return hash((self.name, self.control_planes, self.workers, self.kubernetes_version))

    @classmethod
    def from_dict(cls, settings: Mapping[str, Any]) -> Self:
        """Build a configuration from field names and values. An unknown name raises `ConfigError`."""
        for name in settings:
            if name not in FIELDS:
                raise ConfigError(setting_types.unknown_key(name, list(FIELDS)))
        if settings.get("from_"):
            # Only here can a default be told from the same value given.
            copy_settings.check({name: settings[name] for name in copy_settings.FIXED if name in settings})
        if settings.get("machines"):
            shape = {name: settings[name] for name in SHAPE if name in settings}
            settings = {**settings, **_settled_shape(setting_types.checked_fields(ClusterConfig, shape))}
        return cls(**settings)

    def to_dict(self) -> dict[str, Any]:
        """Return the fields that differ from their defaults, in a form that `from_dict` and JSON accept.

        A `kubernetes_version` that was given is always included, because it must agree with `upstream`.
        """
        values = setting_types.non_defaults(self)
        if release_setting.is_given(self.kubernetes_version):
            values["kubernetes_version"] = self.kubernetes_version
        defaults = {"pod_network": address_plan.POD_NETWORKS, "service_network": address_plan.SERVICE_NETWORKS}
        for name, networks in defaults.items():
            if values.get(name) == address_plan.completed(networks[IPV4], self.ip_family, networks):
                del values[name]
        if self.machines:
            values["machines"] = tuple(map(setting_types.non_defaults, self.machines))
        return values


FIELDS = {field.name: field for field in dataclasses.fields(ClusterConfig)}


class Settings(TypedDict, total=False):
    """The fields of `ClusterConfig` as keyword arguments, for type checkers and editors."""

    name: str | None
    control_planes: int
    workers: int
    kubernetes_version: str
    upstream: str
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
    host_login: bool
    mounts: Sequence[str]
    ports: Sequence[str]
    listen_address: str
    api_address: ApiAddress
    context: str
    machines: Sequence[MachineConfig]
    ip_family: IpFamily
    machine_network: str
    pod_network: str
    service_network: str
    dns_domain: str
    dns_search: Sequence[str]
    proxy_mode: ProxyMode
    feature_gates: Mapping[str, bool]
    runtime_config: Mapping[str, Text]
    extra_args: Mapping[Component, Mapping[str, Text]]
    kubeadm_patches: Sequence[Mapping[str, Any]]
    containerd_patches: Sequence[str]
    disable_default_cni: bool
    from_: Sequence[str]
    accept_incomplete: bool


def _normalized(given: dict[str, Any]) -> dict[str, Any]:
    """Return all fields in their canonical form, so that equal configurations compare equal."""
    values = dict(given)
    if given["from_"]:
        copy_settings.check({name: value for name, value in given.items() if value != FIELDS[name].metadata["default"]})
        values |= {**copy_settings.FIXED, "from_": copy_settings.normalized(given["from_"])}
    try:
        values["host_ports"] = spec.parse_host_ports(",".join(map(str, given["host_ports"])))
    except spec.SpecError as error:
        raise ConfigError(str(error)) from None
    values["kubernetes_version"] = release_setting.normalized(given["kubernetes_version"])
    values["hollow_config"] = os.path.expanduser(given["hollow_config"])
    values["upstream"] = source.normalized(given["upstream"])
    values["mounts"] = machine_config.normalized_mounts(given["mounts"])
    values["ports"] = machine_config.normalized_ports(given["ports"])
    values["listen_address"] = parsed("the listen address", given["listen_address"], attachments.parse_address)
    values |= _settled_networks(given)
    for domain in (given["dns_domain"], *given["dns_search"]):
        parsed("a DNS domain", domain, address_plan.parse_domain)
    values["runtime_config"] = setting_types.texts(given["runtime_config"])
    values["extra_args"] = {name: setting_types.texts(flags) for name, flags in given["extra_args"].items()}
    if given["machines"]:
        # A constructor cannot tell a default from the same number given, so a default yields to the list.
        counts = {name: given[name] for name in COUNTS if given[name] != FIELDS[name].default}
        values |= _settled_shape({"machines": given["machines"], **counts})
    return values


def _settled_networks(given: Mapping[str, Any]) -> dict[str, str]:
    def settled(name: str, defaults: Mapping[Family, str]) -> str:
        complete = functools.partial(address_plan.completed, family=given["ip_family"], defaults=defaults)
        return parsed(f"the {name} network", given[f"{name}_network"], complete)

    machines = given["machine_network"]
    return {
        "pod_network": settled("pod", address_plan.POD_NETWORKS),
        "service_network": settled("service", address_plan.SERVICE_NETWORKS),
        "machine_network": machines and parsed("the machines' network", machines, address_plan.parse_network),
    }


def _settled_shape(shape: Mapping[str, Any]) -> dict[str, Any]:
    """Return a list of machines and counts that agree. A higher count adds plain machines to the list."""
    listed = [one if isinstance(one, MachineConfig) else MachineConfig(**one) for one in shape["machines"]]
    result: dict[str, Any] = {"machines": ()}
    for name, role in COUNTS.items():
        of_role = [machine for machine in listed if machine.role == role]
        count = shape.get(name, max(len(of_role), 1) if role == "control-plane" else len(of_role))
        if not len(of_role) <= count <= spec.MACHINES_MAX:
            raise ConfigError(f"--{name.replace('_', '-')} is {count}, but the list of machines has {len(of_role)}")
        result["machines"] += (*of_role, *[MachineConfig(role=role)] * (count - len(of_role)))
        result[name] = count
    return result


def plan(config: ClusterConfig, taken: Sequence[ip_family.Network] = ()) -> spec.Cluster:
    """Return the initial state of a cluster with this configuration. Its machines avoid the networks `taken`."""
    cluster = spec.plan(
        spec.DEFAULT_NAME if config.name is None else config.name,
        config.control_planes,
        config.workers,
        release_setting.resolved(config.kubernetes_version),
        config.style,
        config.api_port or spec.API_PORT,
        config.etcd,
    )
    if config.machines:
        etcd = (cluster.external_etcd,) if cluster.external_etcd else ()
        cluster = dataclasses.replace(cluster, machines=machine_config.placed(config.machines, etcd) + etcd)
    components = spec.Components(
        feature_gates=config.feature_gates,
        runtime_config=setting_types.texts(config.runtime_config),
        extra_args={name: setting_types.texts(flags) for name, flags in config.extra_args.items()},
        kubeadm_patches=list(config.kubeadm_patches),
        proxy_mode=config.proxy_mode,
    )
    cluster = dataclasses.replace(
        cluster,
        by_hand=config.machines_only,
        runtime=config.runtime,
        upstream=config.upstream,
        context_name=config.context,
        pod_network=config.pod_network,
        service_network=config.service_network,
        dns_domain=config.dns_domain,
        dns_search=tuple(config.dns_search),
        components=components,
        containerd_patches=tuple(config.containerd_patches),
        has_default_cni=not config.disable_default_cni,
        copied_from=tuple(config.from_),
        inputs_fingerprint=copy_settings.fingerprint(config.from_) if config.from_ else "",
    )
    cluster = _with_changeable(cluster, {name: getattr(config, name) for name in FIELDS})
    for network in ip_family.listed(config.pod_network):
        if network not in (*address_plan.POD_NETWORKS.values(), *ip_family.listed(cluster.pod_network)):
            prefix = spec.NODE_PREFIX[ipaddress.ip_network(network).version]
            raise ConfigError(f"the pod network {network} is too small: each node takes a /{prefix}")
    machine_network = address_plan.machine_network(cluster, config.machine_network, taken)
    return dataclasses.replace(cluster, machine_network=machine_network)


def _with_changeable(cluster: spec.Cluster, settings: Mapping[str, Any]) -> spec.Cluster:
    """Apply the settings that can change at each start. Raises SpecError."""
    if settings["host_login"] and cluster.has_containerd:
        raise spec.SpecError("--host-login needs the embedded runtime, because containerd pulls on the machines")
    cluster = dataclasses.replace(
        cluster,
        offline=bool(settings["offline"]),
        egress=settings["egress"],
        host_ports=tuple(settings["host_ports"]),
        host_login=settings["host_login"],
        mounts=tuple(map(attachments.parse_mount, settings["mounts"])),
        ports=tuple(map(attachments.parse_port, settings["ports"])),
        listen_address=settings["listen_address"],
        api_address=settings["api_address"],
    )
    return spec.with_hollow_nodes(cluster, settings["hollow_nodes"])


def check_compatible(cluster: spec.Cluster) -> None:
    """Raise ConfigError for settings that are valid alone but contradict each other."""
    address_plan.check(cluster)
    has_patches = cluster.components.kubeadm_patches or any(machine.kubeadm_patches for machine in cluster.machines)
    if has_patches and cluster.style != "kubeadm":
        raise ConfigError("kubeadm patches are for --style kubeadm")
    if cluster.components.proxy_mode == "none" and cluster.style != "kubeadm":
        raise ConfigError("the proxy mode none is for --style kubeadm; disable the unit kube-proxy instead")
    if cluster.containerd_patches:
        _check_containerd_patches(cluster)
    if cluster.external_etcd and "etcd" in cluster.components.extra_args:
        raise ConfigError(
            "extra arguments of etcd are for a stacked etcd; edit the unit on the machine of an external one"
        )
    configures_nodes = any(machine.labels or machine.taints for machine in cluster.machines)
    configures_programs = cluster.components != spec.Components() or cluster.dns_domain != spec.DNS_DOMAIN
    if cluster.by_hand and (has_patches or configures_nodes or configures_programs):
        raise ConfigError(
            "--machines-only leaves kubeadm to you, so it takes no labels, taints, patches or settings of components"
        )


def _check_containerd_patches(cluster: spec.Cluster) -> None:
    from kubette.machines.disk import containerd_files

    try:
        containerd_files.check_patches(cluster)
    except ValueError as error:
        raise ConfigError(f"cannot patch containerd's configuration: {error}") from None


def stored_settings(cluster: spec.Cluster) -> dict[str, Any]:
    """Return the settings of an existing cluster. The path of `hollow_config` is not stored, only its content."""
    plain = spec.plan(cluster.name, len(cluster.control_planes), len(cluster.workers), cluster.kubernetes_version)
    nodes = () if cluster.nodes == plain.machines else cluster.nodes
    is_usual_network = cluster.machine_network == address_plan.machine_network(cluster)
    return {
        "name": cluster.name,
        "control_planes": len(cluster.control_planes),
        "workers": len(cluster.workers),
        "kubernetes_version": cluster.kubernetes_version,
        "upstream": cluster.upstream,
        "style": cluster.style,
        "runtime": cluster.runtime,
        "machines_only": cluster.by_hand,
        "etcd": "external" if cluster.external_etcd else "stacked",
        "api_port": cluster.api_port,
        "hollow_nodes": cluster.hollow_nodes,
        "offline": cluster.offline,
        "egress": cluster.egress,
        "host_ports": cluster.host_ports,
        "host_login": cluster.host_login,
        "mounts": tuple(map(str, cluster.mounts)),
        "ports": tuple(map(str, cluster.ports)),
        "listen_address": cluster.listen_address,
        "api_address": cluster.api_address,
        "context": cluster.context_name,
        "machines": tuple(map(machine_config.of_machine, nodes)),
        "ip_family": address_plan.family_name(cluster),
        "machine_network": "" if is_usual_network else cluster.machine_network,
        "containerd_patches": cluster.containerd_patches,
        "pod_network": cluster.pod_network,
        "service_network": cluster.service_network,
        "dns_domain": cluster.dns_domain,
        "dns_search": cluster.dns_search,
        "disable_default_cni": not cluster.has_default_cni,
        "from_": cluster.copied_from,
        **dataclasses.asdict(cluster.components),
        "kubeadm_patches": tuple(cluster.components.kubeadm_patches),
    }


def changed(cluster: spec.Cluster, changes: Mapping[str, object]) -> spec.Cluster:
    """Return an existing cluster's record with some settings changed.

    A new value for a fixed setting is refused, not ignored. If the user has changed such a setting on the machines,
    both its present and its first value pass. The API port is left to whoever opens it, and machines that the cluster
    lacks are left to `missing_machines`.
    """
    wanted = _wanted(cluster, changes)
    if changes.get("from_"):
        _check_inputs(cluster, wanted.from_)
    record = cluster.as_recorded()
    settings = stored_settings(record)
    for name in [name for name in settings if name in changes]:
        value = getattr(wanted, name)
        if value is None:
            continue
        if not FIELDS[name].metadata["is_fixed"]:
            settings[name] = value
        elif not _has_setting(cluster, name, value) and not _has_setting(record, name, value):
            raise ConfigError(
                f'cluster "{cluster.name}" exists with {_shown(name, _setting(cluster, name))}, not {value}; '
                'remove it with "kubette down --purge", or start another with --name'
            )
    if settings["offline"] and "egress" in changes:
        raise ConfigError(f'cluster "{cluster.name}" is offline: --egress needs --offline=false')
    missing_machines(cluster, changes)
    listed = _listed_machines(wanted)
    machines = [machine_config.changed(m, listed[m.name]) if m.name in listed else m for m in cluster.machines]
    try:
        record = _with_changeable(dataclasses.replace(cluster, machines=tuple(machines)).as_recorded(), settings)
    except spec.SpecError as error:
        raise ConfigError(str(error)) from None
    address_plan.check(record)
    return record


def _check_inputs(cluster: spec.Cluster, paths: Sequence[str]) -> None:
    """Refuse to start a cluster in the place of a new copy. A script would take that for a check of its new backup."""
    if cluster.inputs_fingerprint == copy_settings.fingerprint(paths):
        return
    what = "is a copy of other files, or of their earlier content" if cluster.is_copy else "is not a copy"
    raise ConfigError(
        f'cluster "{cluster.name}" exists, and {what}; start it without --from, remove it with '
        f'"kubette down --name {cluster.name} --purge", or choose another --name'
    )


def outdated(cluster: spec.Cluster, changes: Mapping[str, object]) -> list[str]:
    """Return a sentence for each setting that was right until the user changed the cluster on its machines."""
    wanted = _wanted(cluster, changes)
    record = cluster.as_recorded()
    notes = []
    for name in [name for name in (*cluster.recorded, *COUNTS) if name in changes]:
        value = getattr(wanted, name)
        if _has_setting(record, name, value) and not _has_setting(cluster, name, value):
            present = _shown(name, _setting(cluster, name))
            notes.append(f"The cluster was changed on its machines, and keeps {present} instead of {value}.")
    return notes


def _setting(cluster: spec.Cluster, name: str) -> Any:
    return cluster.machine_network if name == "machine_network" else stored_settings(cluster)[name]


def _has_setting(cluster: spec.Cluster, name: str, value: Any) -> bool:
    current = _setting(cluster, name)
    if name == "kubernetes_version":
        return release_setting.allows(value, current)
    if name == "machine_network":
        return set(ip_family.listed(value)) <= set(ip_family.listed(current))
    return bool(value == current)


def missing_machines(cluster: spec.Cluster, changes: Mapping[str, Any]) -> list[MachineConfig]:
    """Return the machines that the settings ask for and the cluster lacks. Settings never remove a machine."""
    wanted = _wanted(cluster, changes)
    if listed := _listed_machines(wanted):
        for machine in cluster.staying:
            if listed.pop(machine.name, None) is None:
                raise ConfigError(
                    f'cluster "{cluster.name}" has a machine "{machine.name}" that the settings do not list; '
                    f'"kubette machine remove {machine.name}" removes it'
                )
        return list(listed.values())
    missing = []
    for name, role in COUNTS.items():
        current = sum(machine.role == role for machine in cluster.staying)
        count = changes.get(name, current)
        # The command that made the cluster still starts it after the user has given a machine the other role.
        if count == sum(machine.role == role for machine in cluster.as_recorded().staying):
            continue
        if count < current:
            raise ConfigError(
                f'cluster "{cluster.name}" exists with {_shown(name, current)}, not {count}; '
                '"kubette machine remove NAME" removes a machine'
            )
        missing += [MachineConfig(role=role)] * (count - current)
    return missing


def _wanted(cluster: spec.Cluster, changes: Mapping[str, object]) -> ClusterConfig:
    """Check changed settings. They can be judged only together with the cluster's family and its inputs."""
    return ClusterConfig.from_dict(
        {"ip_family": address_plan.family_name(cluster), "from_": cluster.copied_from, **changes}
    )


def _listed_machines(config: ClusterConfig) -> dict[str, MachineConfig]:
    return {machine.name: machine_config.of_machine(machine) for machine in machine_config.placed(config.machines)}


def _shown(name: str, value: object) -> str:
    if name == "upstream" and not value:
        return "kubette's programs"
    is_flag = name in ("kubernetes_version", "upstream", "style", "runtime", "machines_only", "etcd", "name", *COUNTS)
    is_flag |= name in ("ip_family", "machine_network")
    return f"--{name.replace('_', '-')}={value}" if is_flag else f"{setting_types.camel_case(name)}: {value}"
