"""NodeRestriction limits what a kubelet may write, and TaintNodesByCondition taints new nodes (upstream:
plugin/pkg/admission/noderestriction).
"""

from typing import Any

from kubette.api.mirror_pod import MIRROR_ANNOTATION, is_mirror
from kubette.api.pod_references import api_resources, references
from kubette.apimachinery import k8s, meta
from kubette.component_base import version
from kubette.kube_apiserver.admission import node_credentials
from kubette.kube_apiserver.admission.changes import changed_fields
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Phase, Plugin, forbidden
from kubette.kube_apiserver.auth.interfaces import Authorizer
from kubette.kube_apiserver.auth.node import is_node, node_name
from kubette.kube_apiserver.lister import Lister, require
from kubette.stdx.mappings import get_in

_NOT_READY_TAINT: k8s.Taint = {"effect": "NoSchedule", "key": "node.kubernetes.io/not-ready"}
# Labels below kubernetes.io and k8s.io that a kubelet may set on its own Node.
_KUBELET_LABELS = frozenset(
    {
        "kubernetes.io/hostname",
        "kubernetes.io/arch",
        "kubernetes.io/os",
        "beta.kubernetes.io/instance-type",
        "node.kubernetes.io/instance-type",
        "failure-domain.beta.kubernetes.io/region",
        "failure-domain.beta.kubernetes.io/zone",
        "topology.kubernetes.io/region",
        "topology.kubernetes.io/zone",
        "beta.kubernetes.io/arch",
        "beta.kubernetes.io/os",
    }
)
_KUBELET_NAMESPACES = ("kubelet.kubernetes.io", "node.kubernetes.io")
_RESTRICTED = "node-restriction.kubernetes.io"
# A kubelet writes these when it expands a volume.
_KUBELET_CLAIM_FIELDS = {
    "metadata.resourceVersion",
    "status.allocatedResourceStatuses",
    "status.allocatedResources",
    "status.capacity",
    "status.conditions",
}
_SIGNING_REQUESTS_SINCE_MINOR = 31  # with the gate AllowInsecureKubeletCertificateSigningRequests
_ALL_REFERENCES_SINCE_MINOR = 34  # with the gate PreventStaticPodAPIReferences


class TaintNodesByCondition(Plugin):
    """A new Node is tainted not-ready until the node lifecycle controller has seen it ready."""

    name = "TaintNodesByCondition"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("", "nodes")

    async def admit(self, attrs: AdmissionAttributes[k8s.Node]) -> None:
        assert attrs.object is not None
        taints = attrs.object.setdefault("spec", {}).setdefault("taints", [])
        if not any(t.get("key") == _NOT_READY_TAINT["key"] and t.get("effect") == "NoSchedule" for t in taints):
            taints.append(_NOT_READY_TAINT.copy())


def _in_group(label: str, domain: str) -> bool:
    prefix, slash, _ = label.partition("/")
    return bool(slash) and (prefix == domain or prefix.endswith("." + domain))


def forbidden_labels(labels: dict[str, str]) -> list[str]:
    """Return those of the labels that a kubelet may not set or change."""
    bad = []
    for label in labels:
        reserved = _in_group(label, "kubernetes.io") or _in_group(label, "k8s.io")
        if _in_group(label, _RESTRICTED) or (
            reserved
            and label not in _KUBELET_LABELS
            and not any(_in_group(label, domain) for domain in _KUBELET_NAMESPACES)
        ):
            bad.append(label)
    return sorted(bad)


class NodeRestriction(Plugin):
    """A kubelet changes its own Node, the Pods bound to it and its own Lease, nothing else."""

    name = "NodeRestriction"
    phase = Phase.among_mutations  # A kubelet is not blamed for what a webhook adds to its objects.

    def __init__(
        self,
        lister: Lister,
        audience_authorizer: Authorizer | None = None,
        minor: int = 0,
        signer_authorizer: Authorizer | None = None,
    ) -> None:
        """Set the plugin up.

        With `audience_authorizer`, a kubelet needs permission for a token audience that the pod does not name.
        `signer_authorizer` can permit a certificate from a signer that the pod does not name.
        """
        self._lister = lister
        self._audience_authorizer = audience_authorizer
        self._signer_authorizer = signer_authorizer
        self._minor = minor or int(version.minor())

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return is_node(attrs.user) and attrs.operation is not Operation.connect

    async def validate(self, attrs: AdmissionAttributes) -> None:
        node = node_name(attrs.user)
        if not node:
            raise forbidden(attrs, f'could not determine node from user "{attrs.user.name}"')
        match (attrs.group, attrs.resource, attrs.subresource):
            case ("", "pods", ""):
                await self._pod(attrs, node)
            case ("", "pods", "status"):
                _pod_status(attrs, node)
            case ("", "pods", "eviction"):
                if not await self._is_own_pod(attrs, node):
                    raise forbidden(attrs, f"node {node} can only evict pods with spec.nodeName set to itself")
            case ("", "pods", other):
                raise forbidden(
                    attrs, f"unexpected pod subresource \"{other}\", only 'status' and 'eviction' are allowed"
                )
            case ("", "nodes", _):
                _node(attrs, node)
            case ("", "persistentvolumeclaims", _):
                _claim(attrs, node)
            case ("", "serviceaccounts", "token"):
                await node_credentials.check_token(attrs, node, self._lister, self._audience_authorizer, self._minor)
            case ("certificates.k8s.io", "certificatesigningrequests", _):
                if self._minor >= _SIGNING_REQUESTS_SINCE_MINOR:
                    node_credentials.check_signing_request(attrs)
            case ("certificates.k8s.io", "podcertificaterequests", _):
                await node_credentials.check_pod_certificate_request(attrs, node, self._lister, self._signer_authorizer)
            case ("coordination.k8s.io", "leases", _):
                _lease(attrs, node)
            case ("storage.k8s.io", "csinodes", "status"):
                raise forbidden(attrs, "CSIVolumeHealth feature gate is disabled")
            case ("storage.k8s.io", "csinodes", _) if attrs.name != node:
                raise forbidden(attrs, "can only access CSINode with the same name as the requesting node")
            case ("resource.k8s.io", "resourceslices", _):
                _slice(attrs, node)

    async def _pod(self, attrs: AdmissionAttributes[k8s.Pod], node: str) -> None:
        if attrs.operation is Operation.create:
            await self._mirror_pod(attrs, node)
        elif attrs.operation is Operation.update:
            raise forbidden(
                attrs, f'unexpected operation "UPDATE", node "{node}" can only create and delete mirror pods'
            )
        elif not await self._is_own_pod(attrs, node):
            raise forbidden(attrs, f'node "{node}" can only delete pods with spec.nodeName set to itself')

    async def _is_own_pod(self, attrs: AdmissionAttributes[k8s.Pod], node: str) -> bool:
        pod: k8s.Pod = await require(self._lister, "", "pods", attrs.namespace, attrs.name)
        return get_in(attrs.old_object or pod, "spec", "nodeName") == node

    async def _mirror_pod(self, attrs: AdmissionAttributes[k8s.Pod], node: str) -> None:
        pod = attrs.object
        assert pod is not None
        if not is_mirror(pod):
            why = f'pod does not have "{MIRROR_ANNOTATION}" annotation, node "{node}" can only create mirror pods'
            raise forbidden(attrs, why)
        if pod["spec"].get("nodeName") != node:
            raise forbidden(attrs, f'node "{node}" can only create pods with spec.nodeName set to itself')
        owners = meta.owner_references(pod)
        if problem := _problem_of_owners(owners, node):
            raise forbidden(attrs, f'node "{node}" {problem}')
        given_uid = owners[0].get("uid", "")
        uid = meta.uid(await require(self._lister, "", "nodes", "", node))
        if given_uid != uid:
            raise forbidden(attrs, f"node {node} UID mismatch: expected {given_uid} got {uid}")
        if self._minor >= _ALL_REFERENCES_SINCE_MINOR:
            resources = list(api_resources(pod))
        elif pod["spec"].get("serviceAccountName"):
            resources = ["a service account"]
        else:
            resources = sorted(resource for resource, name in references(pod) if name)
        if resources:
            raise forbidden(attrs, f'node "{node}" can not create pods that reference {resources[0]}')


def _problem_of_owners(owners: list[k8s.OwnerReference], node: str) -> str:
    if len(owners) > 1:
        return "can only create pods with a single owner reference set to itself"
    owner = owners[0] if owners else {}
    if (owner.get("apiVersion"), owner.get("kind"), owner.get("name")) != ("v1", "Node", node):
        return "can only create pods with an owner reference set to itself"
    if not owner.get("controller"):
        return "can only create pods with a controller owner reference set to itself"
    if owner.get("blockOwnerDeletion"):
        return "must not set blockOwnerDeletion on an owner reference"
    return ""


def _pod_status(attrs: AdmissionAttributes[k8s.Pod], node: str) -> None:
    new = attrs.object or {}
    old = attrs.old_object or {}
    if get_in(old, "spec", "nodeName") != node:
        raise forbidden(attrs, f'node "{node}" can only update pod status for pods with spec.nodeName set to itself')
    if meta.labels(new) != meta.labels(old):
        raise forbidden(attrs, f'node "{node}" cannot update labels through pod status')
    # The Node authorizer lets a kubelet read the claims that these fields name. The misspelling is upstream's.
    if _changes(attrs, "status", "resourceClaimStatuses"):
        raise forbidden(attrs, f'node "{node}" cannot update resource claim statues')
    if _changes(attrs, "status", "extendedResourceClaimStatus"):
        raise forbidden(attrs, f'node "{node}" cannot update extended resource claim status')


def _node(attrs: AdmissionAttributes[k8s.Node], node: str) -> None:
    if attrs.name != node:
        raise forbidden(attrs, f'node "{node}" is not allowed to modify node "{attrs.name}"')
    if attrs.object is None:
        return
    labels = meta.labels(attrs.object)
    has_config_source = get_in(attrs.object, "spec", "configSource") is not None
    if attrs.old_object is None:
        if has_config_source:
            raise forbidden(attrs, f'node "{node}" is not allowed to create pods with a non-nil configSource')
        if bad := forbidden_labels(labels):
            raise forbidden(attrs, f'node "{node}" is not allowed to set the following labels: {", ".join(bad)}')
        return
    if has_config_source and _changes(attrs, "spec", "configSource"):
        raise forbidden(attrs, f'node "{node}" is not allowed to update configSource to a new non-nil configSource')
    if _changes(attrs, "spec", "taints"):
        raise forbidden(attrs, f'node "{node}" is not allowed to modify taints')
    if _changes(attrs, "metadata", "ownerReferences"):
        raise forbidden(attrs, f'node "{node}" is not allowed to modify ownerReferences')
    changed = dict(labels.items() ^ meta.labels(attrs.old_object).items())
    if bad := forbidden_labels(changed):
        raise forbidden(attrs, f"is not allowed to modify labels: {', '.join(bad)}")


def _claim(attrs: AdmissionAttributes[k8s.PersistentVolumeClaim], node: str) -> None:
    if attrs.subresource != "status":
        raise forbidden(attrs, "may only update PVC status")
    if others := changed_fields(attrs.object or {}, attrs.old_object or {}) - _KUBELET_CLAIM_FIELDS:
        why = f'node "{node}" is not allowed to update fields other than status.quantity and status.conditions'
        raise forbidden(attrs, f"{why}: {', '.join(sorted(others))}")


def _lease(attrs: AdmissionAttributes[k8s.Lease], node: str) -> None:
    if attrs.namespace != "kube-node-lease":
        raise forbidden(attrs, 'can only access leases in the "kube-node-lease" system namespace')
    if attrs.name != node:
        raise forbidden(attrs, "can only access node lease with the same name as the requesting node")


def _slice(attrs: AdmissionAttributes[k8s.ResourceSlice], node: str) -> None:
    # The Node authorizer decides on an update, which cannot change the node's name.
    if attrs.operation is not Operation.update and get_in(attrs.old_object or attrs.object, "spec", "nodeName") != node:
        why = f"can only {attrs.operation.lower()} ResourceSlice with the same NodeName as the requesting node"
        raise forbidden(attrs, why)


def _changes(attrs: AdmissionAttributes[Any], section: str, field: str) -> bool:
    after = get_in(attrs.object, section, field) or None
    before = get_in(attrs.old_object, section, field) or None
    return after != before
