"""The admission plugins by name, and which of them are on (upstream: pkg/kubeapiserver/options/plugins.go)."""

import random
from collections.abc import Callable, Collection, Iterator

from kubette.api.copies.record import Original
from kubette.component_base import logs
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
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
from kubette.kube_apiserver.extensions.copies.admission import LikeOriginal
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
from kubette.program_options.kube_apiserver import admission_names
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
    original: Original | None = None,
) -> Chain:
    """Return the plugins that the flags ask for. Raises StartupError for a bad configuration.

    In a copy, the plugins have the configurations of its `original`, unless the user gives them others.
    """
    inherited = original.get("admission", {}) if original else {}
    documents = inherited | configuration.read(options.admission_control_config_file)
    skips_reviews = features["ExcludeAdmissionWebhookVirtualResources"]
    means = Means(lister, authorizer, webhooks, Metrics(registry, release_minor), SYSTEM_CLOCK, skips_reviews)
    # In upstream's recommended order.
    known: dict[str, Callable[[], Plugin]] = {
        "AlwaysAdmit": optional.AlwaysAdmit,
        "NamespaceAutoProvision": lambda: optional.NamespaceAutoProvision(lister, ensure),
        "NamespaceLifecycle": lambda: NamespaceLifecycle(lister, release_minor),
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
    assert known.keys() == admission_names.IMPLEMENTED, known.keys() ^ admission_names.IMPLEMENTED
    _log_idle_plugins(options)
    off = _disabled(known, options, features, release_minor)
    # These come before the quota, which is charged for whatever it allows.
    mandatory = _mandatory(lister, authorizer, rbac, features, catalogue)
    first = [LikeOriginal(original)] if original else []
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
    off = set(options.disable_admission_plugins) | OFF_BY_DEFAULT.difference(options.enable_admission_plugins)
    if options.admission_control:
        off = set(known) - set(options.admission_control)
    if not features["PodTopologyLabelsAdmission"]:
        off.add("PodTopologyLabels")
    if not features["NodeDeclaredFeatures"]:
        off.add("NodeDeclaredFeatureValidator")
    return off | {name for name in known if not admission_names.is_in_release(name, release_minor)}


def _log_idle_plugins(options: Options) -> None:
    for _, name in admission_names.named(options):
        if name == admission_names.OF_COURSES:
            log.warning(
                f"{name} admission controller is deprecated. Please remove this controller from your configuration "
                "files and scripts."
            )
        elif name in admission_names.IDLE:
            log.info("Admission plugin has nothing to do", plugin=name, notServed=admission_names.IDLE[name])
