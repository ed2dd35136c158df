"""Pure: the table of all controllers: name, the alias older manifests use, where its class is, whether it runs by
default.

A class is imported only when its controller runs. The names are upstream's (`kube-controller-manager --help`), v1.28
and later; the aliases are the older names.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.api.releases import NEWEST_MINOR

_HERE = "kubette.kube_controller_manager"
_NO_END = 1000


@dataclass(frozen=True, slots=True)
class Entry:
    """One controller.

    `target` is `module:Class`, a class made from a Context with an async `run`; `since` the minor release that has its
    kind.
    """

    name: str
    alias: str
    target: str
    by_default: bool = True
    since: int = 0


def _entry(name: str, alias: str, folder: str, class_name: str, by_default: bool = True, since: int = 0) -> Entry:
    return Entry(name, alias, f"{_HERE}.{folder}:{class_name}", by_default, since)


CONTROLLERS = (
    _entry("serviceaccount-token-controller", "serviceaccount-token", "serviceaccount.tokens", "TokensController"),
    _entry("serviceaccount-controller", "serviceaccount", "serviceaccount.controller", "ServiceAccountController"),
    _entry(
        "legacy-serviceaccount-token-cleaner-controller",
        "legacy-service-account-token-cleaner",
        "legacy_token_cleaner.controller",
        "LegacyTokenCleaner",
    ),
    _entry(
        "root-ca-certificate-publisher-controller", "root-ca-cert-publisher", "root_ca.controller", "RootCAPublisher"
    ),
    _entry(
        "kube-apiserver-serving-clustertrustbundle-publisher-controller",
        "kube-apiserver-serving-clustertrustbundle-publisher-controller",
        "root_ca.trust_bundle",
        "TrustBundlePublisher",
        since=37,
    ),
    _entry("node-ipam-controller", "nodeipam", "node_ipam.controller", "NodeIPAMController"),
    _entry("node-lifecycle-controller", "nodelifecycle", "node_lifecycle.controller", "NodeLifecycleController"),
    _entry("ttl-controller", "ttl", "ttl.controller", "TTLController"),
    _entry(
        "taint-eviction-controller", "taint-eviction-controller", "taint_eviction.controller", "TaintEvictionController"
    ),
    _entry("certificatesigningrequest-approving-controller", "csrapproving", "certificates.approver", "CSRApprover"),
    _entry("certificatesigningrequest-signing-controller", "csrsigning", "certificates.signer", "CSRSigner"),
    _entry("certificatesigningrequest-cleaner-controller", "csrcleaner", "certificates.cleaner", "CSRCleaner"),
    _entry(
        "podcertificaterequest-cleaner-controller",
        "podcertificaterequest-cleaner-controller",
        "certificates.pod_request_cleaner",
        "PodRequestCleaner",
        since=37,
    ),
    _entry("bootstrap-signer-controller", "bootstrapsigner", "bootstrap.signer", "BootstrapSigner", False),
    _entry("token-cleaner-controller", "tokencleaner", "bootstrap.cleaner", "TokenCleaner", False),
    _entry("endpoints-controller", "endpoint", "endpoints.controller", "EndpointsController"),
    _entry("endpointslice-controller", "endpointslice", "endpointslice.controller", "EndpointSliceController"),
    _entry(
        "endpointslice-mirroring-controller",
        "endpointslicemirroring",
        "endpointslice_mirroring.controller",
        "EndpointSliceMirroringController",
    ),
    _entry(
        "service-cidr-controller",
        "service-cidr-controller",
        "service_cidr.controller",
        "ServiceCIDRController",
        since=33,
    ),
    _entry("deployment-controller", "deployment", "deployment.controller", "DeploymentController"),
    _entry("replicaset-controller", "replicaset", "replicaset.controller", "ReplicaSetController"),
    _entry(
        "replicationcontroller-controller",
        "replicationcontroller",
        "replicaset.controller",
        "ReplicationControllerController",
    ),
    _entry("daemonset-controller", "daemonset", "daemonset.controller", "DaemonSetController"),
    _entry("statefulset-controller", "statefulset", "statefulset.controller", "StatefulSetController"),
    _entry("job-controller", "job", "job.controller", "JobController"),
    _entry("cronjob-controller", "cronjob", "cronjob.controller", "CronJobController"),
    _entry("ttl-after-finished-controller", "ttl-after-finished", "job.ttl", "TTLAfterFinishedController"),
    _entry("garbage-collector-controller", "garbagecollector", "garbage_collector.controller", "GarbageCollector"),
    _entry("namespace-controller", "namespace", "namespace.controller", "NamespaceController"),
    _entry("pod-garbage-collector-controller", "podgc", "podgc.controller", "PodGCController"),
    _entry(
        "persistentvolume-binder-controller",
        "persistentvolume-binder",
        "persistent_volumes.controller",
        "PersistentVolumeBinder",
    ),
    _entry(
        "persistentvolumeclaim-protection-controller",
        "pvc-protection",
        "persistent_volumes.protection",
        "ClaimProtection",
    ),
    _entry(
        "persistentvolume-protection-controller", "pv-protection", "persistent_volumes.protection", "VolumeProtection"
    ),
    _entry(
        "persistentvolume-attach-detach-controller",
        "attachdetach",
        "attach_detach.controller",
        "AttachDetachController",
    ),
    _entry(
        "persistentvolume-expander-controller",
        "persistentvolume-expander",
        "volume_expand.controller",
        "VolumeExpandController",
    ),
    _entry(
        "ephemeral-volume-controller", "ephemeral-volume", "ephemeral_volume.controller", "EphemeralVolumeController"
    ),
    _entry(
        "volumeattributesclass-protection-controller",
        "volumeattributesclass-protection-controller",
        "volume_attributes_class.controller",
        "VolumeAttributesClassProtection",
        since=34,
    ),
    _entry(
        "horizontal-pod-autoscaler-controller",
        "horizontalpodautoscaling",
        "horizontal.controller",
        "HorizontalController",
    ),
    _entry(
        "resourceclaim-controller",
        "resource-claim-controller",
        "resource_claim.controller",
        "ResourceClaimController",
        since=34,
    ),
    _entry(
        "device-taint-eviction-controller",
        "device-taint-eviction-controller",
        "device_taint_eviction.controller",
        "DeviceTaintEvictionController",
        since=36,
    ),
    _entry("disruption-controller", "disruption", "disruption.controller", "DisruptionController"),
    _entry("resourcequota-controller", "resourcequota", "resource_quota.controller", "ResourceQuotaController"),
    _entry(
        "validatingadmissionpolicy-status-controller",
        "validatingadmissionpolicy-status-controller",
        "admission_policy_status.controller",
        "PolicyStatusController",
    ),
    _entry(
        "clusterrole-aggregation-controller",
        "clusterrole-aggregation",
        "clusterrole_aggregation.controller",
        "ClusterRoleAggregationController",
    ),
    _entry(
        "storage-version-migrator-controller", "svm", "storage_migration.controller", "StorageVersionMigrator", since=37
    ),
)

# Upstream's other controllers and their aliases, with the minors that know them. They serve cloud providers, SELinux,
# or APIs that are not served.
ABSENT = {
    "cloud-node-lifecycle-controller": range(37),
    "cloud-node-lifecycle": range(37),
    "node-route-controller": range(37),
    "route": range(37),
    "service-lb-controller": range(37),
    "service": range(37),
    "storageversion-garbage-collector-controller": range(_NO_END),
    "storage-version-gc": range(_NO_END),
    "selinux-warning-controller": range(32, _NO_END),
    "podgroup-protection-controller": range(36, _NO_END),
    "resourcepoolstatusrequest-controller": range(36, _NO_END),
    "evictionrequest-controller": range(38, _NO_END),
    "imperative-eviction-responder-controller": range(38, _NO_END),
    "service-serving-signer-controller": range(38, _NO_END),
}


class UnknownController(ValueError):
    """The flag `--controllers` names one that does not exist. The text is upstream's."""


def selected(flag: Sequence[str], minor: int = NEWEST_MINOR) -> list[Entry]:
    """Apply `--controllers`: `*` is the defaults, `foo` adds one, and `-foo` removes one. Raises UnknownController."""
    names = {e.name: e.name for e in CONTROLLERS} | {e.alias: e.name for e in CONTROLLERS}
    is_wanted: dict[str, bool] = {}
    for word in flag:
        name = word.removeprefix("-")
        if word == "*" or minor in ABSENT.get(name, ()):
            continue
        if name not in names:
            raise UnknownController(f'"{name}" is not in the list of known controllers')
        is_wanted.setdefault(names[name], word == name)  # As upstream, the first mention decides.
    return [e for e in CONTROLLERS if is_wanted.get(e.name, e.by_default and "*" in flag)]
