"""Reads a CertificateSigningRequest's conditions, and checks its X.509 request against the built-in signers' rules.

cryptography is imported only when there is a request to read.
"""

import base64
import binascii
from dataclasses import dataclass
from typing import Any

from kubette.api import signing_requests
from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects
from kubette.stdx.mappings import get_in

_NODE_PREFIX = "system:node:"
_NODES_GROUP = "system:nodes"


class RequestError(ValueError):
    """The request is not one that its signer may sign; the text says why."""


@dataclass(frozen=True, slots=True)
class Request:
    """Holds the subject and the alternative names of an X.509 request as plain values."""

    common_name: str
    organizations: tuple[str, ...]
    dns_names: tuple[str, ...] = ()
    ip_addresses: tuple[str, ...] = ()
    emails: tuple[str, ...] = ()
    uris: tuple[str, ...] = ()


def with_condition(
    csr: k8s.CertificateSigningRequest, type: str, reason: str, message: str, stamp: str
) -> k8s.CertificateSigningRequest:
    """Return the request with one more condition, true from `stamp` on."""
    condition = {
        "type": type,
        "status": "True",
        "reason": reason,
        "message": message,
        "lastUpdateTime": stamp,
        "lastTransitionTime": stamp,
    }
    conditions = [*(objects.status(csr).get("conditions") or []), condition]
    return objects.with_status(csr, {**objects.status(csr), "conditions": conditions})


def has_condition(csr: k8s.CertificateSigningRequest, type: str) -> bool:
    return meta.condition(csr, type) is not None


def is_decided(csr: k8s.CertificateSigningRequest) -> bool:
    return has_condition(csr, "Approved") or has_condition(csr, "Denied")


def waits_for_signature(csr: k8s.CertificateSigningRequest) -> bool:
    signed = get_in(csr, "status", "certificate")
    return (
        has_condition(csr, "Approved")
        and not has_condition(csr, "Denied")
        and not has_condition(csr, "Failed")
        and not signed
    )


def pem_of(csr: k8s.CertificateSigningRequest) -> bytes:
    """Decode the X.509 request. Raises RequestError."""
    try:
        return base64.b64decode(csr["spec"]["request"], validate=True)
    except (binascii.Error, KeyError, ValueError) as error:
        raise RequestError(f"unable to parse csr {meta.name(csr)!r}: {error}") from error


def parse(csr: k8s.CertificateSigningRequest) -> Request:
    """Read the X.509 request and verify its signature. Raises RequestError."""
    from cryptography import x509
    from cryptography.x509.oid import NameOID

    try:
        request = signing_requests.parse_pem(pem_of(csr))
        valid = request.is_signature_valid
    except ValueError as error:
        raise RequestError(f"unable to parse csr {meta.name(csr)!r}: {error}") from error
    if not valid:
        raise RequestError("unable to verify certificate request signature")
    names: Any = ()
    try:
        names = request.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        pass

    def of(kind: type[x509.GeneralName]) -> tuple[str, ...]:
        return tuple(str(v) for v in names.get_values_for_type(kind)) if names else ()

    subject = request.subject
    common_names = [str(a.value) for a in subject.get_attributes_for_oid(NameOID.COMMON_NAME)]
    return Request(
        common_name=common_names[-1] if common_names else "",  # The API server authenticates the last one.
        organizations=tuple(str(a.value) for a in subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)),
        dns_names=of(x509.DNSName),
        ip_addresses=of(x509.IPAddress),
        emails=of(x509.RFC822Name),
        uris=of(x509.UniformResourceIdentifier),
    )


def validate_kubelet_client(request: Request, usages: set[str]) -> None:
    """Raise RequestError unless the request is for a node's client identity and nothing else."""
    if request.organizations != (_NODES_GROUP,):
        raise RequestError(f"subject organization is not {_NODES_GROUP}")
    _refuse_names(DNS=request.dns_names, Email=request.emails, IP=request.ip_addresses, URI=request.uris)
    if not request.common_name.startswith(_NODE_PREFIX) or request.common_name == _NODE_PREFIX:
        raise RequestError(f"subject common name does not begin with {_NODE_PREFIX}")
    _require_usages(usages, "client auth")


def validate_kubelet_serving(request: Request, usages: set[str]) -> None:
    """Raise RequestError unless the request is for a node's serving certificate."""
    if request.organizations != (_NODES_GROUP,):
        raise RequestError(f"subject organization is not {_NODES_GROUP}")
    if not request.dns_names and not request.ip_addresses:
        raise RequestError("DNS or IP subjectAltName is required")
    _refuse_names(Email=request.emails, URI=request.uris)
    _require_usages(usages, "server auth")
    if not request.common_name.startswith(_NODE_PREFIX):
        raise RequestError(f"subject common name does not begin with {_NODE_PREFIX}")


def _refuse_names(**names_by_kind: tuple[str, ...]) -> None:
    for kind, names in names_by_kind.items():
        if names:
            raise RequestError(f"{kind} subjectAltNames are not allowed")


def _require_usages(usages: set[str], purpose: str) -> None:
    wanted = {"digital signature", "key encipherment", purpose}
    if usages | {"key encipherment"} != wanted:
        raise RequestError(f"usages did not match [{' '.join(sorted(wanted))}]")


def validate_client(usages: set[str]) -> None:
    """Raise RequestError unless the usages are those of a client certificate."""
    allowed = {"key encipherment", "digital signature", "client auth"}
    if not usages <= allowed:
        raise RequestError(f"invalid usage for client certificate: {min(usages - allowed)}")
    if "client auth" not in usages:
        raise RequestError("missing required usage for client certificate: client auth")


def validate_for_signer(signer: str, request: Request, usages: set[str]) -> None:
    """Raise RequestError if `signer` must not sign this request."""
    if signer == signing_requests.KUBE_APISERVER_CLIENT_KUBELET:
        validate_kubelet_client(request, usages)
    elif signer == signing_requests.KUBELET_SERVING:
        validate_kubelet_serving(request, usages)
    elif signer == signing_requests.KUBE_APISERVER_CLIENT:
        validate_client(usages)


def is_node_client(csr: k8s.CertificateSigningRequest, request: Request) -> bool:
    """Return whether this is a kubelet asking for its client certificate."""
    if csr["spec"].get("signerName") != signing_requests.KUBE_APISERVER_CLIENT_KUBELET:
        return False
    try:
        validate_kubelet_client(request, set(csr["spec"].get("usages") or ()))
    except RequestError:
        return False
    return True


def is_self_node_client(csr: k8s.CertificateSigningRequest, request: Request) -> bool:
    """Return whether a kubelet renews the identity with which it made the request."""
    return is_node_client(csr, request) and csr["spec"].get("username") == request.common_name
