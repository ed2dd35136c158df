"""Pure: checks the certificates with which a signer answers a PodCertificateRequest, and the times beside them."""

import base64

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, timestamps
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.crypto.go_x509 import certificates, keys
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.kube_apiserver.custom_schemas import formats
from kubette.stdx import go_pem

_CHAIN_BYTES_MAX = 100 * 1024
_LIFE_S_MIN = 3600
_REFRESH_MARGIN_S = 600
_CLOCK_SKEW_S_MAX = 300


def validate(spec: k8s.PodCertificateRequestSpec, status: Field) -> Errors:
    chain = status["certificateChain"].otherwise("")
    if len(chain.value.encode()) > _CHAIN_BYTES_MAX:
        return chain.too_long(_CHAIN_BYTES_MAX)
    blocks = list(go_pem.blocks(chain.value.encode()))
    if not blocks:
        return chain.invalid("issued certificate chain must contain at least one certificate")
    if blocks[0].type != certificates.PEM_TYPE:
        return chain.invalid("issued certificate chain must consist entirely of CERTIFICATE PEM blocks")
    if (leaf := _parse(blocks[0])) is None:
        return chain.invalid("leaf certificate does not parse as valid X.509")
    errors = _alternative_names(leaf, chain)
    if leaf.key != _requested_key(spec):
        return errors + chain.invalid("leaf certificate was not issued to the requested public key")
    errors += _missing_times(status)
    return errors or _times(leaf, status, spec["maxExpirationSeconds"]) or _intermediates(blocks[1:], chain)


def begins_now(status: Field, now: str) -> Errors:
    """Check that an otherwise valid certificate is neither backdated nor issued for later."""
    begin = status["notBefore"]
    if abs(timestamps.parse_time(begin.value) - timestamps.parse_time(now)) < _CLOCK_SKEW_S_MAX:
        return []
    return begin.invalid("must be set to within 5 minutes of kube-apiserver's current time")


def _parse(block: go_pem.Block) -> Certificate | None:
    try:
        return certificates.parse(block.content)
    except ValueError:
        return None


def _requested_key(spec: k8s.PodCertificateRequestSpec) -> keys.Key:
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    key = x509.load_der_x509_csr(base64.b64decode(spec["stubPKCS10Request"])).public_key()
    return keys.read(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))


def _alternative_names(leaf: Certificate, chain: Field) -> Errors:
    names = leaf.extensions.alternatives
    errors: Errors = []
    for name in map(chain.showing, names.dns):
        if not name:
            errors += name.invalid("leaf certificate should not contain empty DNSName")
        if ".." in name.value:
            errors += name.invalid("leaf certificate's DNSName should not contain '..'")
        if name.value != name.value.strip("."):
            errors += name.invalid("leaf certificate's DNSName should not start or end with '.'")
    for address in names.emails:
        if not formats.is_email(address):
            errors += chain.showing(address).invalid("leaf certificate should not contain invalid EmailAddress")
    return errors


def _missing_times(status: Field) -> Errors:
    errors: Errors = []
    for time in (status["notBefore"], status["notAfter"]):
        if not time:
            errors += time.required("must be present and consistent with the issued certificate")
    if not (refresh := status["beginRefreshAt"]):
        errors += refresh.required("must be present and in the range [notbefore+10min, notafter-10min]")
    return errors


def _times(leaf: Certificate, status: Field, life_s_max: int) -> Errors:
    begin = leaf.not_before
    end = leaf.not_after
    if timestamps.parse_time(status["notBefore"].value) != begin:
        return status["notBefore"].invalid("must be set to the NotBefore time encoded in the leaf certificate")
    if timestamps.parse_time(status["notAfter"].value) != end:
        return status["notAfter"].invalid("must be set to the NotAfter time encoded in the leaf certificate")
    if not _LIFE_S_MIN <= end - begin <= life_s_max:
        bound = ">= 1 hour" if end - begin < _LIFE_S_MIN else f"<= spec.maxExpirationSeconds ({life_s_max})"
        life_ns = status["certificateChain"].showing(int(end - begin) * 10**9)
        return life_ns.invalid(f"leaf certificate lifetime must be {bound}")
    refresh = status["beginRefreshAt"]
    if timestamps.parse_time(refresh.value) < begin + _REFRESH_MARGIN_S:
        return refresh.invalid("must be at least 10 minutes after status.notBefore")
    if timestamps.parse_time(refresh.value) > end - _REFRESH_MARGIN_S:
        return refresh.invalid("must be at least 10 minutes before status.notAfter")
    return []


def _intermediates(blocks: list[go_pem.Block], chain: Field) -> Errors:
    for block in blocks:
        if block.type != certificates.PEM_TYPE:
            # The misspelling is upstream's.
            return chain.invalid("issued certificate chain must consist entirely of CERTFICATE PEM blocks")
        if _parse(block) is None:
            return chain.invalid("intermediate certificate does not parse as valid X.509")
    return []
