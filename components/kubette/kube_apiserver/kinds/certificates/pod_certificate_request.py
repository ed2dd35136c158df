"""Pure: a kubelet's request for a certificate of one pod. Its signer answers once, in the status."""

import base64

from kubette.api import pod_certificates
from kubette.api.signing_requests import PEM
from kubette.apimachinery import field_errors, k8s, meta, prefixed_paths, timestamps
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.certificates.certificate_signing_request import signer_name
from kubette.kube_apiserver.kinds.shared.conditions import CONDITIONS
from kubette.kube_apiserver.kinds.shared.rules import (
    SUBDOMAIN,
    all_of,
    at_most,
    bytes_at_most,
    each,
    entries,
    holds,
    required,
    struct,
    text,
    word,
)
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy

_HOUR_S = 3600
_DAY_S = 86400
_REFRESH_MARGIN_S = 600
_OUTCOMES = ("Issued", "Denied", "Failed")
_UID = all_of(text(lambda uid: [] if uid else ["must not be empty"]), bytes_at_most(128))
_WHOSE = struct(
    signerName=signer_name,
    unverifiedUserAnnotations=entries(prefixed_paths.domain_prefixed_path),
    podName=SUBDOMAIN,
    podUID=_UID,
    serviceAccountName=SUBDOMAIN,
    serviceAccountUID=_UID,
    nodeName=SUBDOMAIN,
    nodeUID=_UID,
)
_OUTCOME = struct(conditions=each(struct(type=word(*_OUTCOMES), status=word("True")), at_most(1), CONDITIONS))


class PodCertificateRequestStrategy(Strategy[k8s.PodCertificateRequest]):
    initial_status = {}
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    selectable = ("spec.signerName", "spec.podName", "spec.nodeName")
    printer_columns = cells.columns("Name", "PodName", "ServiceAccountName", "NodeName", "SignerName", "State")

    def default(self, obj: k8s.PodCertificateRequest) -> None:
        obj.setdefault("spec", {}).setdefault("maxExpirationSeconds", _DAY_S)

    def validate(self, obj: k8s.PodCertificateRequest) -> Errors:
        longest = pod_certificates.life_s_max(obj["spec"].get("signerName", ""))
        life = holds(lambda seconds: _HOUR_S <= seconds <= longest, f"must be in the range [{_HOUR_S}, {longest}]")
        return super().validate(obj) + Field(obj)["spec"].check(
            all_of(_WHOSE, struct(maxExpirationSeconds=life, stubPKCS10Request=required(_request)))
        )

    def validate_transition(self, obj: k8s.PodCertificateRequest, old: k8s.PodCertificateRequest) -> Errors:
        return Field(obj)["spec"].same_as(Field(old)["spec"])

    def validate_status(self, obj: k8s.PodCertificateRequest, old: k8s.PodCertificateRequest) -> Errors:
        status = Field(obj)["status"].otherwise({})
        if (errors := status.check(_OUTCOME)) or status.value == cells.status(old):
            return errors
        if _state(old) != "Pending":
            return _refused(status.path, "immutable after PodCertificateRequest is issued, denied, or failed")
        if _state(obj) == "Pending":
            return _refused(status.path, 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"')
        if _state(obj) == "Issued":
            return _issued(obj["spec"], status)
        why = "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
        return _refused(status.path, why) if status.value.keys() != {"conditions"} else []

    def cells(self, obj: k8s.PodCertificateRequest, now: float) -> list[object]:
        return [
            cells.name(obj),
            *(cells.spec(obj).get(name, "") for name in ("podName", "serviceAccountName", "nodeName", "signerName")),
            _state(obj),
        ]


def _state(obj: k8s.PodCertificateRequest) -> str:
    return next((outcome for outcome in _OUTCOMES if meta.is_condition_true(obj, outcome)), "Pending")


def _refused(path: str, why: str) -> Errors:
    return [field_errors.invalid(path, field_errors.OMITTED, why)]


def _request(encoded: str, path: str) -> Errors:
    from cryptography import exceptions, x509
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

    try:
        request = x509.load_der_x509_csr(base64.b64decode(encoded))
        key = request.public_key()
    except (ValueError, x509.InvalidVersion, exceptions.UnsupportedAlgorithm):
        return _refused(path, "must be a valid PKCS#10 CSR")
    if isinstance(key, rsa.RSAPublicKey) and key.key_size not in (3072, 4096):
        return [
            field_errors.invalid(path, f"{key.key_size}-bit modulus", "RSA keys must have modulus size 3072 or 4096")
        ]
    if isinstance(key, ec.EllipticCurvePublicKey) and not isinstance(
        key.curve, ec.SECP256R1 | ec.SECP384R1 | ec.SECP521R1
    ):
        return [
            field_errors.invalid(
                path, f"curve {key.curve.name}", "elliptic public keys must use curve P256, P384, or P521"
            )
        ]
    if not isinstance(key, rsa.RSAPublicKey | ec.EllipticCurvePublicKey | ed25519.Ed25519PublicKey):
        return _refused(path, "unknown public key type; supported types are Ed25519, ECDSA, and RSA")
    return [] if request.is_signature_valid else _refused(path, "invalid signature")


def _issued(spec: k8s.PodCertificateRequestSpec, status: Field) -> Errors:
    """Check that the certificate is for the requested key, and that the times in the status agree with it."""
    from cryptography import exceptions, x509

    chain = status["certificateChain"].otherwise("")
    try:
        leaf = x509.load_pem_x509_certificates(chain.value.encode())[0]
        key = leaf.public_key()
    except (ValueError, x509.InvalidVersion, exceptions.UnsupportedAlgorithm):
        why = (
            "leaf certificate does not parse as valid X.509"
            if PEM.search(chain.value.encode())
            else "issued certificate chain must contain at least one certificate"
        )
        return chain.invalid(why)
    if key != x509.load_der_x509_csr(base64.b64decode(spec["stubPKCS10Request"])).public_key():
        return chain.invalid("leaf certificate was not issued to the requested public key")
    begin = leaf.not_valid_before_utc.timestamp()
    end = leaf.not_valid_after_utc.timestamp()
    longest = spec["maxExpirationSeconds"]
    if not _HOUR_S <= end - begin <= longest:
        bound = ">= 1 hour" if end - begin < _HOUR_S else f"<= spec.maxExpirationSeconds ({longest})"
        return chain.showing(int(end - begin) * 10**9).invalid(f"leaf certificate lifetime must be {bound}")
    at = timestamps.parse_time
    times = struct(
        notBefore=required(
            holds(lambda time: at(time) == begin, "must be set to the NotBefore time encoded in the leaf certificate")
        ),
        notAfter=required(
            holds(lambda time: at(time) == end, "must be set to the NotAfter time encoded in the leaf certificate")
        ),
        beginRefreshAt=required(
            holds(
                lambda time: at(time) >= begin + _REFRESH_MARGIN_S, "must be at least 10 minutes after status.notBefore"
            ),
            holds(
                lambda time: at(time) <= end - _REFRESH_MARGIN_S, "must be at least 10 minutes before status.notAfter"
            ),
        ),
    )
    return status.check(times)
