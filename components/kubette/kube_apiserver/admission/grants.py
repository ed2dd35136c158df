"""Nobody grants rights that he does not have: escalation checks of RBAC and of certificate signers.

Counterparts upstream: pkg/registry/rbac (policybased storage) and plugin/pkg/admission/certificates.
"""

from collections.abc import Callable, Iterable
from typing import Any

from kubette.api import policy_rules
from kubette.api.kinds import Kind
from kubette.apimachinery import k8s, meta
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, forbidden
from kubette.kube_apiserver.auth.interfaces import PRIVILEGED_GROUP, Authorizer, AuthzAttributes
from kubette.kube_apiserver.auth.rbac import Rbac
from kubette.stdx.mappings import get_in

_RBAC = "rbac.authorization.k8s.io"
_CERTIFICATES = "certificates.k8s.io"


class EscalationCheck(Plugin):
    """Roles may hold, and bindings may give, only what their author holds (or may `escalate`, or may `bind`)."""

    name = "RBACEscalationCheck"

    def __init__(self, rbac: Rbac, authorizer: Authorizer) -> None:
        self._rbac = rbac
        self._authorizer = authorizer

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return (
            attrs.group == _RBAC
            and attrs.operation in (Operation.create, Operation.update)
            and PRIVILEGED_GROUP not in attrs.user.groups
        )

    async def _may(self, attrs: AdmissionAttributes, verb: str, resource: str, name: str) -> bool:
        question = AuthzAttributes(
            attrs.user, verb, _RBAC, attrs.version, resource, namespace=attrs.namespace, name=name
        )
        return (await self._authorizer.authorize(question)).allowed

    async def validate(self, attrs: AdmissionAttributes) -> None:
        obj = attrs.object
        old = attrs.old_object
        assert obj is not None
        if attrs.resource in ("roles", "clusterroles"):
            if (
                old is not None
                and old.get("rules") == obj.get("rules")
                and old.get("aggregationRule") == obj.get("aggregationRule")
            ):
                return
            if await self._may(attrs, "escalate", attrs.resource, attrs.name):
                return
            wanted: list[dict[str, Any]] = list(obj.get("rules") or ())
            if obj.get("aggregationRule"):
                wanted.append({"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]})
        else:
            reference = obj["roleRef"]
            if old is not None and old["roleRef"] == reference and old.get("subjects") == obj.get("subjects"):
                return
            resource = "clusterroles" if reference["kind"] == "ClusterRole" else "roles"
            if await self._may(attrs, "bind", resource, reference["name"]):
                return
            wanted = await self._rbac.role_rules(reference, attrs.namespace)
        owned = await self._rbac.rules_of(attrs.user, attrs.namespace)
        missing = policy_rules.uncovered(owned, wanted)
        if missing:
            groups = " ".join(f'"{g}"' for g in attrs.user.groups)
            lines = "\n".join(sorted(policy_rules.describe(rule) for rule in missing))
            reason = (
                f'user "{attrs.user.name}" (groups=[{groups}]) is attempting to grant RBAC permissions not '
                f"currently held:\n{lines}"
            )
            raise forbidden(attrs, reason)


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
        if attrs.operation is Operation.update:  # who makes a thing could as well not have made it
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
            decision = await self._authorizer.authorize(question)
            if not decision.allowed:
                raise forbidden(
                    attrs, f"cannot set an ownerRef on a resource you can't delete: {decision.reason}, <nil>"
                )
        kept = {one.get("uid") for one in old if one.get("blockOwnerDeletion")}
        for owner in new:
            if not owner.get("blockOwnerDeletion") or owner.get("uid") in kept:
                continue
            group, _, version = owner.get("apiVersion", "").rpartition("/")
            for kind in self._kinds():
                if (kind.group, kind.version, kind.kind) == (group, version, owner.get("kind")):
                    namespace = attrs.namespace if kind.namespaced else ""
                    question = AuthzAttributes(
                        attrs.user,
                        "update",
                        group,
                        version,
                        kind.resource,
                        "finalizers",
                        namespace,
                        owner.get("name", ""),
                    )
                    decision = await self._authorizer.authorize(question)
                    if not decision.allowed:
                        why = (
                            "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't "
                            "set finalizers on"
                        )
                        raise forbidden(attrs, f"{why}: {decision.reason}, <nil>")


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
        new = (attrs.object or {}).get("status") or {}
        old = (attrs.old_object or {}).get("status") or {}
        if new.get("certificate") != old.get("certificate"):
            await super().validate(attrs)


class PodCertificateSigning(_OfSigner):
    """Upstream asks this in the validation of the status, so it is always on."""

    name = "PodCertificateSigning"
    verb = "sign"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.resource == "podcertificaterequests" and (attrs.group, attrs.subresource) == (
            _CERTIFICATES,
            "status",
        )


class ClusterTrustBundleAttest(_OfSigner):
    name = "ClusterTrustBundleAttest"
    verb = "attest"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.resource == "clustertrustbundles" and attrs.group == _CERTIFICATES and attrs.object is not None

    async def validate(self, attrs: AdmissionAttributes[k8s.ClusterTrustBundle]) -> None:
        """Require permission to attest. Changes to owners and finalizers, as by the garbage collector, need none."""
        new = _spec_labels_and_annotations(attrs.object or {})
        old = _spec_labels_and_annotations(attrs.old_object or {})
        signer = get_in(attrs.object, "spec", "signerName")
        if signer and new != old and not await _may(self._authorizer, attrs, self.verb, signer):
            raise forbidden(attrs, f'user not permitted to attest for signerName "{signer}"')


class CertificateSubjectRestriction(Plugin):
    """Nobody becomes one of the masters by a certificate."""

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
    import base64
    import binascii

    from cryptography import x509
    from cryptography.x509.oid import NameOID

    try:
        parsed = x509.load_pem_x509_csr(base64.b64decode(request["spec"]["request"]))
    except (ValueError, KeyError, binascii.Error):
        return False  # validation says what is wrong with it
    return any(a.value == PRIVILEGED_GROUP for a in parsed.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME))


def _spec_labels_and_annotations(obj: k8s.ClusterTrustBundle) -> tuple[object, ...]:
    return obj.get("spec", {}), meta.labels(obj), meta.annotations(obj)
