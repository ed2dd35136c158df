"""Pure: the fields of KubeletConfiguration (v1beta1): their types, the release that brought them, the flag of each, and
what has no effect here.

A field that the release does not know is ignored, as upstream's lenient decoding does; a value of the wrong type is an
error in the words of Go's JSON decoder. A field for something that our machines lack (swap, for example) is accepted,
and `without_effect` names it for the log when it asks for something. If such a field concerns security, `refusals`
names it instead, and the kubelet does not start.
"""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from kubette.apimachinery.objects import Object
from kubette.component_base.cli import flags
from kubette.component_base.configuration import config_shape, versioned_config

TEXT = "string"
BOOL = "bool"
INT32 = "int32"
INT64 = "int64"
FLOAT = "float64"
DURATION = "duration"
TEXTS = "[]string"
MAP = "map[string]string"
GATES = "map[string]bool"
NUMBERS = "[]int32"
OBJECTS = "[]object"
RESERVATIONS = "[]MemoryReservation"
GRACE_PERIODS = "[]ShutdownGracePeriodByPodPriority"
ANY = "any"


class Field(NamedTuple):
    """One field of the configuration. `since` is the minor line that brought it, and `default` is upstream's.

    `idle` says why it has no effect here. `refused` says why a file may not ask for it; a value in
    `accepted` asks for what we do anyway.
    """

    kind: str | dict[str, Any]
    flag: str = ""
    since: int = 0
    idle: str = ""
    default: Any = None
    refused: str = ""
    accepted: tuple[Any, ...] = ()


_NO_GROUPS = "the kubelet's use of cgroups cannot be tuned in this way"
_NO_SWAP = "swap is left to the host"
_ASKED = "it is computed when somebody asks"
_PROFILE = "there is no Go runtime to profile"
_CLIENT = "the client of the API is not limited"
_IPTABLES = "the kubelet's iptables rules mark no packets"
_NO_ML_DSA = "TLS has no ML-DSA keys"
KEY_ALGORITHMS = ("ECDSA-P256", "ECDSA-P384", "RSA-2048", "RSA-3072", "RSA-4096")  # The first is the default.

FIELDS: dict[str, Field] = {
    "apiVersion": Field(TEXT),
    "kind": Field(TEXT),
    "enableServer": Field(BOOL, "enable-server"),
    "staticPodPath": Field(TEXT, "pod-manifest-path"),
    "podLogsDir": Field(TEXT),
    "syncFrequency": Field(DURATION, "sync-frequency"),
    "fileCheckFrequency": Field(DURATION, "file-check-frequency"),
    "httpCheckFrequency": Field(DURATION, "http-check-frequency"),
    "staticPodURL": Field(TEXT, "manifest-url"),
    "staticPodURLHeader": Field("map[string][]string", "manifest-url-header"),
    "address": Field(TEXT, "address"),
    "port": Field(INT32, "port"),
    "readOnlyPort": Field(INT32, "read-only-port"),
    "tlsCertFile": Field(TEXT, "tls-cert-file"),
    "tlsPrivateKeyFile": Field(TEXT, "tls-private-key-file"),
    "tlsCipherSuites": Field(TEXTS, "tls-cipher-suites"),
    "tlsCurvePreferences": Field(NUMBERS, since=36, refused="the key exchange groups are fixed to Go's defaults"),
    "tlsMinVersion": Field(TEXT, "tls-min-version"),
    "rotateCertificates": Field(BOOL, "rotate-certificates"),
    "serverTLSBootstrap": Field(BOOL, "rotate-server-certificates"),
    "authentication": Field(
        {
            "x509": Field({"clientCAFile": Field(TEXT, "client-ca-file")}),
            "webhook": Field(
                {
                    "enabled": Field(BOOL, "authentication-token-webhook"),
                    "cacheTTL": Field(DURATION, "authentication-token-webhook-cache-ttl"),
                }
            ),
            "anonymous": Field({"enabled": Field(BOOL, "anonymous-auth")}),
        }
    ),
    "authorization": Field(
        {
            "mode": Field(TEXT, "authorization-mode"),
            "webhook": Field(
                {
                    "cacheAuthorizedTTL": Field(DURATION, "authorization-webhook-cache-authorized-ttl"),
                    "cacheUnauthorizedTTL": Field(DURATION, "authorization-webhook-cache-unauthorized-ttl"),
                }
            ),
        }
    ),
    "registryPullQPS": Field(INT32, "registry-qps"),
    "registryBurst": Field(INT32, "registry-burst"),
    "imagePullCredentialsVerificationPolicy": Field(TEXT, since=33),
    "preloadedImagesVerificationAllowlist": Field(TEXTS, since=33),
    "eventRecordQPS": Field(INT32, "event-qps", idle="events are merged before they are sent", default=50),
    "eventBurst": Field(INT32, "event-burst", idle="events are merged before they are sent", default=100),
    "enableDebuggingHandlers": Field(BOOL, "enable-debugging-handlers"),
    "enableContentionProfiling": Field(BOOL, "contention-profiling", idle=_PROFILE),
    "healthzPort": Field(INT32, "healthz-port"),
    "healthzBindAddress": Field(TEXT, "healthz-bind-address"),
    "oomScoreAdj": Field(INT32, "oom-score-adj", idle="the unit file sets it", default=-999),
    "clusterDomain": Field(TEXT, "cluster-domain"),
    "clusterDNS": Field(TEXTS, "cluster-dns"),
    "streamingConnectionIdleTimeout": Field(DURATION, "streaming-connection-idle-timeout"),
    "nodeStatusUpdateFrequency": Field(DURATION, "node-status-update-frequency"),
    "nodeStatusReportFrequency": Field(DURATION),
    "nodeLeaseDurationSeconds": Field(INT32),
    "imageMinimumGCAge": Field(DURATION, "minimum-image-ttl-duration"),
    "imageMaximumGCAge": Field(DURATION),
    "imageGCHighThresholdPercent": Field(INT32, "image-gc-high-threshold"),
    "imageGCLowThresholdPercent": Field(INT32, "image-gc-low-threshold"),
    "volumeStatsAggPeriod": Field(DURATION, "volume-stats-agg-period", idle=_ASKED, default="1m0s"),
    "kubeletCgroups": Field(TEXT, "kubelet-cgroups", idle=_NO_GROUPS),
    "systemCgroups": Field(TEXT, "system-cgroups", idle=_NO_GROUPS),
    "cgroupRoot": Field(TEXT, "cgroup-root"),
    "cgroupsPerQOS": Field(BOOL, "cgroups-per-qos"),
    "cgroupDriver": Field(TEXT, "cgroup-driver"),
    "cpuManagerPolicy": Field(TEXT, "cpu-manager-policy"),
    "singleProcessOOMKill": Field(BOOL, since=32),
    "cpuManagerPolicyOptions": Field(MAP, "cpu-manager-policy-options"),
    "cpuManagerReconcilePeriod": Field(DURATION, "cpu-manager-reconcile-period"),
    "memoryManagerPolicy": Field(TEXT, "memory-manager-policy"),
    "topologyManagerPolicy": Field(TEXT, "topology-manager-policy"),
    "topologyManagerScope": Field(TEXT, "topology-manager-scope"),
    "topologyManagerPolicyOptions": Field(MAP, "topology-manager-policy-options"),
    "qosReserved": Field(MAP, "qos-reserved", idle=_NO_GROUPS),
    "runtimeRequestTimeout": Field(DURATION, "runtime-request-timeout"),
    "hairpinMode": Field(
        TEXT, "hairpin-mode", idle="a pod always reaches itself through its Service", default="promiscuous-bridge"
    ),
    "maxPods": Field(INT32, "max-pods"),
    "podCIDR": Field(TEXT, "pod-cidr"),
    "podPidsLimit": Field(INT64, "pod-max-pids"),
    "resolvConf": Field(TEXT, "resolv-conf"),
    "runOnce": Field(BOOL, "runonce"),
    "cpuCFSQuota": Field(BOOL, "cpu-cfs-quota"),
    "cpuCFSQuotaPeriod": Field(DURATION, "cpu-cfs-quota-period"),
    "nodeStatusMaxImages": Field(INT32, "node-status-max-images"),
    "maxOpenFiles": Field(INT64, "max-open-files", idle="the unit file sets it", default=1000000),
    "contentType": Field(
        TEXT, "kube-api-content-type", idle="objects travel as JSON", default="application/vnd.kubernetes.protobuf"
    ),
    "kubeAPIQPS": Field(INT32, "kube-api-qps", idle=_CLIENT, default=50),
    "kubeAPIBurst": Field(INT32, "kube-api-burst", idle=_CLIENT, default=100),
    "serializeImagePulls": Field(BOOL, "serialize-image-pulls"),
    "maxParallelImagePulls": Field(INT32),
    "evictionHard": Field(MAP, "eviction-hard"),
    "evictionSoft": Field(MAP, "eviction-soft"),
    "evictionSoftGracePeriod": Field(MAP, "eviction-soft-grace-period"),
    "evictionPressureTransitionPeriod": Field(DURATION, "eviction-pressure-transition-period"),
    "evictionMaxPodGracePeriod": Field(INT32, "eviction-max-pod-grace-period"),
    "evictionMinimumReclaim": Field(MAP, "eviction-minimum-reclaim"),
    "mergeDefaultEvictionSettings": Field(BOOL, since=33),
    "podsPerCore": Field(INT32, "pods-per-core"),
    "enableControllerAttachDetach": Field(
        BOOL, "enable-controller-attach-detach", idle="volumes are attached by the controller manager", default=True
    ),
    # This kubelet never changes the kernel's tunables and depends on none of them, which is what `true` asks for.
    "protectKernelDefaults": Field(BOOL, "protect-kernel-defaults"),
    "makeIPTablesUtilChains": Field(BOOL, "make-iptables-util-chains"),
    "iptablesMasqueradeBit": Field(INT32, idle=_IPTABLES, default=14),
    "iptablesDropBit": Field(INT32, idle=_IPTABLES, default=15),
    "featureGates": Field(GATES, "feature-gates"),
    "failSwapOn": Field(BOOL, "fail-swap-on"),
    "memorySwap": Field({"swapBehavior": Field(TEXT, idle=_NO_SWAP, default="NoSwap")}),
    "containerLogMaxSize": Field(TEXT, "container-log-max-size"),
    "containerLogMaxFiles": Field(INT32, "container-log-max-files"),
    "containerLogMaxWorkers": Field(INT32, idle="logs are rotated one after the other", default=1),
    "containerLogMonitorInterval": Field(DURATION),
    "configMapAndSecretChangeDetectionStrategy": Field(
        TEXT, idle="ConfigMaps and Secrets are always watched", default="Watch"
    ),
    "systemReserved": Field(MAP, "system-reserved"),
    "kubeReserved": Field(MAP, "kube-reserved"),
    "reservedSystemCPUs": Field(TEXT, "reserved-cpus"),
    "showHiddenMetricsForVersion": Field(TEXT, idle="no metric is hidden"),
    "systemReservedCgroup": Field(TEXT, "system-reserved-cgroup"),
    "kubeReservedCgroup": Field(TEXT, "kube-reserved-cgroup"),
    "enforceNodeAllocatable": Field(TEXTS, "enforce-node-allocatable"),
    "allowedUnsafeSysctls": Field(TEXTS, "allowed-unsafe-sysctls"),
    "volumePluginDir": Field(
        TEXT,
        "volume-plugin-dir",
        idle="there are no exec plugins for volumes",
        default="/usr/libexec/kubernetes/kubelet-plugins/volume/exec/",
    ),
    "providerID": Field(TEXT, "provider-id"),
    "kernelMemcgNotification": Field(BOOL, "kernel-memcg-notification", idle=_NO_GROUPS),
    "logging": Field(
        {
            "format": Field(TEXT, "logging-format"),
            "flushFrequency": Field(ANY),
            "verbosity": Field(INT64),
            "vmodule": Field(ANY),
            "options": Field(ANY),
        }
    ),
    "enableSystemLogHandler": Field(BOOL),
    "enableSystemLogQuery": Field(BOOL, refused="the journal is read with journalctl only"),
    "shutdownGracePeriod": Field(DURATION),
    "shutdownGracePeriodCriticalPods": Field(DURATION),
    "shutdownGracePeriodByPodPriority": Field(GRACE_PERIODS),
    "crashLoopBackOff": Field({"maxContainerRestartPeriod": Field(DURATION)}, since=32),
    "reservedMemory": Field(RESERVATIONS, "reserved-memory"),
    "enableProfilingHandler": Field(BOOL, refused=_PROFILE, default=True),
    "enableDebugFlagsHandler": Field(BOOL, refused=_PROFILE, default=True),
    "seccompDefault": Field(BOOL, "seccomp-default"),
    "memoryThrottlingFactor": Field(FLOAT, idle=_NO_GROUPS, default=0.9),
    "memoryReservationPolicy": Field(TEXT, since=36, idle=_NO_GROUPS, default="None"),
    "registerWithTaints": Field(OBJECTS, "register-with-taints"),
    "registerNode": Field(BOOL, "register-node"),
    "tracing": Field(ANY, idle="there are no traces to export"),
    "localStorageCapacityIsolation": Field(BOOL, "local-storage-capacity-isolation"),
    "containerRuntimeEndpoint": Field(TEXT, "container-runtime-endpoint"),
    "imageServiceEndpoint": Field(
        TEXT, "image-service-endpoint", idle="the runtime's socket serves images too", default=""
    ),
    "failCgroupV1": Field(BOOL, "fail-cgroupv1", since=31),
    "userNamespaces": Field({"idsPerPod": Field(INT64)}, since=33),
    "clientCertificateKeyAlgorithm": Field(TEXT, since=38, refused=_NO_ML_DSA, accepted=KEY_ALGORITHMS),
    "serverCertificateKeyAlgorithm": Field(TEXT, since=38, refused=_NO_ML_DSA, accepted=KEY_ALGORITHMS),
    "defaultPodSysctls": Field(MAP, since=37),
}


def _checked_duration(text: str) -> str:
    flags.parse_duration(text or "0")
    return text


_SHAPES: dict[str, object] = {
    TEXT: str,
    BOOL: bool,
    INT32: versioned_config.INT32,
    INT64: versioned_config.INT64,
    FLOAT: float,
    DURATION: _checked_duration,
    TEXTS: [str],
    MAP: {str: str},
    GATES: {str: bool},
    "map[string][]string": {str: [str]},
    NUMBERS: [versioned_config.INT32],
    OBJECTS: [dict],
    RESERVATIONS: [{"numaNode": versioned_config.INT32, "limits": {str: object}}],
    GRACE_PERIODS: [{"priority": versioned_config.INT32, "shutdownGracePeriodSeconds": versioned_config.INT64}],
    ANY: object,
}


def decode(document: Mapping[str, object], minor: int) -> tuple[Object, list[str]]:
    """Return the document without nulls and unknown fields, and the paths of the latter. Raises ShapeError."""
    shape = config_shape.Struct("KubeletConfiguration", _shapes(FIELDS, minor))
    return versioned_config.unmarshal(document, shape, "v1beta1")


def _shapes(fields: Mapping[str, Field], minor: int) -> dict[str, object]:
    return {
        name: _shapes(field.kind, minor) if isinstance(field.kind, dict) else _SHAPES[field.kind]
        for name, field in fields.items()
        if field.since <= minor
    }


def without_effect(document: Mapping[str, object]) -> dict[str, str]:
    """Map the path of each field that has no effect on this node to the reason.

    A field that is empty or has upstream's default is not listed.
    """
    return {
        path: field.idle
        for path, field, value in _leaves(document, FIELDS, "")
        if field.idle and (_asks_for_something(value, field) or (value is False and field.default is True))
    }


def refusals(document: Mapping[str, object]) -> dict[str, str]:
    """Map the path of each field that asks for an unsupported behaviour to the reason for refusing it."""
    return {
        path: field.refused
        for path, field, value in _leaves(document, FIELDS, "")
        if field.refused and _asks_for_something(value, field) and value not in field.accepted
    }


def _asks_for_something(value: object, field: Field) -> bool:
    return value not in ("", "0s", 0, False, [], {}) and not _is_default(value, field)


def _is_default(value: Any, field: Field) -> bool:
    if field.kind == DURATION and isinstance(field.default, str):
        return flags.parse_duration(value) == flags.parse_duration(field.default)
    return bool(value == field.default)


def _leaves(document: Mapping[str, Any], fields: Mapping[str, Field], prefix: str) -> Iterator[tuple[str, Field, Any]]:
    for name, value in document.items():
        field = fields[name]
        if isinstance(field.kind, dict):
            yield from _leaves(value, field.kind, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", field, value


def flags_of(minor: int) -> Iterator[tuple[tuple[str, ...], Field]]:
    """Yield the path and the definition of each field that a flag can also set."""
    yield from _with_flags(FIELDS, (), minor)


def _with_flags(
    fields: Mapping[str, Field], path: tuple[str, ...], minor: int
) -> Iterator[tuple[tuple[str, ...], Field]]:
    for name, field in fields.items():
        if isinstance(field.kind, dict):
            yield from _with_flags(field.kind, (*path, name), minor)
        elif field.flag and field.since <= minor:
            yield (*path, name), field
