"""The admission plugins by name, and which of them are on (upstream: pkg/kubeapiserver/options/plugins.go)."""

import random
from collections.abc import Callable, Collection, Iterator, Sequence

from kubette.component_base import logs
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.admission import configuration, optional, pod_resize
from kubette.kube_apiserver.admission.claim_status import ClaimStatusAccess
from kubette.kube_apiserver.admission.declared_features import NodeDeclaredFeatureValidator
from kubette.kube_apiserver.admission.device_admin_access import DeviceAdminAccess
from kubette.kube_apiserver.admission.event_rate_limit import EventRateLimit
from kubette.kube_apiserver.admission.grants import (
    CertificateApproval,
    CertificateSigning,
    CertificateSubjectRestriction,
    ClusterTrustBundleAttest,
    EscalationCheck,
    OwnerReferencesPermissionEnforcement,
    PodCertificateSigning,
)
from kubette.kube_apiserver.admission.ingresses import DefaultIngressClass
from kubette.kube_apiserver.admission.interfaces import Chain, Ensure, Plugin, Writer
from kubette.kube_apiserver.admission.limit_ranger import LimitRanger
from kubette.kube_apiserver.admission.namespace_lifecycle import NamespaceLifecycle
from kubette.kube_apiserver.admission.nodes import NodeRestriction, TaintNodesByCondition
from kubette.kube_apiserver.admission.pod_security.plugin import PodSecurity
from kubette.kube_apiserver.admission.pod_tolerations import PodTolerationRestriction
from kubette.kube_apiserver.admission.pods import DefaultTolerationSeconds, Priority, ServiceAccount
from kubette.kube_apiserver.admission.resource_quota import ResourceQuota
from kubette.kube_apiserver.admission.runtime_class import RuntimeClass
from kubette.kube_apiserver.admission.storage_objects import (
    DefaultStorageClass,
    PersistentVolumeClaimResize,
    StorageObjectInUseProtection,
)
from kubette.kube_apiserver.admission.topology_labels import PodTopologyLabels
from kubette.kube_apiserver.auth.interfaces import Authorizer
from kubette.kube_apiserver.auth.rbac import Rbac
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.extensions.policies.params import ParamAccess
from kubette.kube_apiserver.extensions.policies.plugins import MutatingAdmissionPolicy, ValidatingAdmissionPolicy
from kubette.kube_apiserver.extensions.webhooks.admission import (
    Means,
    MutatingAdmissionWebhook,
    ValidatingAdmissionWebhook,
)
from kubette.kube_apiserver.extensions.webhooks.client import WebhookClient
from kubette.kube_apiserver.extensions.webhooks.image_policy import ImagePolicyWebhook
from kubette.kube_apiserver.extensions.webhooks.metrics import Metrics
from kubette.kube_apiserver.lister import Lister
from kubette.kube_apiserver.verbs.create_on_update import CreateOnUpdate
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

OFF_BY_DEFAULT = frozenset(
    {
        *(
            "AlwaysAdmit",
            "AlwaysDeny",
            "AlwaysPullImages",
            "DenyServiceExternalIPs",
            "EventRateLimit",
            "ExtendedResourceToleration",
        ),
        *(
            "LimitPodHardAntiAffinityTopology",
            "NamespaceExists",
            "NodeRestriction",
            "OwnerReferencesPermissionEnforcement",
        ),
        *("ImagePolicyWebhook", "NamespaceAutoProvision", "PodNodeSelector", "PodTolerationRestriction"),
    }
)
# This plugin was alpha until v1.13, and older clusters' units still name it. It held back the objects that an
# InitializerConfiguration named, and none of those exist here.
REMOVED = frozenset({"Initializers"})
# These are on by default upstream, and appear in many command lines. What they act on cannot be created here.
WITHOUT_KINDS = {
    "AuthorizationConditionsEnforcer": "conditional decisions",
    "JobValidation": "Workloads",
    "PodGroupProtection": "PodGroups",
    "PodGroupWorkloadExists": "PodGroups",
}
# This plugin labelled the disks of the built-in cloud providers. It is refused where upstream refuses it.
_VOLUME_LABELS = "PersistentVolumeLabel"
# The minor releases that have a plugin. The others are in all of them.
_RELEASES = {
    _VOLUME_LABELS: range(31),
    "MutatingAdmissionPolicy": range(32, 99),
    "PodTopologyLabels": range(33, 99),
    "NodeDeclaredFeatureValidator": range(35, 99),
    "JobValidation": range(36, 99),
    "PodGroupProtection": range(36, 99),
    "PodGroupWorkloadExists": range(36, 37),
    "AuthorizationConditionsEnforcer": range(38, 99),
    "PodResizeValidator": range(pod_resize.SINCE_MINOR, 99),
}


def is_in_release(name: str, minor: int) -> bool:
    """Return whether upstream's server of that release knows a plugin that ours accepts."""
    return name not in _RELEASES or minor in _RELEASES[name]


def build(
    lister: Lister,
    writer: Writer,
    authorizer: Authorizer,
    rbac: Rbac | None,
    options: Options,
    features: FeatureGates,
    release_minor: int,
    registry: Registry,
    *,
    webhooks: WebhookClient,
    catalogue: Catalogue,
    ensure: Ensure,
    first: Sequence[Plugin] = (),
) -> Chain:
    """Return `first` and the plugins that the flags ask for. Raises StartupError for a bad name or configuration."""
    documents = configuration.read(options.admission_control_config_file)
    skips_reviews = features["ExcludeAdmissionWebhookVirtualResources"]
    means = Means(lister, authorizer, webhooks, Metrics(registry, release_minor), SYSTEM_CLOCK, skips_reviews)
    # In upstream's recommended order.
    known: dict[str, Callable[[], Plugin]] = {
        "AlwaysAdmit": optional.AlwaysAdmit,
        "NamespaceAutoProvision": lambda: optional.NamespaceAutoProvision(lister, ensure),
        "NamespaceLifecycle": lambda: NamespaceLifecycle(lister),
        "NamespaceExists": lambda: optional.NamespaceExists(lister),
        "LimitPodHardAntiAffinityTopology": optional.LimitPodHardAntiAffinityTopology,
        "LimitRanger": lambda: LimitRanger(lister, release_minor),
        "ServiceAccount": lambda: ServiceAccount(lister, random.Random()),
        "NodeRestriction": lambda: NodeRestriction(
            lister, authorizer if features["ServiceAccountNodeAudienceRestriction"] else None, release_minor, authorizer
        ),
        "TaintNodesByCondition": TaintNodesByCondition,
        "AlwaysPullImages": optional.AlwaysPullImages,
        "ImagePolicyWebhook": lambda: ImagePolicyWebhook(
            documents.get("ImagePolicyWebhook"), webhooks.connections, SYSTEM_CLOCK
        ),
        "PodSecurity": lambda: PodSecurity(lister, release_minor, documents.get("PodSecurity"), registry),
        "PodNodeSelector": lambda: optional.PodNodeSelector(lister, documents.get("PodNodeSelector")),
        "Priority": lambda: Priority(lister),
        "DefaultTolerationSeconds": lambda: DefaultTolerationSeconds(
            options.default_not_ready_toleration_seconds, options.default_unreachable_toleration_seconds
        ),
        "EventRateLimit": lambda: EventRateLimit(documents.get("EventRateLimit"), SYSTEM_CLOCK),
        "PodTolerationRestriction": lambda: PodTolerationRestriction(lister, documents.get("PodTolerationRestriction")),
        "ExtendedResourceToleration": optional.ExtendedResourceToleration,
        "DefaultStorageClass": lambda: DefaultStorageClass(lister),
        "StorageObjectInUseProtection": StorageObjectInUseProtection,
        "OwnerReferencesPermissionEnforcement": lambda: OwnerReferencesPermissionEnforcement(
            authorizer, lambda: catalogue.current.table.kinds
        ),
        "PersistentVolumeClaimResize": lambda: PersistentVolumeClaimResize(lister),
        "RuntimeClass": lambda: RuntimeClass(lister, release_minor),
        "CertificateApproval": lambda: CertificateApproval(authorizer),
        "CertificateSigning": lambda: CertificateSigning(authorizer),
        "ClusterTrustBundleAttest": lambda: ClusterTrustBundleAttest(authorizer),
        "CertificateSubjectRestriction": CertificateSubjectRestriction,
        "DefaultIngressClass": lambda: DefaultIngressClass(lister),
        "PodTopologyLabels": lambda: PodTopologyLabels(lister),
        "DenyServiceExternalIPs": optional.DenyServiceExternalIPs,
        "NodeDeclaredFeatureValidator": lambda: NodeDeclaredFeatureValidator(lister),
        "PodResizeValidator": lambda: pod_resize.PodResizeValidator(lister),
        "MutatingAdmissionPolicy": lambda: MutatingAdmissionPolicy(catalogue, lister, authorizer, registry),
        "MutatingAdmissionWebhook": lambda: MutatingAdmissionWebhook(means, documents.get("MutatingAdmissionWebhook")),
        "ValidatingAdmissionPolicy": lambda: ValidatingAdmissionPolicy(catalogue, lister, authorizer, registry),
        "ValidatingAdmissionWebhook": lambda: ValidatingAdmissionWebhook(
            means, documents.get("ValidatingAdmissionWebhook")
        ),
        "ResourceQuota": lambda: ResourceQuota(
            lister, writer, documents.get("ResourceQuota"), features["DRAExtendedResource"], release_minor
        ),
        "AlwaysDeny": optional.AlwaysDeny,
    }
    off = _disabled(known, options, features, release_minor)
    # These come before the quota, which is charged for whatever it allows.
    mandatory = _mandatory(lister, authorizer, rbac, features, catalogue)
    return Chain([*first, *mandatory, *(make() for name, make in known.items() if name not in off)], registry)


def _mandatory(
    lister: Lister, authorizer: Authorizer, rbac: Rbac | None, features: FeatureGates, catalogue: Catalogue
) -> Iterator[Plugin]:
    """Yield the checks that no flag switches off. Upstream makes them outside of admission."""
    # Roles are guarded even while no authorizer reads them, because RBAC may be switched on later.
    yield EscalationCheck(rbac or Rbac(lister), authorizer)
    yield DeviceAdminAccess(lister)
    if features["DRAResourceClaimGranularStatusAuthorization"]:
        yield ClaimStatusAccess(authorizer)
    yield PodCertificateSigning(authorizer)
    yield ParamAccess(catalogue, lister, authorizer)
    yield CreateOnUpdate(authorizer)


def _disabled(known: Collection[str], options: Options, features: FeatureGates, release_minor: int) -> set[str]:
    off = _switched_off(known, options.enable_admission_plugins, options.disable_admission_plugins, release_minor)
    if options.admission_control:
        _switched_off(known, options.admission_control, (), release_minor)  # This checks the names.
        off = set(known) - set(options.admission_control)
    if not features["PodTopologyLabelsAdmission"]:
        off.add("PodTopologyLabels")
    if not features["NodeDeclaredFeatures"]:
        off.add("NodeDeclaredFeatureValidator")
    return off | {name for name in known if not is_in_release(name, release_minor)}


def _switched_off(known: Collection[str], enable: Sequence[str], disable: Sequence[str], minor: int) -> set[str]:
    for flag, names in (("enable", enable), ("disable", disable)):
        for name in names:
            if name in REMOVED:
                log.warning(
                    f"{name} admission controller is deprecated. Please remove this controller from your configuration "
                    "files and scripts."
                )
            elif name in WITHOUT_KINDS:
                log.info("Admission plugin has nothing to do", plugin=name, notServed=WITHOUT_KINDS[name])
            elif name == _VOLUME_LABELS and is_in_release(name, minor):
                log.info("Admission plugin has nothing to do", plugin=name, notServed="cloud volumes")
            elif name not in known:
                raise StartupError(f'{flag}-admission-plugins plugin "{name}" is unknown')
    both = sorted(set(enable) & set(disable))
    if both:
        raise StartupError(f"{both} in enable-admission-plugins and disable-admission-plugins overlapped")
    return set(disable) | (OFF_BY_DEFAULT - set(enable))
