"""Pure: which KubeletConfigurations are refused, in upstream's words (pkg/kubelet/apis/config/validation)."""

import posixpath
import re
from collections.abc import Iterator, Mapping
from typing import Any

from kubette.api import changes
from kubette.apimachinery import quantity
from kubette.component_base import feature_gates
from kubette.component_base.cli import flags, shared_checks
from kubette.component_base.crypto import tls_names
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.node import sysctl_names
from kubette.component_base.upstream import support
from kubette.program_options.kubelet import config_fields, image_verification
from kubette.program_options.kubelet.config_fields import KEY_ALGORITHMS
from kubette.stdx import cpu_lists, go_quoting
from kubette.stdx.mappings import get_in

_ENFORCEMENTS = (
    "pods",
    "system-reserved",
    "system-reserved-compressible",
    "kube-reserved",
    "kube-reserved-compressible",
    "none",
)
_TOPOLOGY_POLICIES = ("none", "best-effort", "restricted", "single-numa-node")
_HAIRPIN_MODES = ("none", "hairpin-veth", "promiscuous-bridge")
_VERIFICATION_POLICIES = ("NeverVerify", "NeverVerifyPreloadedImages", "NeverVerifyAllowlistedImages", "AlwaysVerify")
_ML_DSA = ("ML-DSA-44", "ML-DSA-65", "ML-DSA-87")
_EARLIER_THROTTLING_FACTOR = 0.9
_SYSCTL_NAME = re.compile(r"([a-z0-9]([-_a-z0-9]*[a-z0-9])?[./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?")
_SYSCTL_LENGTH_MAX = 253
_QUOTA_PERIOD_S = 0.1
_IDS_UNIT = 65536
_ID_MAX = 2**32 - 1
# Field, flag, lowest and highest value.
_RANGES = (
    ("healthzPort", "healthz-port", 0, 65535, "must be between 1 and 65535, inclusive"),
    ("imageGCHighThresholdPercent", "image-gc-high-threshold", 0, 100, "must be between 0 and 100, inclusive"),
    ("imageGCLowThresholdPercent", "image-gc-low-threshold", 0, 100, "must be between 0 and 100, inclusive"),
    ("iptablesDropBit", "iptables-drop-bit", 0, 31, "must be between 0 and 31, inclusive"),
    ("iptablesMasqueradeBit", "iptables-masquerade-bit", 0, 31, "must be between 0 and 31, inclusive"),
    ("oomScoreAdj", "oom-score-adj", -1000, 1000, "must be between -1000 and 1000, inclusive"),
    ("port", "port", 1, 65535, "must be between 1 and 65535, inclusive"),
    ("readOnlyPort", "read-only-port", 0, 65535, "must be between 0 and 65535, inclusive"),
    ("nodeStatusMaxImages", "node-status-max-images", -1, None, "must be -1 or greater"),
)
_NOT_NEGATIVE = (
    ("eventBurst", "event-burst"),
    ("eventRecordQPS", "event-qps"),
    ("kubeAPIBurst", "kube-api-burst"),
    ("kubeAPIQPS", "kube-api-qps"),
    ("maxOpenFiles", "max-open-files"),
    ("maxPods", "max-pods"),
    ("podsPerCore", "pods-per-core"),
    ("registryBurst", "registry-burst"),
    ("registryPullQPS", "registry-qps"),
)


def problems(document: Mapping[str, Any], features: FeatureGates, minor: int) -> list[str]:
    """Return the validation errors of a decoded configuration, or an empty list if it is valid."""
    found = [
        *_numbers(document),
        *_images(document, minor),
        *_image_credentials(document, features, minor),
        *_default_sysctls(document, features),
        *_key_algorithms(document),
        *_swap(document, features, minor),
        *_memory_protection(document, features, minor),
        *_words(document),
        *_reserved_cpus(document),
        *_reserved_memory(document),
        *_shutdown(document),
        *_logs(document),
        *_user_namespaces(document),
        *_crash_loops(document, features),
        *_gated(document, features),
    ]
    return [text if text.startswith("invalid taint") else f"invalid configuration: {text}" for text in found]


def tolerable_problems(document: Mapping[str, Any], release: str) -> Iterator[str]:
    """Yield what stops the kubelet, although ours could run. That includes the fields that ask for what ours lacks."""
    minor = int(release.split(".")[1])
    period_s = _seconds(document, "cpuCFSQuotaPeriod") or _QUOTA_PERIOD_S
    period = f"invalid configuration: cpuCFSQuotaPeriod (--cpu-cfs-quota-period) {{{flags.format_duration(period_s)}}}"
    gates = document.get("featureGates") or {}
    if not feature_gates.is_on_upstream(release, gates, "CustomCPUCFSQuotaPeriod"):
        if period_s != _QUOTA_PERIOD_S:
            yield f"{period} requires feature gate CustomCPUCFSQuotaPeriod"
    elif not 0.001 <= period_s <= 1:
        yield f"{period} must be between 1ms and 1sec, inclusive"
    if not feature_gates.is_on_upstream(release, gates, image_verification.GATE):
        for name in ("imagePullCredentialsVerificationPolicy", "preloadedImagesVerificationAllowlist"):
            if document.get(name):
                yield (
                    f"invalid configuration: `{name}` must not be set if {image_verification.GATE} feature gate "
                    "is not enabled"
                )
    yield from shared_checks.hidden_metrics_field(document.get("showHiddenMetricsForVersion"), minor)
    directory = document.get("podLogsDir") or "/"
    if posixpath.normpath(directory) != directory:
        yield f'invalid configuration: pod logs path "{directory}" must be normalized'
    for path, reason in config_fields.refusals(document).items():
        yield f"{path} is {support.refusal(reason)}"


def of_cgroup_v1(document: Mapping[str, Any], minor: int) -> Iterator[str]:
    """Yield the tolerable problem on a host with cgroup v1. Ours runs there unless `failCgroupV1` is set."""
    if document.get("failCgroupV1"):
        status = "in maintenance mode"
        if changes.FAILS_ON_CGROUP_V1.is_in(minor):
            status = "unsupported and will be removed in a future release"
        yield f"kubelet is configured to not run on a host using cgroup v1. cgroup v1 support is {status}"
    elif document.get("singleProcessOOMKill") is False:
        yield "invalid configuration: singleProcessOOMKill must not be explicitly set to false when using cgroup v1"


def _user_namespaces(document: Mapping[str, Any]) -> Iterator[str]:
    count = get_in(document, "userNamespaces", "idsPerPod")
    if count is None:
        return
    if count < _IDS_UNIT:
        yield f"userNamespaces.idsPerPod must not be less than {_IDS_UNIT}"
    elif count % _IDS_UNIT:
        yield f"userNamespaces.idsPerPod must be a multiple of {_IDS_UNIT}"
    elif count > _ID_MAX:
        yield f"userNamespaces.idsPerPod must not be more than {_ID_MAX}"


def _numbers(document: Mapping[str, Any]) -> Iterator[str]:
    for name, flag, low, high, text in _RANGES:
        value = document.get(name)
        if value is not None and (value < low or (high is not None and value > high)):
            yield f"{name} (--{flag}) {value} {text}"
    for name, flag in _NOT_NEGATIVE:
        if document.get(name, 0) < 0:
            yield f"{name} (--{flag}) {document[name]} must not be a negative number"
    if document.get("nodeLeaseDurationSeconds", 0) < 0:
        yield "nodeLeaseDurationSeconds must be greater than 0"
    low_percent = document.get("imageGCLowThresholdPercent", 80)
    high_percent = document.get("imageGCHighThresholdPercent", 85)
    if low_percent >= high_percent:
        yield (
            f"imageGCLowThresholdPercent (--image-gc-low-threshold) {low_percent} must be less than "
            f"imageGCHighThresholdPercent (--image-gc-high-threshold) {high_percent}"
        )


def _images(document: Mapping[str, Any], minor: int) -> Iterator[str]:
    parallel = document.get("maxParallelImagePulls")
    if parallel is not None and parallel < 1:
        yield f"maxParallelImagePulls {parallel} must be a positive number"
    if document.get("serializeImagePulls") and parallel is not None and parallel > 1:
        yield (
            "maxParallelImagePulls cannot be larger than 1 unless SerializeImagePulls "
            "(--serialize-image-pulls) is set to false"
        )
    youngest = _seconds(document, "imageMinimumGCAge") or 120.0
    oldest = _seconds(document, "imageMaximumGCAge")
    if youngest < 0 and changes.CHECKS_MINIMUM_IMAGE_AGE.is_in(minor):
        yield f"imageMinimumGCAge {flags.format_duration(youngest)} must not be negative"
    if oldest < 0:
        yield f"imageMaximumGCAge {flags.format_duration(oldest)} must not be negative"
    if 0 < oldest <= youngest:
        yield (
            f"imageMaximumGCAge {flags.format_duration(oldest)} must be greater than imageMinimumGCAge "
            f"{flags.format_duration(youngest)}"
        )


def _image_credentials(document: Mapping[str, Any], features: FeatureGates, minor: int) -> Iterator[str]:
    if not features[image_verification.GATE]:
        return
    policy = image_verification.policy_of(document, minor)
    if policy.name not in _VERIFICATION_POLICIES:
        valid = _either(_VERIFICATION_POLICIES)
        yield f'option "{policy.name}" specified for imagePullCredentialsVerificationPolicy. Valid options are {valid}'
    if policy.allowlist and policy.name != "NeverVerifyAllowlistedImages":
        yield (
            "can't set `preloadedImagesVerificationAllowlist` if `imagePullCredentialsVertificationPolicy` is not "
            '"NeverVerifyAllowlistedImages"'
        )
    elif problems := [text for one in policy.allowlist if (text := image_verification.pattern_problem(one, minor))]:
        yield f"invalid image pattern in `preloadedImagesVerificationAllowlist`: {problems[0]}"


def _default_sysctls(document: Mapping[str, Any], features: FeatureGates) -> Iterator[str]:
    names = document.get("defaultPodSysctls") or {}
    if names and not features["DefaultPodSysctls"]:
        yield "DefaultPodSysctls feature gate is required for Kubelet configuration option defaultPodSysctls"
        return
    seen = set()
    for name in names:
        if len(name) > _SYSCTL_LENGTH_MAX or not _SYSCTL_NAME.fullmatch(name):
            yield f"{go_quoting.quoted(name)} is not a valid sysctl name for defaultPodSysctls"
            continue
        dotted = sysctl_names.dotted(name)
        if not sysctl_names.namespace_of(dotted):
            yield f'"{name}" is not known to be namespaced for defaultPodSysctls'
        if dotted in seen:
            yield f'duplicate sysctl "{dotted}" found in defaultPodSysctls'
        seen.add(dotted)


def _key_algorithms(document: Mapping[str, Any]) -> Iterator[str]:
    for name in ("clientCertificateKeyAlgorithm", "serverCertificateKeyAlgorithm"):
        if name in document and document[name] not in (*KEY_ALGORITHMS, *_ML_DSA):
            yield f"{name} {go_quoting.quoted(document[name])} is not a supported algorithm"
    algorithm = document.get("serverCertificateKeyAlgorithm")
    oldest = document.get("tlsMinVersion") or ""
    if algorithm in _ML_DSA and oldest != "VersionTLS13":
        yield (
            f'tlsMinVersion "{oldest}" is incompatible with serverCertificateKeyAlgorithm "{algorithm}", ML-DSA '
            "requires VersionTLS13"
        )


def _swap(document: Mapping[str, Any], features: FeatureGates, minor: int) -> Iterator[str]:
    behavior = get_in(document, "memorySwap", "swapBehavior") or ""
    known: tuple[str, ...] = ("", "LimitedSwap", "NoSwap")
    if changes.KNOWS_MORE_MEMORY_POLICIES.is_in(minor):
        known += ("WorkloadControlledSwap",)
    if behavior not in known:
        yield f'memorySwap.swapBehavior "{behavior}" must be one of: {_either(known)}'
    elif behavior == "WorkloadControlledSwap" and not features["WorkloadControlledSwap"]:
        yield f'memorySwap.swapBehavior "{behavior}" requires feature gate WorkloadControlledSwap'


def _memory_protection(document: Mapping[str, Any], features: FeatureGates, minor: int) -> Iterator[str]:
    factor = document.get("memoryThrottlingFactor", _EARLIER_THROTTLING_FACTOR)
    needs_gate = factor != _EARLIER_THROTTLING_FACTOR and changes.THROTTLING_FACTOR_HAS_NO_DEFAULT.is_in(minor)
    if needs_gate and not features["MemoryQoS"]:
        yield "memoryThrottlingFactor must not be set when MemoryQoS feature gate is disabled"
    if not 0 < factor <= 1:
        yield f"memoryThrottlingFactor {factor:g} must be greater than 0 and less than or equal to 1.0"
    policy = document.get("memoryReservationPolicy") or "None"
    knows_more = changes.KNOWS_MORE_MEMORY_POLICIES.is_in(minor)
    gates = {"TieredReservation": "MemoryQoS"}
    if knows_more:
        gates |= dict.fromkeys(("Soft", "Hard"), "NodeMemoryReservationPolicy")
    if policy in gates and not features[gates[policy]]:
        yield f'memoryReservationPolicy "{policy}" requires {gates[policy]} feature gate to be enabled'
    elif policy not in ("None", *gates):
        subject = f'"{policy}"' if knows_more else f'option "{policy}"'
        yield f'{subject} specified for memoryReservationPolicy. Valid options are "None" or "TieredReservation"'


def _words(document: Mapping[str, Any]) -> Iterator[str]:
    if document.get("runOnce"):
        yield "runOnce (--runOnce) true, Runonce mode has been deprecated and should not be set"
    if document.get("systemCgroups") and not document.get("cgroupRoot"):
        yield "systemCgroups (--system-cgroups) was specified and cgroupRoot (--cgroup-root) was not specified"
    for taint in document.get("registerWithTaints") or []:
        if taint.get("effect") not in ("NoSchedule", "PreferNoSchedule", "NoExecute"):
            yield f"invalid taint: {{{taint.get('key', '')} {taint.get('value', '')} {taint.get('effect', '')} <nil>}}"
    policy = document.get("topologyManagerPolicy") or "none"
    if policy not in _TOPOLOGY_POLICIES:
        yield (
            f'topologyManagerPolicy (--topology-manager-policy) "{policy}" must be one of: '
            f"[{_quoted(_TOPOLOGY_POLICIES, ' ')}]"
        )
    scope = document.get("topologyManagerScope") or "container"
    if scope not in ("container", "pod"):
        yield f'topologyManagerScope (--topology-manager-scope) "{scope}" must be one of: "container", or "pod"'
    mode = document.get("hairpinMode") or "promiscuous-bridge"
    if mode not in _HAIRPIN_MODES:
        yield (
            f'option "{mode}" specified for hairpinMode (--hairpin-mode). Valid options are "none", "hairpin-veth" or '
            '"promiscuous-bridge"'
        )
    yield from _encryption(document)
    yield from _enforcements(document)


def _encryption(document: Mapping[str, Any]) -> Iterator[str]:
    yield from tls_names.check(document.get("tlsMinVersion") or "", document.get("tlsCipherSuites") or ())


def _enforcements(document: Mapping[str, Any]) -> Iterator[str]:
    wanted = document.get("enforceNodeAllocatable") or []
    for side in ("system-reserved", "kube-reserved"):
        if {side, f"{side}-compressible"} <= set(wanted):
            yield (
                f'both "{side}" and "{side}-compressible" cannot be specified together in enforceNodeAllocatable '
                "(--enforce-node-allocatable)"
            )
    for index, name in enumerate(wanted):
        if name in wanted[:index]:
            yield f'duplicated enforcements "{name}" in enforceNodeAllocatable (--enforce-node-allocatable)'
            continue
        if name not in _ENFORCEMENTS:
            options = _either(_ENFORCEMENTS)
            yield (
                f'option "{name}" specified for enforceNodeAllocatable (--enforce-node-allocatable). Valid '
                f"options are {options}"
            )
        elif name == "none" and len(wanted) > 1:
            yield (
                "enforceNodeAllocatable (--enforce-node-allocatable) may not contain additional enforcements when "
                '"none" is specified'
            )
        elif name != "none" and document.get("cgroupsPerQOS") is False:
            yield (
                f'cgroupsPerQOS (--cgroups-per-qos) must be set to true when "{name}" contained in '
                "enforceNodeAllocatable (--enforce-node-allocatable)"
            )
        for side, field, flag in (
            ("system", "systemReservedCgroup", "system-reserved-cgroup"),
            ("kube", "kubeReservedCgroup", "kube-reserved-cgroup"),
        ):
            if name.startswith(f"{side}-reserved") and not document.get(field):
                both = f'"{side}-reserved" or "{side}-reserved-compressible"'
                yield (
                    f"{field} (--{flag}) must be specified when {both} included in enforceNodeAllocatable "
                    "(--enforce-node-allocatable)"
                )


def _reserved_cpus(document: Mapping[str, Any]) -> Iterator[str]:
    text = document.get("reservedSystemCPUs") or ""
    if text and (document.get("systemReservedCgroup") or document.get("kubeReservedCgroup")):
        yield (
            "can't use reservedSystemCPUs (--reserved-cpus) with systemReservedCgroup (--system-reserved-cgroup) or "
            "kubeReservedCgroup (--kube-reserved-cgroup)"
        )
    try:
        cpu_lists.parse(text)
    except ValueError as error:
        yield f"unable to parse reservedSystemCPUs (--reserved-cpus) {text}, error: {error}"


def _reserved_memory(document: Mapping[str, Any]) -> Iterator[str]:
    seen = set()
    for entry in document.get("reservedMemory") or ():
        node = entry.get("numaNode", 0)
        for kind, amount in entry.get("limits", {}).items():
            subject = f'NUMA node {node} and resource "{kind}"'
            if kind != "memory" and not kind.startswith("hugepages-"):
                yield (
                    f'the limit type "{kind}" for NUMA node {node} is not supported, only '
                    "[memory hugepages-<HugePageSize>] is accepted"
                )
            try:
                if not quantity.parse(str(amount)).value:
                    yield f"reserved memory may not be zero for {subject}"
            except ValueError as error:
                yield f"reserved memory for {subject}: {error}"
            if subject in seen:
                yield f"the reserved memory has a duplicate value for {subject}"
            seen.add(subject)


def _shutdown(document: Mapping[str, Any]) -> Iterator[str]:
    total = _seconds(document, "shutdownGracePeriod")
    critical = _seconds(document, "shutdownGracePeriodCriticalPods")
    if critical > total:
        of_critical = flags.format_duration(critical)
        of_all = flags.format_duration(total)
        yield f"shutdownGracePeriodCriticalPods {{{of_critical}}} must be <= shutdownGracePeriod {{{of_all}}}"
    for name, value in (("shutdownGracePeriod", total), ("shutdownGracePeriodCriticalPods", critical)):
        if value < 0 or 0 < value < 1:
            yield f"{name} {{{flags.format_duration(value)}}} must be either zero or otherwise >= 1 sec"
    if document.get("shutdownGracePeriodByPodPriority") and (total or critical):
        yield "Cannot specify both shutdownGracePeriodByPodPriority and shutdownGracePeriod at the same time"


def _logs(document: Mapping[str, Any]) -> Iterator[str]:
    if document.get("containerLogMaxWorkers", 1) < 1:
        yield "containerLogMaxWorkers must be greater than or equal to 1"
    if "containerLogMonitorInterval" in document and _seconds(document, "containerLogMonitorInterval") < 3:
        yield "containerLogMonitorInterval must be a positive time duration greater than or equal to 3s"
    if document.get("containerLogMaxFiles", 5) <= 1:
        yield "containerLogMaxFiles must be greater than 1"
    directory = document.get("podLogsDir") or "/var/log/pods"
    if not directory.startswith("/"):
        yield f'pod logs path "{directory}" must be absolute path'


def _crash_loops(document: Mapping[str, Any], features: FeatureGates) -> Iterator[str]:
    settings = document.get("crashLoopBackOff") or {}
    if "maxContainerRestartPeriod" not in settings:
        return
    if not features["KubeletCrashLoopBackOffMax"]:
        yield (
            "FeatureGate KubeletCrashLoopBackOffMax not enabled, "
            "CrashLoopBackOff.MaxContainerRestartPeriod must not be set"
        )
        return
    longest_s = _seconds(settings, "maxContainerRestartPeriod")
    if not 1 <= longest_s <= 300:
        yield f"CrashLoopBackOff.MaxContainerRestartPeriod (got: {longest_s:g} seconds) must be set between 1s and 300s"


def _gated(document: Mapping[str, Any], features: FeatureGates) -> Iterator[str]:
    """Yield errors for fields whose feature gate is off. These gates have no other effect."""
    if document.get("serverTLSBootstrap") and not features["RotateKubeletServerCertificate"]:
        yield "serverTLSBootstrap true requires feature gate RotateKubeletServerCertificate"
    has_periods = _seconds(document, "shutdownGracePeriod") or _seconds(document, "shutdownGracePeriodCriticalPods")
    if has_periods and not features["GracefulNodeShutdown"]:
        yield (
            "specifying shutdownGracePeriod or shutdownGracePeriodCriticalPods requires feature gate "
            "GracefulNodeShutdown"
        )
    if document.get("shutdownGracePeriodByPodPriority"):
        for gate in ("GracefulNodeShutdown", "GracefulNodeShutdownBasedOnPodPriority"):
            if not features[gate]:
                yield f"Specifying shutdownGracePeriodByPodPriority requires feature gate {gate}"


def _seconds(document: Mapping[str, Any], name: str) -> float:
    return flags.parse_duration(document[name]) if document.get(name) else 0.0


def _quoted(words: tuple[str, ...], between: str) -> str:
    return between.join(f'"{word}"' for word in words)


def _either(words: tuple[str, ...]) -> str:
    return f'{_quoted(words[:-1], ", ")} or "{words[-1]}"'
