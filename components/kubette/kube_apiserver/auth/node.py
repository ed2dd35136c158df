"""The Node authorizer: a kubelet may do what its node needs, and read only what its own pods refer to.

Counterpart upstream: plugin/pkg/auth/authorizer/node. The graph of references is read off the pods that are bound to
the node. Where a write is allowed for any object, the NodeRestriction admission plugin limits it to the node's own.
"""

from collections.abc import Iterator

from kubette.api import default_roles, releases
from kubette.api.mirror_pod import is_mirror
from kubette.api.pod_references import SOURCES_WITH_SECRET_REF, references
from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object
from kubette.component_base import version
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.auth import rbac_rules
from kubette.kube_apiserver.auth.interfaces import (
    ALLOW,
    NO_OPINION,
    AuthzAttributes,
    Decision,
    SelectorRequirement,
    UserInfo,
    Verdict,
)
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

NODE_PREFIX = "system:node:"
NODES_GROUP = "system:nodes"
# The Secrets for a driver's controller are not among them.
_CSI_NODE_SECRETS = ("nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef")
_READS = ("get", "list", "watch")
_UPDATES = ("update", "patch")


def is_node(user: UserInfo) -> bool:
    return NODES_GROUP in user.groups and user.name.startswith(NODE_PREFIX)


def node_name(user: UserInfo) -> str:
    """Return the node whose kubelet this user is, or ""."""
    if is_node(user):
        return user.name.removeprefix(NODE_PREFIX)
    return ""


class NodeAuthorizer:
    """Asked before RBAC; has no opinion about anyone who is not a node."""

    def __init__(self, lister: Lister, gates: FeatureGates | None = None) -> None:
        gates = gates or FeatureGates(version.git_version())
        self._lister = lister
        self._uses_selectors = gates["AuthorizeNodeWithSelectors"]
        self._has_pod_certificates = gates["PodCertificateRequest"]
        self._reads_service_accounts = (
            gates["KubeletServiceAccountTokenForCredentialProviders"] or self._has_pod_certificates
        )
        self._rules = next(
            o["rules"]
            for o in default_roles.of_release(releases.parse(version.git_version()), gates)
            if o["kind"] == "ClusterRole" and o["metadata"]["name"] == "system:node"
        )

    async def authorize(self, attrs: AuthzAttributes) -> Decision:
        if not is_node(attrs.user):
            return NO_OPINION
        node = node_name(attrs.user)
        if not node:
            return _refused(f'unknown node for user "{attrs.user.name}"')
        if attrs.is_resource:
            match (attrs.group, attrs.resource):
                case ("", "secrets" | "configmaps"):
                    return await self._read(attrs, node)
                case ("", "persistentvolumeclaims") if attrs.subresource == "status":
                    return await self._update_status(attrs, node)
                case (
                    ("", "persistentvolumeclaims" | "persistentvolumes")
                    | ("resource.k8s.io", "resourceclaims")
                    | ("storage.k8s.io", "volumeattachments")
                ):
                    return await self._get(attrs, node)
                case ("", "serviceaccounts"):
                    return await self._service_account(attrs, node)
                case ("coordination.k8s.io", "leases"):
                    return _own_lease(attrs, node)
                case ("storage.k8s.io", "csinodes"):
                    return _own_csinode(attrs, node)
                case ("resource.k8s.io", "resourceslices"):
                    return await self._slice(attrs, node)
                case ("", "nodes") if self._uses_selectors:
                    return _own_node(attrs, node)
                case ("", "pods") if self._uses_selectors:
                    return await self._pod(attrs, node)
                case ("certificates.k8s.io", "podcertificaterequests"):
                    return await self._pod_certificate_request(attrs, node)
        return ALLOW if any(rbac_rules.allows(rule, attrs) for rule in self._rules) else NO_OPINION

    async def _read(self, attrs: AuthzAttributes, node: str) -> Decision:
        # A list or watch of a single object carries its name: that is how a kubelet follows one ConfigMap.
        if attrs.verb not in _READS:
            return _refused("can only read resources of this type")
        if attrs.subresource:
            return _refused("cannot read subresource")
        if not attrs.namespace:
            return _refused("can only read namespaced object of this type")
        return await self._if_related(attrs, node)

    async def _get(self, attrs: AuthzAttributes, node: str) -> Decision:
        if attrs.verb != "get":
            return _refused("can only get individual resources of this type")
        if attrs.subresource:
            return _refused("cannot get subresource")
        return await self._if_related(attrs, node)

    async def _update_status(self, attrs: AuthzAttributes, node: str) -> Decision:
        if attrs.verb not in _UPDATES:
            return _refused("can only get/update/patch this type")
        return await self._if_related(attrs, node)

    async def _service_account(self, attrs: AuthzAttributes, node: str) -> Decision:
        if attrs.verb == "get" and not attrs.subresource:
            if not self._reads_service_accounts:
                return _refused("not allowed to get service accounts")
            return await self._read(attrs, node)
        if attrs.verb != "create" or not attrs.name:
            return _refused("can only create tokens for individual service accounts")
        if attrs.subresource != "token":
            return _refused("can only create token subresource of serviceaccount")
        return await self._if_related(attrs, node)

    async def _pod(self, attrs: AuthzAttributes, node: str) -> Decision:
        match (attrs.subresource, attrs.verb):
            case ("", "list" | "watch") if _selects_node(attrs, node):
                return ALLOW
            case ("", "list" | "watch") if not attrs.name:
                return _refused("can only list/watch pods with spec.nodeName field selector")
            case ("", "get" | "list" | "watch"):
                return await self._if_related(attrs, node)
            case ("", "create" | "delete") | ("status", "update" | "patch") | ("eviction", "create"):
                return ALLOW
        return NO_OPINION

    async def _slice(self, attrs: AuthzAttributes, node: str) -> Decision:
        if attrs.subresource:
            return _refused("cannot authorize ResourceSlice subresources")
        match attrs.verb:
            case "create":
                return ALLOW
            case "get" | "update" | "patch" | "delete":
                return await self._if_related(attrs, node)
            case "list" | "watch" | "deletecollection":
                if self._uses_selectors and not _selects_node(attrs, node):
                    return _refused("can only list/watch/deletecollection resourceslices with nodeName field selector")
                return ALLOW
        return _refused(
            "only the following verbs are allowed for a ResourceSlice: get, watch, list, create, update, patch, "
            "delete, deletecollection"
        )

    async def _pod_certificate_request(self, attrs: AuthzAttributes, node: str) -> Decision:
        if not (self._has_pod_certificates and self._uses_selectors):
            return NO_OPINION
        if attrs.subresource:
            return _refused("nodes may not access the status subresource of PodCertificateRequests")
        match attrs.verb:
            case "create":
                return ALLOW
            case "get":
                return await self._if_related(attrs, node)
            case "list" | "watch":
                if not _selects_node(attrs, node):
                    return _refused("can only list/watch podcertificaterequests with nodeName field selector")
                return ALLOW
        return _refused(f"nodes may not {attrs.verb} podcertificaterequests")

    async def _if_related(self, attrs: AuthzAttributes, node: str) -> Decision:
        if not attrs.name:
            return _refused("No Object name found")
        if await self._is_related(attrs, node):
            return ALLOW
        return _refused(f"no relationship found between node '{node}' and this object")

    async def _is_related(self, attrs: AuthzAttributes, node: str) -> bool:
        if attrs.resource in ("pods", "resourceslices", "volumeattachments", "podcertificaterequests"):
            found = await self._lister.get(attrs.group, attrs.resource, attrs.namespace, attrs.name)
            return bool(get_in(found, "spec", "nodeName") == node)
        if attrs.resource == "persistentvolumes":
            volume: k8s.PersistentVolume | None = await self._lister.get("", "persistentvolumes", "", attrs.name)
            claim = get_in(volume, "spec", "claimRef") or {}
            return await self._is_used(node, "persistentvolumeclaims", claim.get("namespace"), claim.get("name"))
        if await self._is_used(node, attrs.resource, attrs.namespace, attrs.name):
            return True
        return attrs.resource == "secrets" and await self._is_secret_of_a_volume(node, attrs.namespace, attrs.name)

    async def _is_secret_of_a_volume(self, node: str, namespace: str, name: str) -> bool:
        """Return whether a pod of the node uses a PersistentVolume that gives this Secret to the kubelet."""
        for volume in await self._lister.list("", "persistentvolumes", ""):
            if (namespace, name) not in _node_secrets(volume):
                continue
            claim = volume["spec"].get("claimRef") or {}
            if await self._is_used(node, "persistentvolumeclaims", claim.get("namespace"), claim.get("name")):
                return True
        return False

    async def _is_used(self, node: str, resource: str, namespace: str | None, name: str | None) -> bool:
        """Return whether a pod of the node refers to the object."""
        if not namespace or not name:
            return False
        pods: list[k8s.Pod] = await self._lister.list("", "pods", namespace)
        return any(_refers_to(pod, resource, name) for pod in pods if get_in(pod, "spec", "nodeName") == node)


def _node_secrets(volume: Object) -> Iterator[tuple[str | None, str | None]]:
    """Yield the namespace and name of each Secret that a kubelet needs to mount a PersistentVolume."""
    spec = volume["spec"]
    claim_namespace = get_in(spec, "claimRef", "namespace")
    secrets = [get_in(spec, "csi", field) for field in _CSI_NODE_SECRETS]
    secrets += [get_in(spec, source, "secretRef") for source in SOURCES_WITH_SECRET_REF]
    for secret in filter(None, secrets):
        yield secret.get("namespace") or claim_namespace, secret.get("name")
    if azure := spec.get("azureFile"):
        yield azure.get("secretNamespace") or claim_namespace, azure.get("secretName")


def _refers_to(pod: k8s.Pod, resource: str, name: str) -> bool:
    # A kubelet writes its mirror pods itself, so they must not give it access to anything.
    if is_mirror(pod):
        return False
    if resource == "serviceaccounts":
        return name == pod["spec"].get("serviceAccountName")
    if resource == "resourceclaims":
        claims = [
            *(pod["spec"].get("resourceClaims") or ()),
            *(get_in(pod, "status", "resourceClaimStatuses") or ()),
            get_in(pod, "status", "extendedResourceClaimStatus") or {},
        ]
        return any(claim.get("resourceClaimName") == name for claim in claims)
    return (resource, name) in references(pod)


def _selects_node(attrs: AuthzAttributes, node: str) -> bool:
    return SelectorRequirement("spec.nodeName", "In", (node,)) in attrs.field_selector


def _own_node(attrs: AuthzAttributes, node: str) -> Decision:
    match (attrs.subresource, attrs.verb):
        case ("", "create") | ("" | "status", "update" | "patch"):
            return ALLOW
        case ("", "get" | "list" | "watch"):
            if attrs.name == node:
                return ALLOW
            wanted = f"'{attrs.name}'" if attrs.name else "all nodes"
            return _refused(f"node '{node}' cannot read {wanted}, only its own Node object")
    return NO_OPINION


def _own_lease(attrs: AuthzAttributes, node: str) -> Decision:
    if attrs.verb not in ("get", "create", "update", "patch", "delete"):
        return _refused("can only get, create, update, patch, or delete a node lease")
    if attrs.namespace != "kube-node-lease":
        return _refused('can only access leases in the "kube-node-lease" system namespace')
    if attrs.verb != "create" and attrs.name != node:
        return _refused("can only access node lease with the same name as the requesting node")
    return ALLOW


def _own_csinode(attrs: AuthzAttributes, node: str) -> Decision:
    if attrs.verb not in ("get", "create", "update", "patch", "delete"):
        return _refused("can only get, create, update, patch, or delete a CSINode")
    if attrs.subresource:
        return _refused("cannot authorize CSINode subresources")
    if attrs.verb != "create" and attrs.name != node:
        return _refused("can only access CSINode with the same name as the requesting node")
    return ALLOW


def _refused(reason: str) -> Decision:
    return Decision(Verdict.no_opinion, reason)
