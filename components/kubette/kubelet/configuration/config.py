"""Reads and validates the flags and the KubeletConfiguration (v1beta1).

The file is decoded as upstream does it: a field that the release does not know is logged and skipped. A flag that
corresponds to a field sets that field. Settings that have no effect here are logged once (`config_fields`).
"""

import os
import socket
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kubette.api import changes
from kubette.api.priorities import SYSTEM_CRITICAL_PRIORITY
from kubette.apimachinery import field_errors, k8s, quantity
from kubette.apimachinery.objects import Object
from kubette.component_base import logs, version
from kubette.component_base.cli import addresses, flags
from kubette.component_base.configuration import config_file, config_shape, versioned_config
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.installation import accepted_settings
from kubette.component_base.run import PanicError, StartupError, log_notices
from kubette.kubelet.decisions import eviction
from kubette.program_options.kubelet import checks, config_fields, config_validation
from kubette.program_options.kubelet.options import Options
from kubette.stdx import control_groups, cpu_lists, ip_family, mappings
from kubette.stdx.mappings import get_in

log = logs.logger(__name__)


CONFIG_API_VERSION = "kubelet.config.k8s.io/v1beta1"
DEFAULT_RUNTIME_ENDPOINT = "unix:///run/containerd/containerd.sock"
RESERVABLE = ("cpu", "memory", "ephemeral-storage", "pid")
_HUGE_PAGES = "hugepages-"
# The flags are older than the file, and have kept their open defaults (upstream's applyLegacyDefaults).
_WITHOUT_A_FILE: Object = {
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "readOnlyPort": 10255,
}


@dataclass(slots=True)
class Config:
    """All settings from the command line and the configuration file."""

    hostname: str
    node_name: str
    kubeconfig: str = ""
    bootstrap_kubeconfig: str = ""
    credential_provider_config: str = ""
    credential_provider_bin_dir: str = ""
    root_dir: str = "/var/lib/kubelet"
    cert_dir: str = "/var/lib/kubelet/pki"
    node_ips: tuple[str, ...] = ()
    node_labels: dict[str, str] = field(default_factory=dict)
    taints: list[k8s.Taint] = field(default_factory=list)
    register_node: bool = True
    make_iptables_util_chains: bool = True
    runtime_endpoint: str = DEFAULT_RUNTIME_ENDPOINT
    sandbox_image: str = ""  # This image is never garbage-collected, whatever the runtime reports.
    static_pod_path: str = ""
    pod_logs_dir: str = "/var/log/pods"
    sync_frequency_s: float = 60.0
    file_check_frequency_s: float = 20.0
    static_pod_url: str = ""
    static_pod_url_header: dict[str, list[str]] = field(default_factory=dict)
    http_check_frequency_s: float = 20.0
    enable_server: bool = True
    address: str = "0.0.0.0"
    port: int = 10250
    read_only_port: int = 0
    tls_cert_file: str = ""
    tls_min_version: str = ""
    tls_cipher_suites: tuple[str, ...] = ()
    tls_key_file: str = ""
    rotate_certificates: bool = False
    server_tls_bootstrap: bool = False
    client_key_algorithm: str = ""
    server_key_algorithm: str = ""
    client_ca_file: str = ""
    webhook_authentication: bool = True
    webhook_authentication_ttl_s: float = 120.0
    anonymous: bool = False
    authorization_mode: str = "Webhook"
    authorized_ttl_s: float = 300.0
    unauthorized_ttl_s: float = 30.0
    healthz_port: int = 10248
    healthz_address: str = "127.0.0.1"
    cluster_domain: str = ""
    cluster_dns: tuple[str, ...] = ()
    streaming_idle_timeout_s: float = 4 * 3600.0
    status_update_s: float = 10.0
    status_report_s: float = 300.0
    lease_duration_s: int = 40
    image_minimum_age_s: float = 120.0
    image_maximum_age_s: float = 0.0
    image_high_percent: int = 85
    image_low_percent: int = 80
    cgroup_driver: str = "cgroupfs"
    cgroup_root: str = ""
    cgroups_per_qos: bool = True
    single_process_oom_kill: bool = False
    seccomp_default: bool = False
    ids_per_pod: int = 65536
    pod_pids_limit: int = -1
    runtime_timeout_s: float = 120.0
    max_pods: int = 110
    pod_cidr: str = ""
    resolv_conf: str = "/etc/resolv.conf"
    pulls_max: int = 1
    pulls_per_s: int = 5
    pulls_burst: int = 10
    evictions: tuple[eviction.Threshold, ...] = ()
    eviction_grace_s_max: int = 0
    limits_local_storage: bool = True
    pressure_transition_s: float = 300.0
    log_bytes_max: int = 10 << 20  # A negative value disables rotation.
    log_files_max: int = 5
    log_check_s: float = 10.0
    system_reserved: dict[str, str] = field(default_factory=dict)
    kube_reserved: dict[str, str] = field(default_factory=dict)
    pods_per_core: int = 0
    node_images_max: int = 50
    provider_id: str = ""
    cpu_quota_period_s: float = 0.1  # 0: no quota
    crash_loop_s_max: float | None = None
    unsafe_sysctls: tuple[str, ...] = ()
    default_sysctls: dict[str, str] = field(default_factory=dict)
    shutdown_periods: tuple[tuple[int, int], ...] = ()  # (lowest priority, seconds), highest first
    debugging_handlers: bool = True
    system_log_handler: bool = True
    verbosity: int = 0
    features: FeatureGates = field(default_factory=lambda: FeatureGates(version.git_version()))
    raw: Object = field(default_factory=dict)
    enforced: tuple[str, ...] = ("pods",)
    system_reserved_cgroup: str = ""
    kube_reserved_cgroup: str = ""
    reserved_cpus: frozenset[int] = frozenset()
    reserved_memory: list[Object] = field(default_factory=list)
    cpu_policy: str = "none"
    cpu_options: dict[str, str] = field(default_factory=dict)
    cpu_reconcile_s: float = 10.0
    memory_policy: str = "None"
    topology_policy: str = "none"
    topology_scope: str = "container"
    topology_options: dict[str, str] = field(default_factory=dict)
    fail_swap_on: bool = True

    @property
    def eviction_hard(self) -> dict[str, str]:
        """Return the hard eviction thresholds. The node keeps these amounts free, so pods cannot use them."""
        return {one.signal: one.limit for one in self.evictions if one.grace_s is None}

    @property
    def needs_topology(self) -> bool:
        """Return whether anything is asked of the CPU, memory or topology manager."""
        policies = (self.cpu_policy, self.memory_policy, self.topology_policy)
        return policies != ("none", "None", "none") or bool(self.cpu_options or self.reserved_cpus)

    def reserved(self, resource: str) -> quantity.Quantity:
        """Return how much of a resource is reserved for the system and for Kubernetes together."""
        for_system = quantity.parse(self.system_reserved.get(resource, "0"))
        return for_system + quantity.parse(self.kube_reserved.get(resource, "0"))

    def pods_max(self, processors: int) -> int:
        """Return how many pods the node takes."""
        return min(self.max_pods, processors * self.pods_per_core) if self.pods_per_core else self.max_pods


def load(options: Options) -> Config:
    """Merge the defaults, the file, its drop-ins and the flags, in that order. Raises StartupError as upstream does."""
    hostname = (options.hostname_override or socket.gethostname()).strip().lower()
    if not hostname:
        raise StartupError("empty hostname is invalid")
    document = checks.with_flags(_documents(options), options, version.minor())
    config = Config(hostname=hostname, node_name=hostname, raw=document, features=_features(document))
    log_notices(config.features.notices)
    _validate(document, config.features)
    try:
        logs.set_format(get_in(document, "logging", "format") or "text")
        _apply(config, document)
    except ValueError as error:
        raise StartupError(f"failed to run Kubelet: {error}") from None
    _apply_own_flags(config, options)
    for problem in checks.late_problems(options, document):
        raise StartupError(problem)
    if idle := config_fields.without_effect(document):
        log.info(
            "Some of the configuration has no effect on this node",
            fields="; ".join(f"{path}: {why}" for path, why in idle.items()),
        )
    return config


def _features(document: Object) -> FeatureGates:
    release = version.git_version()
    wanted = document.get("featureGates") or {}
    gates = checks.gates(wanted, release)
    if problems := gates.problems + accepted_settings.unless_accepted("kubelet", gates.tolerable_problems):
        failure = "failed to merge global and in-flight KubeletConfiguration while setting defaults"
        raise PanicError(f"{failure}, error: {field_errors.joined(problems)}")
    return gates.features


def _validate(document: Object, features: FeatureGates) -> None:
    tolerable = list(config_validation.tolerable_problems(document, version.git_version()))
    if control_groups.is_v1():
        tolerable += config_validation.of_cgroup_v1(document, version.minor())
    problems = config_validation.problems(document, features, version.minor())
    problems += accepted_settings.unless_accepted("kubelet", tolerable)
    if problems:
        error = field_errors.joined(problems)
        raise StartupError(
            f"failed to validate kubelet configuration, error: {error}, path: &TypeMeta{{Kind:,APIVersion:,}}"
        )


def _documents(options: Options) -> Object:
    """Decode and merge the configuration file and its drop-ins."""
    document = _WITHOUT_A_FILE
    if options.config:
        document = _with_report_frequency(_read(options.config, "kubelet config file"))
    if options.config_dir:
        if not os.path.lexists(options.config_dir):
            raise StartupError(
                "failed to merge kubelet configs: failed to walk through kubelet dropin directory "
                f'"{options.config_dir}": lstat {options.config_dir}: no such file or directory'
            )
        for path in sorted(Path(options.config_dir).rglob("*.conf")):
            document = mappings.merged(document, _read(str(path), "kubelet drop-in config file"))
    return document


def _with_report_frequency(document: Object) -> Object:
    """Default the report frequency to the file's update frequency. As upstream, flags and drop-ins do not do that."""
    update = document.get("nodeStatusUpdateFrequency")
    report = document.get("nodeStatusReportFrequency")
    if flags.parse_duration(update or "0") and not flags.parse_duration(report or "0"):
        return {**document, "nodeStatusReportFrequency": update}
    return document


def _read(path: str, what: str) -> Object:
    failed = f"failed to load {what}, path: {path}, error: failed to load Kubelet config file {path}, error"
    absolute = os.path.abspath(path)
    try:
        if not config_file.read_bytes(absolute):
            raise StartupError(f'{failed} kubelet config file "{absolute}" was empty')
        document = config_file.read_object(absolute, "KubeletConfiguration", CONFIG_API_VERSION)
    except config_file.ConfigFileError as error:
        step = f'read kubelet config file "{absolute}", error' if error.is_unreadable else "decode"
        raise StartupError(f"{failed} failed to {step}: {error.cause}") from error
    try:
        decoded, unknown = config_fields.decode(document, version.minor())
    except config_shape.ShapeError as error:
        raise StartupError(f"{failed} failed to decode: {error}") from None
    if unknown:
        log.info(
            "Using lenient decoding as strict decoding failed", err=versioned_config.strict_decoding_error(unknown)
        )
    return decoded


def _apply(config: Config, document: Object) -> None:
    """Apply a valid document. Raises ValueError for the mistakes that upstream's kubelet finds only at startup."""

    def duration(value: Any, default: float) -> float:
        return (flags.parse_duration(value) if value else 0.0) or default

    authentication = document.get("authentication") or {}
    authorization = document.get("authorization") or {}
    webhook = authentication.get("webhook") or {}
    config.client_ca_file = get_in(authentication, "x509", "clientCAFile") or ""
    config.anonymous = bool(get_in(authentication, "anonymous", "enabled", default=False))
    config.webhook_authentication = bool(webhook.get("enabled", True))
    config.webhook_authentication_ttl_s = duration(webhook.get("cacheTTL"), config.webhook_authentication_ttl_s)
    config.authorization_mode = authorization.get("mode") or "Webhook"
    config.authorized_ttl_s = duration(get_in(authorization, "webhook", "cacheAuthorizedTTL"), config.authorized_ttl_s)
    config.unauthorized_ttl_s = duration(
        get_in(authorization, "webhook", "cacheUnauthorizedTTL"), config.unauthorized_ttl_s
    )
    for attribute, name in _DURATIONS.items():
        setattr(config, attribute, duration(document.get(name), getattr(config, attribute)))
    for attribute, name in _PLAIN.items():
        if document.get(name) not in (None, ""):
            setattr(config, attribute, document[name])
    for attribute, name in _NONZERO.items():
        setattr(config, attribute, document.get(name) or getattr(config, attribute))
    config.resolv_conf = document.get("resolvConf", config.resolv_conf)
    config.cluster_dns = tuple(document.get("clusterDNS") or ())
    config.static_pod_url_header = dict(document.get("staticPodURLHeader") or {})
    config.tls_cipher_suites = tuple(document.get("tlsCipherSuites") or ())
    config.unsafe_sysctls = tuple(document.get("allowedUnsafeSysctls") or ())
    config.default_sysctls = dict(document.get("defaultPodSysctls") or {})
    config.cpu_options = dict(document.get("cpuManagerPolicyOptions") or {})
    config.topology_options = dict(document.get("topologyManagerPolicyOptions") or {})
    config.taints = list(document.get("registerWithTaints") or [])
    parallel = document.get("maxParallelImagePulls")
    one_by_one = document.get("serializeImagePulls", parallel is None or parallel < 2)
    config.pulls_max = 1 if one_by_one else parallel or 0
    config.cpu_quota_period_s = (
        duration(document.get("cpuCFSQuotaPeriod"), 0.1) if document.get("cpuCFSQuota", True) else 0.0
    )
    longest = get_in(document, "crashLoopBackOff", "maxContainerRestartPeriod")
    config.crash_loop_s_max = flags.parse_duration(longest) if longest else None
    config.ids_per_pod = get_in(document, "userNamespaces", "idsPerPod") or config.ids_per_pod
    config.evictions = _evictions(document)
    if document.get("containerLogMaxSize"):
        try:
            config.log_bytes_max = quantity.parse(document["containerLogMaxSize"]).value
        except ValueError as error:
            raise ValueError(
                "failed to initialize container log manager: failed to parse container log max size "
                f'"{document["containerLogMaxSize"]}": {error}'
            ) from None
    _apply_reservations(config, document)
    config.shutdown_periods = _shutdown_periods(document)
    config.verbosity = int(get_in(document, "logging", "verbosity") or 0)
    if "/" in config.runtime_endpoint and "://" not in config.runtime_endpoint:
        config.runtime_endpoint = f"unix://{config.runtime_endpoint}"


_DURATIONS = {
    "sync_frequency_s": "syncFrequency",
    "file_check_frequency_s": "fileCheckFrequency",
    "http_check_frequency_s": "httpCheckFrequency",
    "streaming_idle_timeout_s": "streamingConnectionIdleTimeout",
    "status_update_s": "nodeStatusUpdateFrequency",
    "status_report_s": "nodeStatusReportFrequency",
    "image_minimum_age_s": "imageMinimumGCAge",
    "image_maximum_age_s": "imageMaximumGCAge",
    "runtime_timeout_s": "runtimeRequestTimeout",
    "pressure_transition_s": "evictionPressureTransitionPeriod",
    "cpu_reconcile_s": "cpuManagerReconcilePeriod",
    "log_check_s": "containerLogMonitorInterval",
}
_PLAIN = {
    "static_pod_path": "staticPodPath",
    "static_pod_url": "staticPodURL",
    "pod_logs_dir": "podLogsDir",
    "enable_server": "enableServer",
    "address": "address",
    "read_only_port": "readOnlyPort",
    "tls_cert_file": "tlsCertFile",
    "tls_key_file": "tlsPrivateKeyFile",
    "tls_min_version": "tlsMinVersion",
    "rotate_certificates": "rotateCertificates",
    "server_tls_bootstrap": "serverTLSBootstrap",
    "client_key_algorithm": "clientCertificateKeyAlgorithm",
    "server_key_algorithm": "serverCertificateKeyAlgorithm",
    "healthz_port": "healthzPort",
    "healthz_address": "healthzBindAddress",
    "cluster_domain": "clusterDomain",
    "image_high_percent": "imageGCHighThresholdPercent",
    "image_low_percent": "imageGCLowThresholdPercent",
    "cgroup_driver": "cgroupDriver",
    "pod_pids_limit": "podPidsLimit",
    "cgroup_root": "cgroupRoot",
    "system_reserved_cgroup": "systemReservedCgroup",
    "kube_reserved_cgroup": "kubeReservedCgroup",
    "cpu_policy": "cpuManagerPolicy",
    "memory_policy": "memoryManagerPolicy",
    "topology_policy": "topologyManagerPolicy",
    "topology_scope": "topologyManagerScope",
    "fail_swap_on": "failSwapOn",
    "cgroups_per_qos": "cgroupsPerQOS",
    "single_process_oom_kill": "singleProcessOOMKill",
    "seccomp_default": "seccompDefault",
    "pod_cidr": "podCIDR",
    "log_files_max": "containerLogMaxFiles",
    "pulls_per_s": "registryPullQPS",
    "eviction_grace_s_max": "evictionMaxPodGracePeriod",
    "limits_local_storage": "localStorageCapacityIsolation",
    "pods_per_core": "podsPerCore",
    "node_images_max": "nodeStatusMaxImages",
    "provider_id": "providerID",
    "register_node": "registerNode",
    "make_iptables_util_chains": "makeIPTablesUtilChains",
    "debugging_handlers": "enableDebuggingHandlers",
    "system_log_handler": "enableSystemLogHandler",
    "runtime_endpoint": "containerRuntimeEndpoint",
}
# In these fields, 0 means unset.
_NONZERO = {
    "port": "port",
    "lease_duration_s": "nodeLeaseDurationSeconds",
    "max_pods": "maxPods",
    "pulls_burst": "registryBurst",
}


def effective(config: Config) -> Object:
    """Return the configuration as /configz shows it, with the effective values of the defaulted fields."""
    document = {name: value for name, value in config.raw.items() if name not in ("apiVersion", "kind")}
    if changes.CONFIGZ_HAS_KIND.is_in(version.minor()):
        document = {"kind": "KubeletConfiguration", "apiVersion": CONFIG_API_VERSION, **document}
    for attribute, name in _DURATIONS.items():
        document[name] = flags.format_duration(getattr(config, attribute))
    for attribute, name in (_PLAIN | _NONZERO).items():
        if getattr(config, attribute) != "":
            document[name] = getattr(config, attribute)
    document.setdefault("evictionHard", config.eviction_hard)
    document.setdefault("enforceNodeAllocatable", list(config.enforced))
    document.setdefault("cpuCFSQuota", True)
    document.setdefault("containerLogMaxSize", str(quantity.of(config.log_bytes_max, quantity.BINARY_SI)))
    document["resolvConf"] = config.resolv_conf
    document["serializeImagePulls"] = config.pulls_max == 1
    return document


def _evictions(document: Object) -> tuple[eviction.Threshold, ...]:
    """Return the eviction thresholds. Even an empty `evictionHard` replaces the defaults, unless they are merged."""
    hard = document.get("evictionHard") or {}
    has_defaults = document.get("evictionHard") is None or document.get("mergeDefaultEvictionSettings")
    is_default = has_defaults and not hard
    if has_defaults:
        hard = {**eviction.HARD_DEFAULTS, **hard}
    tables = (
        document.get(name) or {} for name in ("evictionSoft", "evictionSoftGracePeriod", "evictionMinimumReclaim")
    )
    thresholds = eviction.parse_thresholds(hard, *tables)
    return tuple(map(eviction.as_default, thresholds)) if is_default else thresholds


def _apply_reservations(config: Config, document: Object) -> None:
    """Set the resources that are reserved for the system and for Kubernetes' own processes. Raises ValueError."""
    for table in (document.get("kubeReserved") or {}, document.get("systemReserved") or {}):
        for name, amount in table.items():
            is_huge = name.startswith(_HUGE_PAGES) and changes.RESERVES_HUGE_PAGES.is_in(version.minor())
            if name not in RESERVABLE and not is_huge:
                raise ValueError(f'cannot reserve "{name}" resource')
            try:
                parsed = quantity.parse(amount)
            except ValueError as error:
                raise ValueError(f'failed to parse quantity "{amount}" for "{name}" resource: {error}') from None
            if parsed < quantity.zero():
                raise ValueError(f'resource quantity for "{name}" cannot be negative: {amount}')
            if is_huge:
                _check_whole_pages(name, parsed)
    config.kube_reserved = dict(document.get("kubeReserved") or {})
    config.system_reserved = dict(document.get("systemReserved") or {})
    config.enforced = tuple(document.get("enforceNodeAllocatable", config.enforced))
    config.reserved_memory = list(document.get("reservedMemory") or ())
    config.reserved_cpus = cpu_lists.parse(document.get("reservedSystemCPUs") or "")
    if config.reserved_cpus:
        # A list of reserved CPUs replaces both CPU reservations.
        config.kube_reserved.pop("cpu", None)
        config.system_reserved["cpu"] = str(len(config.reserved_cpus))


def _check_whole_pages(name: str, amount: quantity.Quantity) -> None:
    try:
        page = quantity.parse(name.removeprefix(_HUGE_PAGES))
    except ValueError as error:
        raise ValueError(f'invalid hugepage resource name "{name}": {error}') from None
    if page.value <= 0 or amount.value % page.value:
        raise ValueError(f'resource quantity for "{name}" must be a positive integer multiple of page size {page}')


def _shutdown_periods(document: Object) -> tuple[tuple[int, int], ...]:
    """Return the grace periods of a node shutdown by pod priority. The pods of the highest priority stop last."""
    if by_priority := document.get("shutdownGracePeriodByPodPriority"):
        periods = [(one.get("priority", 0), one.get("shutdownGracePeriodSeconds", 0)) for one in by_priority]
        return tuple(sorted(periods, reverse=True))
    total = int(flags.parse_duration(document.get("shutdownGracePeriod") or "0s"))
    critical = int(flags.parse_duration(document.get("shutdownGracePeriodCriticalPods") or "0s"))
    return ((SYSTEM_CRITICAL_PRIORITY, critical), (0, total - critical)) if total else ()


def _apply_own_flags(config: Config, options: Options) -> None:
    """Apply the flags that have no field in the configuration file."""
    config.kubeconfig = options.kubeconfig
    config.bootstrap_kubeconfig = options.bootstrap_kubeconfig
    config.credential_provider_config = options.image_credential_provider_config
    config.credential_provider_bin_dir = options.image_credential_provider_bin_dir
    config.root_dir = options.root_dir.rstrip("/")
    config.cert_dir = options.cert_dir if "cert-dir" in options.changed else f"{config.root_dir}/pki"
    if "v" in options.changed:
        config.verbosity = options.v
    config.node_labels = dict(options.node_labels)
    config.node_ips = tuple(addresses.ip(text) or text for text in ip_family.listed(options.node_ip))
    if "pod-infra-container-image" in options.changed:  # Newer releases have no such option.
        config.sandbox_image = options.pod_infra_container_image
