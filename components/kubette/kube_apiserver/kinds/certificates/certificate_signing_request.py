"""Pure: requests for certificates.

The requester's identity is recorded by the server; approval and issuing have a subresource each.
"""

import base64

from kubette.api.signing_requests import KNOWS_ML_DSA, has_ml_dsa_key, parse_request, subject_of
from kubette.api.validation import field_checks, rules
from kubette.api.validation.signers import signer_name
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names, timestamps
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.validation import copy
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, drop, restore
from kubette.stdx import go_pem
from kubette.stdx.mappings import get_in

_USAGES = tuple(
    sorted(
        [
            *(
                "signing",
                "digital signature",
                "content commitment",
                "key encipherment",
                "key agreement",
                "data encipherment",
                "cert sign",
                "crl sign",
            ),
            *(
                "encipher only",
                "decipher only",
                "any",
                "server auth",
                "client auth",
                "code signing",
                "email protection",
                "s/mime",
                "ipsec end system",
            ),
            *("ipsec tunnel", "ipsec user", "timestamping", "ocsp signing", "microsoft sgc", "netscape sgc"),
        ]
    )
)
_ENCRYPTING = ("data encipherment", "decipher only", "encipher only", "key agreement", "key encipherment")
_SIGNING = ("cert sign", "content commitment", "crl sign", "digital signature")
_ML_DSA_IS_OFF = "ML-DSA keys cannot be used for requests"
_UNIMPLEMENTED = "x509: cannot verify signature: algorithm unimplemented"
_DECISIONS = ("Approved", "Denied")
_MINIMUM_EXPIRATION_S = 600
_CONFLICT_BLAMES_THE_LIST_SINCE_MINOR = 34


class CertificateSigningRequestStrategy(Strategy[k8s.CertificateSigningRequest]):
    rechecks_name = False
    name_check = staticmethod(names.path_segment)
    initial_status = {}
    selectable = ("spec.signerName",)
    printer_columns = cells.columns("Name", "Age", "SignerName", "Requestor", "RequestedDuration", "Condition")

    def prepare_for_create(self, obj: k8s.CertificateSigningRequest, context: Context) -> None:
        super().prepare_for_create(obj, context)
        spec = obj.setdefault("spec", {})
        drop(spec, "username", "uid", "groups", "extra")
        spec["username"] = context.username
        if context.uid:
            spec["uid"] = context.uid
        if context.groups:
            spec["groups"] = list(context.groups)
        if context.extra:
            spec["extra"] = copy(dict(context.extra))

    def prepare_for_update(
        self,
        obj: k8s.CertificateSigningRequest,
        old: k8s.CertificateSigningRequest,
        subresource: str = "",
        context: Context | None = None,
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        restore(obj, old, "spec")
        if subresource not in ("approval", "status"):
            return
        status = obj.setdefault("status", {})
        old_status = old.get("status") or {}
        if subresource == "approval":
            restore(status, old_status, "certificate")
        else:
            _restore_decisions(status.get("conditions") or [], old_status.get("conditions") or [])
        if context is None or not context.now:
            return
        for condition in status.get("conditions") or []:
            before = meta.condition(old, condition.get("type", "")) or {}
            since = before.get("lastTransitionTime") if before.get("status") == condition.get("status") else None
            condition["lastUpdateTime"] = condition.get("lastUpdateTime") or context.now
            condition["lastTransitionTime"] = condition.get("lastTransitionTime") or since or context.now

    def reset_fields(self, subresource: str = "") -> tuple[tuple[str, ...], ...]:
        if not subresource:
            return (("spec",), ("status",))
        return (("spec",), ("status", "certificate" if subresource == "approval" else "conditions"))

    def validate_update(
        self, obj: k8s.CertificateSigningRequest, old: k8s.CertificateSigningRequest, subresource: str = ""
    ) -> Errors:
        errors = super().validate_update(obj, old, subresource)
        status = Field(obj)["status"]
        before = old.get("status") or {}
        conditions = status["conditions"].otherwise([])
        certificate = status["certificate"].otherwise("")
        errors += _conditions(conditions, self.minor)
        if certificate.value != before.get("certificate", ""):
            errors += certificate.showing("<certificate data>").text(lambda _: _certificate_problems(certificate.value))
        errors += _decisions_stay(conditions.value, before.get("conditions") or [], conditions.path)
        for decision in _DECISIONS:
            if subresource != "approval" and _count(obj, decision) > _count(old, decision):
                errors += conditions.forbidden(f'updates may not add a condition of type "{decision}"')
        if before.get("certificate") and certificate.value != before["certificate"]:
            errors += certificate.forbidden("updates may not modify existing certificate content")
        return errors

    def validate_spec(self, obj: k8s.CertificateSigningRequest) -> Errors:
        spec = Field(obj)["spec"]
        request = spec["request"]
        usages = spec["usages"]
        signer = spec["signerName"].otherwise("")
        seconds = spec["expirationSeconds"]
        problems = _request_problems(request.value or "", self.minor)
        errors = [error for text in problems for error in request.showing(request.value or None).invalid(text)]
        errors += [] if usages else usages.required()
        errors += usages.check(rules.each(rules.word(*_USAGES), rules.unique()))
        if not problems and has_ml_dsa_key(parse_request(request.value)):
            is_allowed = self.has_feature("CertificateSigningRequestMLDSA")
            errors += _usages_of_ml_dsa(usages) if is_allowed else request.invalid(_ML_DSA_IS_OFF)
        if signer.value == "kubernetes.io/legacy-unknown":
            errors += signer.invalid("the legacy signerName is not allowed via this API version")
        errors += signer.check(signer_name)
        if seconds.is_set and seconds.value < _MINIMUM_EXPIRATION_S:
            errors += seconds.invalid("may not specify a duration less than 600 seconds (10 minutes)")
        return errors

    def cells(self, obj: k8s.CertificateSigningRequest, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        seconds = spec.get("expirationSeconds")
        duration = "<none>" if seconds is None else timestamps.human_duration(seconds)
        return [
            cells.name(obj),
            cells.age(obj, now),
            spec.get("signerName") or "<none>",
            spec.get("username") or "",
            duration,
            _condition_cell(obj),
        ]


def _restore_decisions(
    conditions: list[k8s.CertificateSigningRequestCondition], before: list[k8s.CertificateSigningRequestCondition]
) -> None:
    """Undo a signer's edits of the approver's conditions. Validation refuses to add or remove one."""
    decisions = {one.get("type"): one for one in before if one.get("type") in _DECISIONS}
    for index, condition in enumerate(conditions):
        conditions[index] = decisions.get(condition.get("type"), condition).copy()


def _usages_of_ml_dsa(usages: Field) -> Errors:
    errors: Errors = []
    for usage in usages:
        if usage.value in _ENCRYPTING:
            errors += usage.invalid(f"When using ML-DSA keys, the usages [{' '.join(_ENCRYPTING)}] are not allowed")
    if not any(usage.value in _SIGNING for usage in usages):
        errors += usages.invalid(f"When using ML-DSA keys, at least one of [{' '.join(_SIGNING)}] usages are required")
    return errors


def _request_problems(request: str, minor: int) -> list[str]:
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.asymmetric import ec, rsa
    from cryptography.x509.oid import SignatureAlgorithmOID

    try:
        subject_of(request)
    except ValueError as error:
        return [str(error)]
    parsed = parse_request(request)
    if has_ml_dsa_key(parsed) and not KNOWS_ML_DSA.is_in(minor):
        return [_UNIMPLEMENTED]
    # Go accepts SHA-1 in a request, but the library calls every such signature invalid.
    with_sha1 = (SignatureAlgorithmOID.RSA_WITH_SHA1, SignatureAlgorithmOID.ECDSA_WITH_SHA1)
    try:
        key = parsed.public_key()
        if parsed.signature_algorithm_oid in with_sha1 or parsed.is_signature_valid:
            return []
    except (ValueError, UnsupportedAlgorithm):
        return [_UNIMPLEMENTED]
    if has_ml_dsa_key(parsed):
        return ["x509: ML-DSA verification failure: mldsa: invalid signature"]
    if isinstance(key, rsa.RSAPublicKey):
        return ["crypto/rsa: verification error"]
    algorithm = "ECDSA" if isinstance(key, ec.EllipticCurvePublicKey) else "Ed25519"
    return [f"x509: {algorithm} verification failure"]


def _certificate_problems(certificate: str) -> list[str]:
    blocks = list(go_pem.blocks(base64.b64decode(certificate)))
    if not blocks:
        return ["must contain at least one CERTIFICATE PEM block"] if certificate else []
    for block in blocks:
        if block.type != certificates.PEM_TYPE:
            return [f"only CERTIFICATE PEM blocks are allowed, found {field_errors.show(block.type)}"]
        if block.has_headers:
            return ["no PEM block headers are permitted"]
        if not block.content:
            return ["found CERTIFICATE PEM block containing 0 certificates"]
        try:
            certificates.parse_all(block.content)
        except ValueError as error:
            return [str(error)]
    return []


def _decisions_stay(
    conditions: list[k8s.CertificateSigningRequestCondition],
    before: list[k8s.CertificateSigningRequestCondition],
    path: str,
) -> Errors:
    gone = {one.get("type") for one in before} - {one.get("type") for one in conditions}
    return [
        field_errors.forbidden(path, f'updates may not remove a condition of type "{kind}"')
        for kind in ("Approved", "Denied", "Failed")
        if kind in gone
    ]


def _count(obj: k8s.CertificateSigningRequest, kind: str) -> int:
    return sum(one.get("type") == kind for one in get_in(obj, "status", "conditions") or ())


def _conditions(conditions: Field, minor: int) -> Errors:
    errors: Errors = []
    seen = set()
    for condition in conditions:
        kind = condition["type"].otherwise("")
        is_repeated = kind.value in seen
        seen.add(kind.value)
        if not kind:
            errors += kind.required()
        allowed = ("True",) if kind.value in (*_DECISIONS, "Failed") else ("False", "True", "Unknown")
        errors += condition["status"].check(field_checks.one_of, allowed)
        if kind.value in _DECISIONS and seen.issuperset(_DECISIONS):
            blamed = kind.named_as(conditions) if minor >= _CONFLICT_BLAMES_THE_LIST_SINCE_MINOR else kind
            errors += blamed.invalid("Approved and Denied conditions are mutually exclusive")
        if is_repeated:
            errors += kind.duplicate()
    return errors


def _condition_cell(obj: k8s.CertificateSigningRequest) -> str:
    """Return the request's state, such as `Pending` or `Approved,Issued`."""
    types = {one.get("type") for one in get_in(obj, "status", "conditions") or []}
    text = "Denied" if "Denied" in types else "Approved" if "Approved" in types else "Pending"
    if "Failed" in types:
        text += ",Failed"
    return text + ",Issued" if get_in(obj, "status", "certificate") else text
