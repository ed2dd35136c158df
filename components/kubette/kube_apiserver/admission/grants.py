"""The escalation checks of RBAC and of certificate signers, so that users cannot grant rights that they lack.

Counterparts upstream: pkg/registry/rbac (policybased storage) and plugin/pkg/admission/certificates.
"""

from collections.abc import Callable, Iterable
from typing import Any

from kubette.api import policy_rules
from kubette.api.kinds import Kind
from kubette.api.signing_requests import subject_of
from kubette.apimachinery import field_errors, k8s, names, status
from kubette.apimachinery.go_values import quoted_list
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.admission.changes import changed_fields, is_garbage_collection
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Phase, Plugin, forbidden
from kubette.kube_apiserver.auth.interfaces import PRIVILEGED_GROUP, Authorizer, AuthzAttributes
from kubette.kube_apiserver.auth.rbac import ROLE_RESOURCES, Rbac
from kubette.stdx.go_quoting import quoted
from kubette.stdx.mappings import get_in

_RBAC = "rbac.authorization.k8s.io"
_CERTIFICATES = "certificates.k8s.io"


class EscalationCheck(Plugin):
    """Refuses roles and bindings that grant more than their author has, unless the author may `escalate` or `bind`."""

    name = "RBACEscalationCheck"
    phase = Phase.after_mutations

    def __init__(self, rbac: Rbac, authorizer: Authorizer) -> None:
        self._rbac = rbac
        self._authorizer = authorizer

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return (
            attrs.group == _RBAC
            and attrs.operation in (Operation.create, Operation.update)
            and PRIVILEGED_GROUP not in attrs.user.groups
        )

    async def validate(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        # Any other change counts. A label, for example, decides into which roles a ClusterRole is aggregated.
        if is_garbage_collection(attrs.object, attrs.old_object):
            return
        if attrs.resource in ROLE_RESOURCES.values():
            await self._check_role(attrs, attrs.object)
        else:
            await self._check_binding(attrs, attrs.object["roleRef"])

    async def _check_role(self, attrs: AdmissionAttributes, role: Object) -> None:
        # The URL of a POST has no name, so a rule with resourceNames does not apply to it.
        name = "" if attrs.verb == "create" else attrs.name
        if await self._may(attrs, "escalate", _RBAC, attrs.resource, name):
            return
        await self._require_held(attrs, role.get("rules") or [])
        if _aggregates(role) or _aggregates(attrs.old_object):
            owned = await self._rbac.rules_of(attrs.user, attrs.namespace)
            if policy_rules.uncovered(owned, policy_rules.EVERYTHING):
                why = "must have cluster-admin privileges to use the aggregationRule"
                raise status.forbidden(f"{attrs.resource}.{_RBAC}", attrs.name, why)

    async def _check_binding(self, attrs: AdmissionAttributes, reference: k8s.RoleRef) -> None:
        kind = reference.get("kind", "")
        name = reference.get("name", "")
        if kind not in ROLE_RESOURCES:
            raise status.untyped(f"unsupported role reference kind: {quoted(kind)}")
        if await self._may(attrs, "bind", reference.get("apiGroup", _RBAC), ROLE_RESOURCES[kind], name):
            return
        if kind == "Role" and not attrs.namespace:
            raise status.bad_request("Namespace parameter required.")
        if not name:
            raise status.bad_request("Name parameter required.")
        if problems := names.path_segment(name):
            raise status.bad_request(f"Name parameter invalid: {quoted(name)}: {';'.join(problems)}")
        role = await self._rbac.find_role(reference, attrs.namespace)
        if role is None:
            # Nobody knows what the role will allow once it is created.
            raise _role_not_found(attrs, reference)
        await self._require_held(attrs, role.get("rules") or [])

    async def _may(self, attrs: AdmissionAttributes, verb: str, group: str, resource: str, name: str) -> bool:
        question = AuthzAttributes(attrs.user, verb, group, "*", resource, namespace=attrs.namespace, name=name)
        return (await self._authorizer.authorize(question)).allowed

    async def _require_held(self, attrs: AdmissionAttributes, wanted: list[policy_rules.Rule]) -> None:
        owned = await self._rbac.rules_of(attrs.user, attrs.namespace)
        lacking = policy_rules.compacted(policy_rules.uncovered(owned, wanted))
        if not lacking:
            return
        lines = "\n".join(sorted({policy_rules.describe(rule) for rule in lacking}))
        why = (
            f"user {quoted(attrs.user.name)} (groups={quoted_list(attrs.user.groups)}) is attempting to grant RBAC "
            f"permissions not currently held:\n{lines}"
        )
        if missing := await self._rbac.missing_roles(attrs.user, attrs.namespace):
            errors = dict.fromkeys(_role_not_found(attrs, one).message for one in missing)
            why += f"; resolution errors: [{field_errors.joined(errors)}]"
        raise status.forbidden(f"{attrs.resource}.{_RBAC}", attrs.name, why)


def _aggregates(role: Object | None) -> bool:
    return bool(get_in(role, "aggregationRule", "clusterRoleSelectors"))


def _role_not_found(attrs: AdmissionAttributes, reference: k8s.RoleRef) -> status.ApiError:
    """Return upstream's error, which has the role's name but the resource of the request."""
    return status.not_found(f"{attrs.resource}.{_RBAC}", reference["name"])


class OwnerReferencesPermissionEnforcement(Plugin):
    """Changing an object's owners needs permission to delete it. Blocking an owner's deletion needs permission to
    update that owner's finalizers.
    """

    name = "OwnerReferencesPermissionEnforcement"

    def __init__(self, authorizer: Authorizer, kinds: Callable[[], Iterable[Kind]]) -> None:
        self._authorizer = authorizer
        self._kinds = kinds

    def handles(self, attrs: AdmissionAttributes) -> bool:
        is_status = (attrs.group, attrs.resource, attrs.subresource) == ("", "pods", "status")
        return attrs.operation in (Operation.create, Operation.update) and not is_status

    async def validate(self, attrs: AdmissionAttributes[k8s.KubeObject]) -> None:
        new = get_in(attrs.object or {}, "metadata", "ownerReferences") or []
        old = get_in(attrs.old_object or {}, "metadata", "ownerReferences") or []
        if new == old:
            return
        # A creator needs no permission to delete, being free not to create the object at all.
        if attrs.operation is Operation.update:
            question = AuthzAttributes(
                attrs.user,
                "delete",
                attrs.group,
                attrs.version,
                attrs.resource,
                attrs.subresource,
                attrs.namespace,
                attrs.name,
            )
            await self._require(attrs, question, "cannot set an ownerRef on a resource you can't delete")
        kept = {one.get("uid") for one in old if one.get("blockOwnerDeletion")}
        blocking = [one for one in new if one.get("blockOwnerDeletion") and one.get("uid") not in kept]
        if not blocking:
            return
        # A user who may finalize everything may also name a kind that is not served yet.
        anything = AuthzAttributes(attrs.user, "update", "*", "*", "*", "finalizers", name="*")
        if (await self._authorizer.authorize(anything)).allowed:
            return
        why = "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on"
        for owner in blocking:
            kind = self._kind_of(attrs, owner)
            namespace = attrs.namespace if kind.namespaced else ""
            question = AuthzAttributes(attrs.user, "update", *kind.gvr, "finalizers", namespace, owner.get("name", ""))
            await self._require(attrs, question, why)

    def _kind_of(self, attrs: AdmissionAttributes, owner: k8s.OwnerReference) -> Kind:
        api_version = owner.get("apiVersion", "")
        name = owner.get("kind", "")
        for kind in self._kinds():
            if (kind.api_version, kind.kind) == (api_version, name):
                return kind
        raise forbidden(
            attrs,
            f"cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion {api_version} "
            f"Kind {name}: no matches for kind {quoted(name)} in version {quoted(api_version)}",
        )

    async def _require(self, attrs: AdmissionAttributes, question: AuthzAttributes, why: str) -> None:
        decision = await self._authorizer.authorize(question)
        if not decision.allowed:
            raise forbidden(attrs, f"{why}: {decision.reason}, {decision.error or '<nil>'}")


async def _may(authorizer: Authorizer, attrs: AdmissionAttributes, verb: str, signer: str) -> bool:
    """Return whether the user has the verb on this signer, or on all signers of its domain."""
    for name in (signer, signer.split("/")[0] + "/*"):
        if (
            await authorizer.authorize(AuthzAttributes(attrs.user, verb, _CERTIFICATES, "*", "signers", name=name))
        ).allowed:
            return True
    return False


class _OfSigner(Plugin):
    """Requires a verb on the signer from a user who writes a subresource of a signing request."""

    subresource = ""
    verb = ""

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.operation is Operation.update and _is_request(attrs, self.subresource)

    async def validate(self, attrs: AdmissionAttributes) -> None:
        assert attrs.old_object is not None
        signer = attrs.old_object["spec"].get("signerName", "")
        if not await _may(self._authorizer, attrs, self.verb, signer):
            raise forbidden(attrs, f'user not permitted to {self.verb} requests with signerName "{signer}"')


class CertificateApproval(_OfSigner):
    name = "CertificateApproval"
    subresource = "approval"
    verb = "approve"


class CertificateSigning(_OfSigner):
    name = "CertificateSigning"
    subresource = "status"
    verb = "sign"

    async def validate(self, attrs: AdmissionAttributes[k8s.CertificateSigningRequest]) -> None:
        if _changes_status(attrs):
            await super().validate(attrs)


class PodCertificateSigning(_OfSigner):
    """Requires permission to sign. It is always on, because upstream checks this when it validates the status."""

    name = "PodCertificateSigning"
    verb = "sign"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.resource == "podcertificaterequests" and (attrs.group, attrs.subresource) == (
            _CERTIFICATES,
            "status",
        )

    async def validate(self, attrs: AdmissionAttributes) -> None:
        signer = get_in(attrs.old_object, "spec", "signerName") or ""
        if _changes_status(attrs) and not await _may(self._authorizer, attrs, self.verb, signer):
            why = f'User {quoted(attrs.user.name)} is not permitted to "sign" for signer {quoted(signer)}'
            raise status.invalid(
                f"{attrs.kind}.{attrs.group}", attrs.name, [field_errors.forbidden("spec.signerName", why)]
            )


class ClusterTrustBundleAttest(_OfSigner):
    name = "ClusterTrustBundleAttest"
    verb = "attest"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.resource == "clustertrustbundles" and attrs.group == _CERTIFICATES and attrs.object is not None

    async def validate(self, attrs: AdmissionAttributes[k8s.ClusterTrustBundle]) -> None:
        """Require permission to attest. Changes to owners and finalizers, as by the garbage collector, need none."""
        if is_garbage_collection(attrs.object or {}, attrs.old_object):
            return
        signer = get_in(attrs.object, "spec", "signerName")
        if signer and not await _may(self._authorizer, attrs, self.verb, signer):
            raise forbidden(attrs, f'user not permitted to attest for signerName "{signer}"')


class CertificateSubjectRestriction(Plugin):
    """Refuses requests for client certificates in the group system:masters."""

    name = "CertificateSubjectRestriction"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.operation is Operation.create and _is_request(attrs, "")

    async def validate(self, attrs: AdmissionAttributes[k8s.CertificateSigningRequest]) -> None:
        assert attrs.object is not None
        signer = attrs.object["spec"].get("signerName")
        if signer == "kubernetes.io/kube-apiserver-client" and _asks_for_masters(attrs.object):
            raise forbidden(attrs, f"use of {signer} signer with {PRIVILEGED_GROUP} group is not allowed")


def _is_request(attrs: AdmissionAttributes, subresource: str) -> bool:
    return (attrs.group, attrs.resource, attrs.subresource) == (
        _CERTIFICATES,
        "certificatesigningrequests",
        subresource,
    )


def _asks_for_masters(request: k8s.CertificateSigningRequest) -> bool:
    return PRIVILEGED_GROUP in subject_of(request["spec"]["request"]).organizations


def _changes_status(attrs: AdmissionAttributes[Any]) -> bool:
    return any(path.startswith("status.") for path in changed_fields(attrs.object or {}, attrs.old_object or {}))
