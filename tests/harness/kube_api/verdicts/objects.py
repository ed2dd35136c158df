"""The objects that cases are about, and those that exist throughout. The node of all cases is named `a`."""

import base64
import functools
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.x509.oid import NameOID

from harness.kube_api.verdicts.case import NAMESPACE, merged, new, rule, uid_of
from kubette.apimachinery.objects import Object

KUBELET_SIGNER = "kubernetes.io/kube-apiserver-client-kubelet"
BOOTSTRAP_TOKEN = "abcdef.0123456789abcdef"
LABEL = {"metadata": {"labels": {"team": "blue"}}}
AGGREGATION = {"aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"team": "blue"}}]}}
CLAIM_SPEC = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def pod(name: str = "a", **spec: Any) -> Object:
    containers = [{"name": "main", "image": "web:1"}]
    return new(
        "Pod", name, spec={"nodeName": "a", "automountServiceAccountToken": False, "containers": containers} | spec
    )


def owned_by(kind: str, name: str = "a", **fields: Any) -> Object:
    owner = {"apiVersion": "v1", "kind": kind, "name": name, "uid": uid_of(kind, name)} | fields
    return {"metadata": {"ownerReferences": [owner]}}


def mirror_pod(**spec: Any) -> Object:
    annotated = merged(pod(**spec), {"metadata": {"annotations": {"kubernetes.io/config.mirror": "1"}}})
    return merged(annotated, owned_by("Node", controller=True))


def binding(kind: str, role_kind: str, role: str, name: str = "a", subjects: list[Object] | None = None) -> Object:
    return new(kind, name, roleRef={"kind": role_kind, "name": role}, subjects=subjects or [user("other")])


def user(name: str) -> Object:
    return {"kind": "User", "name": name}


def signing_request(
    *common_names: str, group: str = "system:nodes", signer: str = KUBELET_SIGNER, is_forged: bool = False
) -> Object:
    spec = {"request": _request(common_names, group, is_forged), "signerName": signer, "usages": ["client auth"]}
    return new("CertificateSigningRequest", spec=spec)


@functools.cache
def _request(common_names: tuple[str, ...], group: str, is_forged: bool) -> str:
    subject = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, group)]
    subject += [x509.NameAttribute(NameOID.COMMON_NAME, name) for name in common_names]
    key = ed25519.Ed25519PrivateKey.from_private_bytes(bytes(32))
    request = x509.CertificateSigningRequestBuilder(x509.Name(subject)).sign(key, None)
    if is_forged:
        request = x509.load_der_x509_csr(request.public_bytes(serialization.Encoding.DER)[:-8] + bytes(8))
    return base64.b64encode(request.public_bytes(serialization.Encoding.PEM)).decode()


def conditions(*types: str) -> Object:
    return {"status": {"conditions": [{"type": one, "status": "True"} for one in types]}}


def token_for(kind: str, name: str, *audiences: str, **fields: str) -> Object:
    reference = {"apiVersion": "v1", "kind": kind, "name": name, "uid": uid_of(kind, name)} | fields
    return {"spec": {"boundObjectRef": reference, "audiences": list(audiences)}}


def policy(name: str, param_kind: str = "") -> Object:
    """Return a policy that matches no request."""
    nothing = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["things"]}
    spec: Object = {"matchConstraints": {"resourceRules": [nothing]}, "validations": [{"expression": "true"}]}
    if param_kind:
        spec["paramKind"] = {"apiVersion": "v1", "kind": param_kind}
    return new("ValidatingAdmissionPolicy", name, spec=spec)


def policy_binding(policy_name: str, **reference: Any) -> Object:
    spec: Object = {"policyName": policy_name, "validationActions": ["Deny"]}
    if reference:
        spec["paramRef"] = reference | {"parameterNotFoundAction": "Allow"}
    return new("ValidatingAdmissionPolicyBinding", spec=spec)


def permanent() -> list[Object]:
    """Return the objects that guards look up, and that no case changes."""
    return [
        new("Namespace", NAMESPACE),
        *_identities(),
        *_workloads(),
        new("Role", "reader", rules=[rule("get list", "configmaps", group="")]),
        new("ClusterRole", "strong", rules=[rule("get delete", "secrets nodes", group="")]),
        policy("with-secret", "Secret"),
        policy("with-unknown", "Unknown"),
        policy("plain"),
    ]


def _identities() -> list[Object]:
    robot = {"kind": "ServiceAccount", "name": "robot", "namespace": NAMESPACE}
    with_rules = [robot, user("guest"), {"kind": "Group", "name": "with-rules"}]
    bootstrappers = [{"kind": "Group", "name": "system:bootstrappers"}]
    token_id, secret = BOOTSTRAP_TOKEN.split(".")
    token = {"token-id": token_id, "token-secret": secret, "usage-bootstrap-authentication": "true"}
    return [
        new("ServiceAccount", "default"),
        new("ServiceAccount", "robot"),
        new(
            "Secret",
            f"bootstrap-token-{token_id}",
            metadata={"namespace": "kube-system"},
            type="bootstrap.kubernetes.io/token",
            stringData=token,
        ),
        new("ClusterRole", "host", rules=[rule("impersonate", "users", "guest")]),
        binding("ClusterRoleBinding", "ClusterRole", "host", "host", [user("host")]),
        binding("ClusterRoleBinding", "ClusterRole", "system:node-bootstrapper", "joining", bootstrappers),
        binding("ClusterRoleBinding", "ClusterRole", "of-the-case", "of-the-case", with_rules),
        binding("RoleBinding", "Role", "of-the-case", "of-the-case", with_rules),
        binding("RoleBinding", "Role", "gone", "dangling", [user("guest")]),
        *(binding("RoleBinding", "ClusterRole", role, role, [user(role)]) for role in ("admin", "edit", "view")),
    ]


def _workloads() -> list[Object]:
    tokens = [{"serviceAccountToken": {"path": "api"}}, {"serviceAccountToken": {"path": "vault", "audience": "vault"}}]
    disk = {"targetPortal": "disks.example.com", "iqn": "iqn.2001-04.com.example:disk", "lun": 0}
    volumes = [
        {"name": "tokens", "projected": {"sources": tokens}},
        {"name": "settings", "configMap": {"name": "a"}},
        {"name": "disk", "iscsi": disk | {"secretRef": {"name": "a"}}},
        {"name": "data", "persistentVolumeClaim": {"claimName": "a"}},
    ]
    volume = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "claimRef": {"namespace": NAMESPACE, "name": "a"},
        "iscsi": disk | {"secretRef": {"name": "of-volume"}},
    }
    return [
        new("ServiceAccount", "web"),
        new("Secret", "web"),
        new("PersistentVolume", "data", spec=volume),
        pod("web", serviceAccountName="web", volumes=volumes),
        pod("bare", serviceAccountName="web"),
        pod("elsewhere", serviceAccountName="web", nodeName="b"),
    ]
