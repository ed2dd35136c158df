"""Issues certificates for approved requests with the cluster's CA (upstream: certificates/authority)."""

import datetime
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.x509.oid import ExtendedKeyUsageOID

from kubette.api import signing_requests
from kubette.component_base.crypto import new_keys, private_keys
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kube_controller_manager.certificates.requests import RequestError
from kubette.stdx import input_files

BACKDATE_S = 300  # clocks of other machines may be behind
SHORT_S = 8 * 3600  # Backdating must not use up the lifetime of a short-lived certificate.

_KEY_USAGES = {
    "signing": "digital_signature",
    "digital signature": "digital_signature",
    "content commitment": "content_commitment",
    "key encipherment": "key_encipherment",
    "key agreement": "key_agreement",
    "data encipherment": "data_encipherment",
    "cert sign": "key_cert_sign",
    "crl sign": "crl_sign",
    "encipher only": "encipher_only",
    "decipher only": "decipher_only",
}
_EXTENDED_KEY_USAGES = {
    "any": ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,
    "server auth": ExtendedKeyUsageOID.SERVER_AUTH,
    "client auth": ExtendedKeyUsageOID.CLIENT_AUTH,
    "code signing": ExtendedKeyUsageOID.CODE_SIGNING,
    "email protection": ExtendedKeyUsageOID.EMAIL_PROTECTION,
    "s/mime": ExtendedKeyUsageOID.EMAIL_PROTECTION,
    "timestamping": ExtendedKeyUsageOID.TIME_STAMPING,
    "ocsp signing": ExtendedKeyUsageOID.OCSP_SIGNING,
}


class Authority:
    """A CA certificate and its key, read again for each signature: a rotated CA needs no restart."""

    def __init__(self, cert_file: str, key_file: str) -> None:
        self._cert_file = Path(cert_file)
        self._key_file = Path(key_file)

    def sign(self, pem: bytes, usages: list[str], duration_s: float, now: float) -> bytes:
        """Return the certificate in PEM. Raises RequestError for a usage that does not exist."""
        ca = certificates.parse_pem(input_files.read(self._cert_file))[0].for_library()
        key: Any = private_keys.load(input_files.read(self._key_file))
        request = signing_requests.parse_pem(pem)
        moment = datetime.datetime.fromtimestamp(int(now), datetime.UTC)
        not_before = moment - datetime.timedelta(seconds=BACKDATE_S)
        starts = moment if duration_s < SHORT_S else not_before
        not_after = min(starts + datetime.timedelta(seconds=duration_s), ca.not_valid_after_utc)
        if not_after < moment:
            raise RequestError("refusing to sign a certificate that expired in the past: the signer has expired")
        builder = (
            x509.CertificateBuilder()
            .subject_name(request.subject)
            .issuer_name(ca.subject)
            .public_key(request.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(not_before)
            .not_valid_after(not_after)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        )
        key_usage = _key_usage(usages)
        if key_usage is not None:
            builder = builder.add_extension(key_usage, critical=True)
        extended = [_EXTENDED_KEY_USAGES[u] for u in usages if u in _EXTENDED_KEY_USAGES]
        if extended:
            builder = builder.add_extension(x509.ExtendedKeyUsage(extended), critical=False)
        try:
            identifier = ca.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
            builder = builder.add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier), critical=False
            )
        except x509.ExtensionNotFound:
            pass
        try:
            names = request.extensions.get_extension_for_class(x509.SubjectAlternativeName)
            builder = builder.add_extension(names.value, critical=names.critical)
        except x509.ExtensionNotFound:
            pass
        return builder.sign(key, new_keys.digest_for(key)).public_bytes(serialization.Encoding.PEM)


def _key_usage(usages: list[str]) -> x509.KeyUsage | None:
    """Return the key usage, or None if it would allow nothing. OpenSSL refuses a certificate with an empty one."""
    flags = dict.fromkeys(set(_KEY_USAGES.values()), False)
    for usage in usages:
        if usage in _KEY_USAGES:
            flags[_KEY_USAGES[usage]] = True
        elif usage not in _EXTENDED_KEY_USAGES:
            raise RequestError(f"unrecognized usage value: {usage}")
    return x509.KeyUsage(**flags) if any(flags.values()) else None
