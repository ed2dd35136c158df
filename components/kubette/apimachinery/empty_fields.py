"""Pure: which fields keep an empty value when an object is encoded again.

In upstream's structs an optional field is a value, which is left out when it is false, 0 or "", or a pointer, which
keeps what it was given. The schemas do not tell the two apart, though "" or 0 is often a mistake that validation has to
find. So this module lists the fields that matter by name. Few names are used for both a value and a pointer.
"""

import re

# Numbers and booleans that are values.
_ZERO_OMITTED = frozenset(
    [
        "active",
        "authenticated",
        "availableReplicas",
        "chapAuthDiscovery",
        "chapAuthSession",
        "clusterScope",
        "count",
        "currentReplicas",
        "denied",
        "deprecated",
        "deprecatedCount",
        "exclusiveMaximum",
        "exclusiveMinimum",
        "failed",
        "failureThreshold",
        "follow",
        "fullyLabeledReplicas",
        "generation",
        "globalDefault",
        "healthCheckNodePort",
        "hostIPC",
        "hostNetwork",
        "hostPID",
        "hostPort",
        "initialDelaySeconds",
        "insecureSkipTLSVerify",
        "insecureSkipTLSVerifyBackend",
        "minReadySeconds",
        "nodePort",
        "nullable",
        "number",
        "numberAvailable",
        "numberUnavailable",
        "observedGeneration",
        "partition",
        "paused",
        "periodSeconds",
        "preserveUnknownFields",
        "previous",
        "publishNotReadyAddresses",
        "readOnly",
        "readyReplicas",
        "replicas",
        "signal",
        "sizeBytes",
        "sslEnabled",
        "stderr",
        "stdin",
        "stdinOnce",
        "stdout",
        "succeeded",
        "successThreshold",
        "timeoutSeconds",
        "timestamps",
        "tty",
        "unavailableReplicas",
        "uniqueItems",
        "unschedulable",
        "updatedNumberScheduled",
        "updatedReplicas",
        "x-kubernetes-embedded-resource",
        "x-kubernetes-int-or-string",
    ]
)
# Strings that are pointers.
_STRING_KEPT = frozenset(
    [
        "accessMode",
        "appProtocol",
        "cachingMode",
        "capacityKey",
        "completionMode",
        "currentVolumeAttributesClassName",
        "deprecationWarning",
        "device",
        "distinctAttribute",
        "driver",
        "endpointsNamespace",
        "extendedResourceName",
        "failedIndexes",
        "failurePolicy",
        "fsGroupChangePolicy",
        "fsGroupPolicy",
        "gmsaCredentialSpec",
        "gmsaCredentialSpecName",
        "holderIdentity",
        "hostnameOverride",
        "ingressClassName",
        "initiatorName",
        "internalTrafficPolicy",
        "ipFamilyPolicy",
        "ipMode",
        "loadBalancerClass",
        "localhostProfile",
        "managedBy",
        "matchAttribute",
        "matchPolicy",
        "mode",
        "mountPropagation",
        "nodeAffinityPolicy",
        "nodeTaintsPolicy",
        "parameterNotFoundAction",
        "partitionTypeAttribute",
        "patchType",
        "persistentVolumeName",
        "podGroupName",
        "podNetwork",
        "podReplacementPolicy",
        "preemptionPolicy",
        "preferredHolder",
        "procMount",
        "propagationPolicy",
        "reclaimPolicy",
        "recursiveReadOnly",
        "resourceClaimName",
        "resourceClaimTemplateName",
        "runAsUserName",
        "runtimeClassName",
        "scope",
        "seLinuxChangePolicy",
        "selectPolicy",
        "shareID",
        "stopSignal",
        "strategy",
        "stream",
        "string",
        "succeededIndexes",
        "supplementalGroupsPolicy",
        "timeZone",
        "trafficDistribution",
        "unhealthyPodEvictionPolicy",
        "url",
        "volumeAttributesClassName",
        "volumeBindingMode",
        "volumeMode",
        "x-kubernetes-list-type",
        "x-kubernetes-map-type",
        "zone",
    ]
)
# Pointers whose names are values in other structs.
_POINTERS = frozenset(
    [
        "AzureDiskVolumeSource.fsType",
        "AzureDiskVolumeSource.kind",
        "AzureDiskVolumeSource.readOnly",
        "AzureFilePersistentVolumeSource.secretNamespace",
        "CSIVolumeSource.fsType",
        "CSIVolumeSource.readOnly",
        "ClientIPConfig.timeoutSeconds",
        "ClusterTrustBundleProjection.name",
        "ClusterTrustBundleProjection.signerName",
        "Container.restartPolicy",
        "CustomResourceSubresourceScale.labelSelectorPath",
        "DeploymentSpec.replicas",
        "Device.nodeName",
        "DeviceAttribute.version",
        "DeviceTaintSelector.pool",
        "Endpoint.hostname",
        "Endpoint.nodeName",
        "EndpointAddress.nodeName",
        "EndpointPort.protocol",
        "EphemeralContainer.restartPolicy",
        "HTTPGetAction.protocol",
        "HorizontalPodAutoscalerCondition.observedGeneration",
        "HorizontalPodAutoscalerStatus.observedGeneration",
        "HostPathVolumeSource.type",
        "IngressClassParametersReference.apiGroup",
        "IngressClassParametersReference.namespace",
        "IngressPortStatus.error",
        "JSONSchemaProps.$ref",
        "LocalVolumeSource.fsType",
        "MutatingWebhook.reinvocationPolicy",
        "MutatingWebhook.timeoutSeconds",
        "NetworkPolicyPort.protocol",
        "PersistentVolumeClaimSpec.storageClassName",
        "PodDNSConfigOption.value",
        "PodFailurePolicyOnExitCodesRequirement.containerName",
        "PortStatus.error",
        "Preconditions.resourceVersion",
        "Preconditions.uid",
        "ReplicaSetSpec.replicas",
        "ReplicationControllerSpec.replicas",
        "ResourceHealth.message",
        "ResourceSliceSpec.nodeName",
        "RollingUpdateStatefulSetStrategy.partition",
        "ServiceReference.path",
        "StatefulSetSpec.replicas",
        "TypedLocalObjectReference.apiGroup",
        "TypedObjectReference.apiGroup",
        "TypedObjectReference.namespace",
        "ValidatingWebhook.timeoutSeconds",
        "ValidationRule.reason",
        "Validation.reason",
        "VolumeNodeResources.count",
    ]
)
# Fields that may not be set in these places. Clients in Java send them empty, which counts as set.
_FORBIDDEN_LISTS = re.compile(
    r"(^spec|\.volumeClaimTemplate)\.metadata\.(finalizers|managedFields|ownerReferences)$"
    r"|(^|\.)spec\.resources\.claims$"
    r"|^spec\.ephemeralContainers\[\d+\]\.(ports|resizePolicy|resources\.\w+)$"
)


def keeps_zero(struct: str, field: str) -> bool:
    """Return whether the field is encoded when it is false or 0."""
    return field not in _ZERO_OMITTED or f"{struct}.{field}" in _POINTERS


def keeps_empty_string(struct: str, field: str) -> bool:
    return field in _STRING_KEPT or f"{struct}.{field}" in _POINTERS


def keeps_empty_list(struct: str, field: str) -> bool:
    """Return whether an empty list must be kept, because it is invalid in this field while an absent one is valid."""
    return struct == "DeviceAttribute" or (struct, field) in (
        ("HPAScalingRules", "policies"),
        ("JSONSchemaProps", "dependencies"),
    )


def is_forbidden_list(path: str) -> bool:
    """Return whether an empty list or map must be kept for validation, which refuses it at this path."""
    return _FORBIDDEN_LISTS.search(path) is not None
