"""Pure: a kubelet's request for a certificate of one pod. Its signer answers once, in the status."""

import base64

from kubette.api import pod_certificates
from kubette.api.changes import Change
from kubette.api.kinds import Kind
from kubette.api.signing_requests import KNOWS_ML_DSA, has_ml_dsa_key
from kubette.api.validation.rules import (
    SUBDOMAIN,
    all_of,
    bytes_at_most,
    holds,
    optional,
    struct,
    text,
    word,
)
from kubette.api.validation.signers import signer_name, user_annotations
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.status import invalid
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.certificates import issued_chain
from kubette.kube_apiserver.kinds.shared.conditions import condition_list
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Context, Strategy

_HAS_GENERATION = Change(38)
_PLAIN_CONDITION_PATHS = Change(38)
_HOUR_S = 3600
_DAY_S = 86400
_REQUEST_BYTES_MAX = 10 * 1024
_OUTCOMES = ("Issued", "Denied", "Failed")
_UID = all_of(text(lambda uid: [] if uid else ["must not be empty"]), bytes_at_most(128))


_WHOSE = struct(
    signerName=signer_name,
    unverifiedUserAnnotations=optional(user_annotations),
    podName=SUBDOMAIN,
    podUID=_UID,
    serviceAccountName=SUBDOMAIN,
    serviceAccountUID=_UID,
    nodeName=SUBDOMAIN,
    nodeUID=_UID,
)


class PodCertificateRequestStrategy(Strategy[k8s.PodCertificateRequest]):
    initial_status = {}
    rechecks_name = False
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    selectable = ("spec.signerName", "spec.podName", "spec.nodeName")
    printer_columns = cells.columns(
        "Name", "PodName", "ServiceAccountName", "NodeName", "SignerName", "State", "UnverifiedUserAnnotations"
    )

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.has_generation = _HAS_GENERATION.is_in(minor)

    def default(self, obj: k8s.PodCertificateRequest) -> None:
        obj.setdefault("spec", {}).setdefault("maxExpirationSeconds", _DAY_S)

    def prepare_for_update(
        self,
        obj: k8s.PodCertificateRequest,
        old: k8s.PodCertificateRequest,
        subresource: str = "",
        context: Context | None = None,
    ) -> None:
        """Raise Invalid if a new certificate does not begin now. Validation itself does not know the time."""
        super().prepare_for_update(obj, old, subresource, context)
        if context is None or not context.now or (_state(old), _state(obj)) != ("Pending", "Issued"):
            return
        if errors := self.validate_status(obj, old) or issued_chain.begins_now(Field(obj)["status"], context.now):
            raise invalid(self.kind.group_kind, meta.name(obj), errors)

    def validate(self, obj: k8s.PodCertificateRequest) -> Errors:
        longest = pod_certificates.life_s_max(obj["spec"].get("signerName", ""))
        life = holds(lambda seconds: _HOUR_S <= seconds <= longest, f"must be in the range [{_HOUR_S}, {longest}]")
        spec = Field(obj)["spec"]
        errors = super().validate(obj) + spec.check(all_of(_WHOSE, struct(maxExpirationSeconds=life)))
        if spec["stubPKCS10Request"]:
            return errors + spec["stubPKCS10Request"].check(_request, self.minor)
        # The other two fields exist only in the beta version.
        why = "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set"
        return errors + spec.showing(field_errors.OMITTED).invalid(why)

    def validate_transition(self, obj: k8s.PodCertificateRequest, old: k8s.PodCertificateRequest) -> Errors:
        return Field(obj)["spec"].same_as(Field(old)["spec"])

    def validate_status(self, obj: k8s.PodCertificateRequest, old: k8s.PodCertificateRequest) -> Errors:
        status = Field(obj)["status"].otherwise({})
        if (errors := _conditions(status["conditions"], self.minor)) or status.value == cells.status(old):
            return errors
        if _state(old) != "Pending":
            return _refused(status.path, "immutable after PodCertificateRequest is issued, denied, or failed")
        if _state(obj) == "Pending":
            return _refused(status.path, 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"')
        if _state(obj) == "Issued":
            return issued_chain.validate(obj["spec"], status)
        why = "non-condition status fields must be empty when denying or failing the PodCertificateRequest"
        return _refused(status.path, why) if status.value.keys() != {"conditions"} else []

    def cells(self, obj: k8s.PodCertificateRequest, now: float) -> list[object]:
        return [
            cells.name(obj),
            *(cells.spec(obj).get(name, "") for name in ("podName", "serviceAccountName", "nodeName", "signerName")),
            _state(obj),
            cells.labels(cells.spec(obj).get("unverifiedUserAnnotations")),
        ]


def _conditions(conditions: Field, minor: int) -> Errors:
    errors: Errors = []
    has_outcome = False
    dot = "" if _PLAIN_CONDITION_PATHS.is_in(minor) else "."
    for index, value in enumerate(conditions.value or ()):
        condition = Field(value, f"{conditions.path}{dot}[{index}]")
        kind = condition["type"].otherwise("")
        if kind.value not in _OUTCOMES:
            errors += kind.not_supported(_OUTCOMES)
            continue
        if has_outcome:
            errors += kind.invalid('There may be at most one condition with type "Issued", "Denied", or "Failed"')
        has_outcome = True
        errors += condition["status"].check(word("True"))
    return errors + conditions.check(condition_list(minor))


def _state(obj: k8s.PodCertificateRequest) -> str:
    return next((outcome for outcome in _OUTCOMES if meta.is_condition_true(obj, outcome)), "Pending")


def _refused(path: str, why: str) -> Errors:
    return [field_errors.invalid(path, field_errors.OMITTED, why)]


def _request(encoded: str, path: str, minor: int) -> Errors:
    from cryptography import exceptions, x509
    from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

    if len(base64.b64decode(encoded)) > _REQUEST_BYTES_MAX:
        return [field_errors.too_long(path, _REQUEST_BYTES_MAX)]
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
                path, f"curve P-{key.curve.key_size}", "elliptic public keys must use curve P256, P384, or P521"
            )
        ]
    is_classic = isinstance(key, rsa.RSAPublicKey | ec.EllipticCurvePublicKey | ed25519.Ed25519PublicKey)
    if not is_classic and not KNOWS_ML_DSA.is_in(minor):
        return _refused(path, "unknown public key type; supported types are Ed25519, ECDSA, and RSA")
    if not is_classic and not has_ml_dsa_key(request):
        return _refused(path, "unknown public key type; supported types are Ed25519, ECDSA, RSA, and ML-DSA")
    return [] if request.is_signature_valid else _refused(path, "invalid signature")
