"""Says which admission plugins the flags of the API server may name."""

from collections.abc import Iterator

from kubette.program_options.kube_apiserver.options import Options

IMPLEMENTED = frozenset(
    """
    AlwaysAdmit AlwaysDeny AlwaysPullImages CertificateApproval CertificateSigning CertificateSubjectRestriction
    ClusterTrustBundleAttest DefaultIngressClass DefaultStorageClass DefaultTolerationSeconds DenyServiceExternalIPs
    EventRateLimit ExtendedResourceToleration ImagePolicyWebhook LimitPodHardAntiAffinityTopology LimitRanger
    MutatingAdmissionPolicy MutatingAdmissionWebhook NamespaceAutoProvision NamespaceExists NamespaceLifecycle
    NodeDeclaredFeatureValidator NodeRestriction OwnerReferencesPermissionEnforcement PersistentVolumeClaimResize
    PodNodeSelector PodResizeValidator PodSecurity PodTolerationRestriction PodTopologyLabels Priority ResourceQuota
    RuntimeClass ServiceAccount StorageObjectInUseProtection TaintNodesByCondition ValidatingAdmissionPolicy
    ValidatingAdmissionWebhook
    """.split()  # noqa: SIM905
)
# These appear in many command lines. What they act on cannot be created here.
IDLE = {
    "AuthorizationConditionsEnforcer": "conditional decisions",
    "JobValidation": "Workloads",
    "PersistentVolumeLabel": "cloud volumes",
    "PodGroupProtection": "PodGroups",
    "PodGroupWorkloadExists": "PodGroups",
}
# This plugin was alpha until v1.13, and the units of courses still name it.
OF_COURSES = "Initializers"
# The minor releases that have a plugin. The others are in all of them.
_RELEASES = {
    OF_COURSES: range(14),
    "PersistentVolumeLabel": range(31),
    "MutatingAdmissionPolicy": range(32, 99),
    "PodTopologyLabels": range(33, 99),
    "NodeDeclaredFeatureValidator": range(35, 99),
    "JobValidation": range(36, 99),
    "PodGroupProtection": range(36, 99),
    "PodGroupWorkloadExists": range(36, 37),
    "PodResizeValidator": range(36, 99),
    "AuthorizationConditionsEnforcer": range(38, 99),
}


def is_in_release(name: str, minor: int) -> bool:
    """Return whether upstream's server of that release knows a plugin that ours knows."""
    return name not in _RELEASES or minor in _RELEASES[name]


def named(options: Options) -> Iterator[tuple[str, str]]:
    """Yield each plugin that a flag names, after that flag."""
    yield from (("admission-control", name) for name in options.admission_control)
    yield from (("enable-admission-plugins", name) for name in options.enable_admission_plugins)
    yield from (("disable-admission-plugins", name) for name in options.disable_admission_plugins)


def problems(options: Options) -> Iterator[str]:
    for flag, name in named(options):
        if name not in (*IMPLEMENTED, *IDLE, OF_COURSES):
            yield f'{flag} plugin "{name}" is unknown'
    if both := sorted(set(options.enable_admission_plugins) & set(options.disable_admission_plugins)):
        yield f"[{' '.join(both)}] in enable-admission-plugins and disable-admission-plugins overlapped"


def tolerable_problems(options: Options, minor: int, is_unit: bool) -> Iterator[str]:
    """Yield an error for each plugin that only other releases have."""
    for flag, name in named(options):
        if not is_in_release(name, minor) and not (is_unit and name == OF_COURSES):
            yield f'{flag} plugin "{name}" is unknown'
