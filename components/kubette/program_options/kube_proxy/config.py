"""The flags of kube-proxy and its KubeProxyConfiguration (kubeproxy.config.k8s.io/v1alpha1)."""

import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from kubette.api import changes
from kubette.component_base import feature_gates, logs, version
from kubette.component_base.cli import common_options, option
from kubette.component_base.cli.addresses import cidr, ip, parse_ip_port
from kubette.component_base.cli.common_options import ComponentOptions
from kubette.component_base.cli.flags import FlagSet, parse_duration
from kubette.component_base.configuration import config_file, config_shape
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.configuration.versioned_config import aggregate, strict_decoding_error
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.installation import accepted_settings
from kubette.component_base.run import StartupError, log_notices
from kubette.program_options.kube_proxy import conntrack_timeouts, field_types, node_port_addresses
from kubette.program_options.kube_proxy.validation import Validator
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

_HEALTHZ_PORT = 10256
_METRICS_PORT = 10249
_HEALTHZ_ADDRESS = f"0.0.0.0:{_HEALTHZ_PORT}"
_METRICS_ADDRESS = f"127.0.0.1:{_METRICS_PORT}"

log = logs.logger(__name__)

# These fields have no effect here. Most files have them with one of these values, and any other value is logged.
_NOTHING = (None, "", 0, "0s", False)
_IPVS = ("excludeCIDRs", "minSyncPeriod", "scheduler", "strictARP", "syncPeriod")
_IDLE: dict[str, object] = {
    "bindAddress": ("", "0.0.0.0", "::"),
    "clientConnection": dict.fromkeys(("acceptContentTypes", "burst", "contentType", "qps"), _NOTHING),
    "configSyncPeriod": (*_NOTHING, "15m0s", "15m"),
    "conntrack": dict.fromkeys(("maxPerCore", "min", "tcpBeLiberal"), _NOTHING),
    "detectLocal": dict.fromkeys(("bridgeInterface", "interfaceNamePrefix"), _NOTHING),
    "detectLocalMode": ("", "ClusterCIDR"),
    "enableProfiling": _NOTHING,
    "iptables": {"masqueradeBit": (14,)},
    "ipvs": dict.fromkeys((*_IPVS, "tcpFinTimeout", "tcpTimeout", "udpTimeout"), _NOTHING),
    "logging": {"vmodule": _NOTHING},
    "oomScoreAdj": (-999,),
    "portRange": _NOTHING,
    "showHiddenMetricsForVersion": _NOTHING,
}


@dataclass(frozen=True, slots=True)
class Config:
    """One kube-proxy."""

    kubeconfig: str
    node: str
    mode: str
    cluster_cidr: str
    healthz_address: str
    metrics_address: str
    masquerade_all: bool
    min_sync_s: float
    sync_s: float
    cleanup: bool
    features: FeatureGates
    localhost_node_ports: bool = True
    node_port_addresses: tuple[str, ...] = ()
    conntrack_timeouts_s: Mapping[str, float] = field(default_factory=dict)
    master: str = ""
    hard_fail: bool = False


class Options(ComponentOptions):
    """The command line of kube-proxy. Those of `conntrack_timeouts` are added and read through its table."""

    config: str = option.string(
        help=(
            "A file with a KubeProxyConfiguration, whose settings win over flags. kubeadm mounts it from the ConfigMap "
            "kube-proxy."
        )
    )
    kubeconfig: str = option.string(
        help="The kubeconfig that says where the API server is and which credentials to show it."
    )
    hostname_override: str = option.string(
        help=(
            "The name of this machine's Node, if it is not the hostname. kube-proxy needs it to tell which endpoints "
            "are local."
        )
    )
    proxy_mode: str = option.string(
        help=(
            "How Service traffic is forwarded: 'iptables', 'nftables' or 'userspace'. The default is iptables. Where "
            "that does not work, the next mode stands in."
        )
    )
    cluster_cidr: str = option.string(
        help=(
            "The pod network. Traffic to a Service from outside this range is masqueraded, so that the replies come "
            "back through this node."
        )
    )
    healthz_bind_address: str = option.custom(
        _HEALTHZ_ADDRESS,
        parse_ip_port,
        "Where /healthz listens, as IP:PORT. Load balancers ask it whether to use this node.",
        kind="ipport",
    )
    metrics_bind_address: str = option.custom(
        _METRICS_ADDRESS,
        parse_ip_port,
        "Where /metrics listens, as IP:PORT. Use 0.0.0.0:10249 if Prometheus scrapes it from another machine.",
        kind="ipport",
    )
    nodeport_addresses: list[str] = option.strings(
        [],
        "CIDR ranges of the node's addresses on which node ports answer, or 'primary'. Since 1.37 also 'localhost' and "
        "'all'. If unset: all, but in nftables mode the primary address.",
    )
    masquerade_all: bool = option.boolean(
        help=(
            "Give every connection to a cluster IP the node's address as its source. Pods then no longer see who is "
            "calling."
        )
    )
    iptables_min_sync_period: float = option.duration(
        0.0, "The minimum period between two syncs of the rules. With 0, it grows with the cost of a sync, up to 1s."
    )
    iptables_sync_period: float = option.duration(
        30.0, "How often to check whether iptables was flushed. A sync that waits twice as long is unhealthy."
    )
    iptables_localhost_nodeports: bool = option.boolean(
        True, "Whether node ports respond on localhost in iptables mode."
    )
    master: str = option.string(help="Connect to this URL, whichever server the kubeconfig names.")
    bind_address_hard_fail: bool = option.boolean(help="Exit if the health or metrics port cannot be opened.")
    healthz_port: int = option.integer(_HEALTHZ_PORT, "The port of the health check server.")
    metrics_port: int = option.integer(_METRICS_PORT, "The port of the metrics server.")
    cleanup: bool = option.boolean(
        help=(
            "Remove the rules that an earlier kube-proxy left on this machine, and do nothing else. Use it when you "
            "change the mode."
        )
    )


def flag_set() -> FlagSet:
    flags = option.flag_set(
        Options,
        "kube-proxy",
        "kube-proxy makes Services reachable on one node. It watches Services and EndpointSlices, and forwards "
        "connections for cluster IPs and node ports to ready pods.",
    )
    for timeout in conntrack_timeouts.TIMEOUTS:
        flags.duration(
            timeout.flag, timeout.default_s, f"The value of the sysctl {timeout.sysctl}; 0 leaves it as it is."
        )
    for server in ("healthz", "metrics"):
        flags.remove(
            f"{server}-port",
            "This flag is deprecated and will be removed in a future release. "
            f"Please use --{server}-bind-address instead.",
        )
    return common_options.know_upstream_flags(flags)


def load(options: Options) -> Config:
    """Read the configuration, and log what is notable about it. Raises StartupError in upstream's words."""
    document = _read(options.config) if options.config else {}
    if unknown := field_types.check(document):
        log.info("Using lenient decoding as strict decoding failed", err=strict_decoding_error(unknown))
    _, problems = config_shape.check(document, _IDLE)
    if without_effect := [each.place.path for each in problems if each.flaw is config_shape.Flaw.VALUE]:
        log.info("These fields of the configuration have no effect here", fields=",".join(without_effect))
    if verbosity := get_in(document, "logging", "verbosity"):
        logs.set_verbosity(int(verbosity))
    try:
        logs.set_format(get_in(document, "logging", "format") or "text")
    except ValueError as error:
        raise StartupError(f"failed complete: {error}") from None
    release = version.git_version()
    config = interpret(document, options, release)
    if document.get("featureGates"):
        log_notices(config.features.notices)
    for problem in accepted_settings.unless_accepted("kube-proxy", tolerable_problems(document, options, release)):
        raise StartupError(problem)
    return config


def tolerable_problems(document: dict[str, Any], options: Options, release: str) -> Iterator[str]:
    """Yield what stops upstream's kube-proxy, although ours could run. `interpret` has taken the document."""
    minor = int(release.split(".")[1])
    gates = document.get("featureGates") or {}
    if unmet := feature_gates.unmet_dependencies(release, gates):
        yield f"failed complete: {aggregate(unmet)}"
    validator = Validator(minor)
    mode = document.get("mode") or options.proxy_mode
    has_nftables = feature_gates.is_on_upstream(release, gates or options.feature_gates, "NFTablesProxyMode")
    errors = [
        *validator.gated_mode(mode, has_nftables),
        *validator.later_keywords(document.get("nodePortAddresses") or options.nodeport_addresses),
        *validator.hidden_metrics(document.get("showHiddenMetricsForVersion")),
    ]
    if errors:
        yield f"failed validate: {aggregate(errors)}"


def interpret(document: dict[str, Any], options: Options, release: str) -> Config:
    """Combine a document of the right types with the flags, over which it wins. Raises StartupError."""
    gates = document.get("featureGates") or options.feature_gates
    if problems := feature_gates.problems("kube-proxy", release, gates):
        raise StartupError(f"failed complete: {aggregate(list(problems.values()))}")
    return interpret_with(FeatureGates(release, gates), document, options, int(release.split(".")[1]))


def interpret_with(features: FeatureGates, document: dict[str, Any], options: Options, minor: int) -> Config:
    """Do the same as `interpret`, with gates that have been checked."""
    mode = document.get("mode") or options.proxy_mode
    connection = document.get("clientConnection") or {}
    section = document.get("nftables" if mode == "nftables" else "iptables") or {}
    addresses = _node_port_addresses(document, options, mode, minor)
    healthz, metrics = _listeners(document, options)
    network = document.get("clusterCIDR") or options.cluster_cidr
    ranges = network.split(",") if network else []
    min_sync_s = _seconds(section.get("minSyncPeriod"), options.iptables_min_sync_period)
    sync_s = _seconds(section.get("syncPeriod"), options.iptables_sync_period)
    validator = Validator(minor)
    errors = [
        *validator.numbers(document, mode),
        *validator.mode(mode, features),
        *validator.sync_periods(mode, min_sync_s, sync_s),
        *validator.bind_address(document.get("bindAddress") or ""),
        *(validator.listener("healthzBindAddress", healthz) if healthz else ()),
        *validator.listener("metricsBindAddress", metrics),
        *validator.node_port_addresses(addresses),
        *validator.local_traffic(document, ranges),
    ]
    if errors:
        raise StartupError(f"failed validate: {aggregate(errors)}")
    return Config(
        connection.get("kubeconfig") or options.kubeconfig,
        options.hostname_override or document.get("hostnameOverride") or os.uname().nodename.lower(),
        mode,
        ",".join(map(cidr, ranges)),
        healthz,
        metrics,
        bool(section.get("masqueradeAll", options.masquerade_all)),
        min_sync_s,
        sync_s,
        options.cleanup,
        features,
        _serves_localhost(document, options, mode, addresses, features),
        tuple(addresses),
        _conntrack_timeouts(document.get("conntrack") or {}, options),
        options.master,
        document.get("bindAddressHardFail") or options.bind_address_hard_fail,
    )


def _node_port_addresses(document: dict[str, Any], options: Options, mode: str, minor: int) -> list[str]:
    addresses = document.get("nodePortAddresses") or list(options.nodeport_addresses)
    if not isinstance(addresses, list) or not all(isinstance(each, str) for each in addresses):
        raise StartupError("failed complete: failed to decode: nodePortAddresses must be a list of strings")
    if not addresses and mode == "nftables" and changes.NFTABLES_SERVES_PRIMARY_ADDRESS.is_in(minor):
        return [node_port_addresses.PRIMARY]
    return addresses


def _serves_localhost(
    document: dict[str, Any], options: Options, mode: str, addresses: list[str], features: FeatureGates
) -> bool:
    """Return whether node ports may respond on 127.0.0.1. A mode that stands in for iptables does what that would."""
    if mode == "nftables":
        return features["KubeProxyNFTablesLocalhostNodePorts"] and node_port_addresses.names_loopback(addresses)
    wanted = get_in(document, "iptables", "localhostNodePorts")
    return options.iptables_localhost_nodeports if wanted is None else bool(wanted)


def _listeners(document: dict[str, Any], options: Options) -> tuple[str, str]:
    """Return where health and metrics are served."""
    healthz = _of_flags(options.healthz_bind_address, _HEALTHZ_ADDRESS, options.healthz_port)
    metrics = _of_flags(options.metrics_bind_address, _METRICS_ADDRESS, options.metrics_port)
    if ":" in (document.get("bindAddress") or ""):
        healthz = "::"
        metrics = "::1"
    return (
        _with_port(document.get("healthzBindAddress") or healthz, _HEALTHZ_PORT),
        _with_port(document.get("metricsBindAddress") or metrics, _METRICS_PORT),
    )


def _of_flags(address: str, default: str, port: int) -> str:
    """Give the port of the deprecated flag to an address without one, and to the default. Port 0 means no server."""
    if address in ("", default):
        address = default.partition(":")[0]
    return _with_port(address, port) if port else ""


def _with_port(address: str, port: int) -> str:
    """Add the port to a bare IP address. Any other text is left for the validation."""
    return ip_family.host_port(ip(address), port) if ip(address) else address


def _conntrack_timeouts(section: dict[str, Any], options: Options) -> dict[str, float]:
    seconds = {}
    for timeout in conntrack_timeouts.TIMEOUTS:
        text = section.get(timeout.field)
        try:
            seconds[timeout.sysctl] = (
                getattr(options, timeout.flag.replace("-", "_")) if text is None else parse_duration(str(text))
            )
        except ValueError as error:
            raise StartupError(f"failed complete: failed to decode: conntrack.{timeout.field}: {error}") from None
    return seconds


def idle_fields(table: Mapping[str, object] = _IDLE, prefix: str = "") -> Iterator[str]:
    """Yield the paths of the fields that are reported when they ask for something."""
    for name, entry in table.items():
        if isinstance(entry, dict):
            yield from idle_fields(entry, f"{prefix}{name}.")
        else:
            yield prefix + name


def _seconds(text: Any, default: float) -> float:
    return parse_duration(text) or default if isinstance(text, str) else default


def _read(path: str) -> dict[str, Any]:
    try:
        return config_file.read_object(path, "KubeProxyConfiguration", "kubeproxy.config.k8s.io/v1alpha1")
    except ConfigFileError as error:
        step = "" if error.is_unreadable else "failed to decode: "
        raise StartupError(f"failed complete: {step}{error}") from error
