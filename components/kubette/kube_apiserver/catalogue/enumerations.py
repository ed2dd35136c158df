"""Pure: the values that fields of upstream's API take, for `kubectl explain`.

The definitions that we have (see `apimachinery.schema`) leave them out.
"""

from collections.abc import Iterator

from kubette.api.pod_spec.container_validation import SIGNALS

# Package, types, field, values.
_TABLE = (
    ("apps.v1", "StatefulSetSpec", "podManagementPolicy", "OrderedReady|Parallel"),
    ("apps.v1", "DaemonSetUpdateStrategy StatefulSetUpdateStrategy", "type", "OnDelete|RollingUpdate"),
    ("apps.v1", "DeploymentStrategy", "type", "Recreate|RollingUpdate"),
    ("batch.v1", "PodFailurePolicyRule", "action", "Count|FailIndex|FailJob|Ignore"),
    ("batch.v1", "JobSpec", "completionMode", "Indexed|NonIndexed"),
    ("batch.v1", "CronJobSpec", "concurrencyPolicy", "Allow|Forbid|Replace"),
    ("batch.v1", "PodFailurePolicyOnExitCodesRequirement", "operator", "In|NotIn"),
    ("batch.v1", "JobSpec", "podReplacementPolicy", "Failed|TerminatingOrFailed"),
    (
        "certificates.v1",
        "CertificateSigningRequestSpec",
        "usages",
        (
            "any|cert sign|client auth|code signing|content commitment|crl sign|data encipherment|decipher "
            "only|digital signature|email protection|encipher only|ipsec end system|ipsec tunnel|ipsec user|key "
            "agreement|key encipherment|microsoft sgc|netscape sgc|ocsp signing|s/mime|server "
            "auth|signing|timestamping"
        ),
    ),
    (
        "core.v1",
        "PersistentVolumeClaimSpec PersistentVolumeClaimStatus PersistentVolumeSpec",
        "accessModes",
        "ReadOnlyMany|ReadWriteMany|ReadWriteOnce|ReadWriteOncePod",
    ),
    (
        "core.v1",
        "PersistentVolumeClaimStatus",
        "allocatedResourceStatuses",
        (
            "ControllerResizeInProgress|ControllerResizeInfeasible|NodeResizeInProgress|NodeResizeInfeasible|"
            "NodeResizePending"
        ),
    ),
    ("core.v1", "AzureDiskVolumeSource", "cachingMode", "None|ReadOnly|ReadWrite"),
    ("core.v1", "PodSpec", "dnsPolicy", "ClusterFirst|ClusterFirstWithHostNet|Default|None"),
    ("core.v1", "Taint Toleration", "effect", "NoExecute|NoSchedule|PreferNoSchedule"),
    ("core.v1", "ServiceSpec", "externalTrafficPolicy", "Cluster|Local"),
    ("core.v1", "PodSecurityContext", "fsGroupChangePolicy", "Always|OnRootMismatch"),
    ("core.v1", "Container EphemeralContainer", "imagePullPolicy", "Always|IfNotPresent|Never"),
    ("core.v1", "ServiceSpec", "internalTrafficPolicy", "Cluster|Local"),
    ("core.v1", "ServiceSpec", "ipFamilies", "|IPv4|IPv6"),
    ("core.v1", "ServiceSpec", "ipFamilyPolicy", "PreferDualStack|RequireDualStack|SingleStack"),
    ("core.v1", "AzureDiskVolumeSource", "kind", "Dedicated|Managed|Shared"),
    ("core.v1", "VolumeMount", "mountPropagation", "Bidirectional|HostToContainer|None"),
    ("core.v1", "TopologySpreadConstraint", "nodeAffinityPolicy", "Honor|Ignore"),
    ("core.v1", "TopologySpreadConstraint", "nodeTaintsPolicy", "Honor|Ignore"),
    ("core.v1", "NodeSelectorRequirement", "operator", "DoesNotExist|Exists|Gt|In|Lt|NotIn"),
    ("core.v1", "ScopedResourceSelectorRequirement", "operator", "DoesNotExist|Exists|In|NotIn"),
    ("core.v1", "Toleration", "operator", "Equal|Exists"),
    ("core.v1", "PersistentVolumeSpec", "persistentVolumeReclaimPolicy", "Delete|Recycle|Retain"),
    ("core.v1", "NamespaceStatus", "phase", "Active|Terminating"),
    ("core.v1", "PersistentVolumeStatus", "phase", "Available|Bound|Failed|Pending|Released"),
    ("core.v1", "PersistentVolumeClaimStatus", "phase", "Bound|Lost|Pending"),
    ("core.v1", "PodStatus", "phase", "Failed|Pending|Running|Succeeded|Unknown"),
    ("core.v1", "NodeStatus", "phase", "Pending|Running|Terminated"),
    ("core.v1", "PodSpec", "preemptionPolicy", "Never|PreemptLowerPriority"),
    ("core.v1", "SecurityContext", "procMount", "Default|Unmasked"),
    ("core.v1", "ContainerPort EndpointPort PortStatus ServicePort", "protocol", "SCTP|TCP|UDP"),
    ("core.v1", "ImageVolumeSource", "pullPolicy", "Always|IfNotPresent|Never"),
    ("core.v1", "PodStatus", "qosClass", "BestEffort|Burstable|Guaranteed"),
    ("core.v1", "PodSpec", "restartPolicy", "Always|Never|OnFailure"),
    ("core.v1", "HTTPGetAction", "scheme", "HTTP|HTTPS"),
    (
        "core.v1",
        "ScopedResourceSelectorRequirement",
        "scopeName",
        (
            "BestEffort|CrossNamespacePodAffinity|NotBestEffort|NotTerminating|PriorityClass|Terminating|"
            "VolumeAttributesClass"
        ),
    ),
    (
        "core.v1",
        "ResourceQuotaSpec",
        "scopes",
        (
            "BestEffort|CrossNamespacePodAffinity|NotBestEffort|NotTerminating|PriorityClass|Terminating|"
            "VolumeAttributesClass"
        ),
    ),
    ("core.v1", "ServiceSpec", "sessionAffinity", "ClientIP|None"),
    ("core.v1", "ModifyVolumeStatus", "status", "InProgress|Infeasible|Pending"),
    ("core.v1", "ContainerStatus Lifecycle", "stopSignal", "|".join(SIGNALS)),
    ("core.v1", "PodSecurityContext", "supplementalGroupsPolicy", "Merge|Strict"),
    ("core.v1", "Container EphemeralContainer", "terminationMessagePolicy", "FallbackToLogsOnError|File"),
    ("core.v1", "ServiceSpec", "type", "ClusterIP|ExternalName|LoadBalancer|NodePort"),
    ("core.v1", "AppArmorProfile SeccompProfile", "type", "Localhost|RuntimeDefault|Unconfined"),
    (
        "core.v1",
        "HostPathVolumeSource",
        "type",
        "|BlockDevice|CharDevice|Directory|DirectoryOrCreate|File|FileOrCreate|Socket",
    ),
    ("core.v1", "PersistentVolumeClaimSpec PersistentVolumeSpec", "volumeMode", "Block|Filesystem"),
    ("core.v1", "TopologySpreadConstraint", "whenUnsatisfiable", "DoNotSchedule|ScheduleAnyway"),
    ("discovery.v1", "EndpointSlice", "addressType", "FQDN|IPv4|IPv6"),
    ("discovery.v1", "EndpointPort", "protocol", "SCTP|TCP|UDP"),
    ("networking.v1", "HTTPIngressPath", "pathType", "Exact|ImplementationSpecific|Prefix"),
    ("networking.v1", "NetworkPolicySpec", "policyTypes", "Egress|Ingress"),
    ("networking.v1", "IngressPortStatus NetworkPolicyPort", "protocol", "SCTP|TCP|UDP"),
    ("policy.v1", "PodDisruptionBudgetSpec", "unhealthyPodEvictionPolicy", "AlwaysAllow|IfHealthyBudget"),
    ("scheduling.v1", "PriorityClass", "preemptionPolicy", "Never|PreemptLowerPriority"),
    ("storage.v1", "StorageClass", "reclaimPolicy", "Delete|Recycle|Retain"),
    ("storage.v1", "StorageClass", "volumeBindingMode", "Immediate|WaitForFirstConsumer"),
)
# These rows are added by a release, and replace those above.
_LATER = {
    38: (
        ("apps.v1", "StatefulSetUpdateStrategy", "type", "OnDelete|Recreate|RollingUpdate"),
        ("core.v1", "GRPCAction", "mode", "Plaintext|TLS"),
        ("core.v1", "HTTPGetAction", "protocol", "HTTP1|HTTP2"),
    )
}


def of_definition(name: str, minor: int) -> Iterator[tuple[str, list[str]]]:
    """Yield each enum field of a definition, such as `io.k8s.api.core.v1.Container`, with its values."""
    package, _, named = name.removeprefix("io.k8s.api.").rpartition(".")
    later = [row for since, rows in _LATER.items() if since <= minor for row in rows]
    for of_package, types, field, values in (*_TABLE, *later):
        if of_package == package and named in types.split():
            yield field, values.split("|")
