"""Reads certificates and keys from PEM files and kubeconfigs, and finds each certificate's signer and key."""

import base64
import binascii
import contextlib
import hashlib
import re
from collections.abc import Mapping, Sequence
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key

from kubette.component_base.crypto import private_keys
from kubette.stdx import go_yaml
from kubette.stdx.mappings import get_in
from kubette.tools.doctor.facts import Certificate

_KUBECONFIG_ENDS = (".conf", ".kubeconfig", "/kubeconfig", "/.kube/config")
_PEM = re.compile(r"-----BEGIN ([A-Z ]+)-----.*?-----END \1-----", re.DOTALL)
_UNREADABLE = (ValueError, TypeError, UnsupportedAlgorithm, binascii.Error)


def is_kubeconfig(path: str) -> bool:
    return path.endswith(_KUBECONFIG_ENDS) and "/systemd/" not in path


def read(texts: Mapping[str, str]) -> tuple[tuple[Certificate, ...], dict[str, str]]:
    """Return the certificates and the keys (path → fingerprint of the public key) of one machine."""
    pems: dict[str, str] = {}
    keys: dict[str, str] = {}
    for path, text in texts.items():
        if is_kubeconfig(path):
            pems.update(_of_kubeconfig(path, text, keys))
            continue
        if "-----BEGIN CERTIFICATE-----" in text:
            pems[path] = text
        if "PRIVATE KEY-----" in text or "-----BEGIN PUBLIC KEY-----" in text:
            keys[path] = _key_of(text)
    bundles = {path: bundle for path, text in sorted(pems.items()) if (bundle := _load_all(text))}
    authorities: list[tuple[str, x509.Certificate]] = []
    for path, bundle in bundles.items():
        authorities += [(path, each) for each in bundle if _is_ca(each) and "(" not in path]
    return tuple(_certificate(path, bundle, authorities) for path, bundle in bundles.items()), keys


def key_bundles(texts: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Return the fingerprints in each file that has several keys. Such files serve to rotate a key."""
    found = {}
    for path, text in texts.items():
        blocks = [block[0] for block in _PEM.finditer(text) if block[1].endswith("KEY")]
        if len(blocks) > 1:
            found[path] = tuple(map(_key_of, blocks))
    return found


def certificate_keys(text: str) -> tuple[str, ...]:
    """Return the fingerprints of the public keys of all certificates in a PEM text."""
    found = []
    for certificate in _load_all(text):
        with contextlib.suppress(*_UNREADABLE):
            found.append(_fingerprint(certificate.public_key()))
    return tuple(found)


def _load_all(text: str) -> list[x509.Certificate]:
    found = []
    for block in _PEM.finditer(text):
        if block[1] == "CERTIFICATE":
            with contextlib.suppress(*_UNREADABLE):
                found.append(x509.load_pem_x509_certificate(block[0].encode()))
    return found


def _of_kubeconfig(path: str, text: str, keys: dict[str, str]) -> dict[str, str]:
    found = {}
    try:
        document: Any = go_yaml.load(text)
        for entry in document.get("clusters") or []:
            if data := get_in(entry, "cluster", "certificate-authority-data"):
                found[f"{path} (certificate authority)"] = base64.b64decode(data).decode()
        for entry in document.get("users") or []:
            user = entry.get("user") or {}
            if data := user.get("client-certificate-data"):
                found[f"{path} (client certificate)"] = base64.b64decode(data).decode()
            if data := user.get("client-key-data"):
                keys[f"{path} (client key)"] = _key_of(base64.b64decode(data).decode())
    except (*_UNREADABLE, AttributeError, go_yaml.YamlError):
        pass
    return found


def _fingerprint(key: PublicKeyTypes) -> str:
    return hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()


def _key_of(text: str) -> str:
    """Return the fingerprint of a PEM key, or an empty string if the key cannot be read."""
    try:
        if "PRIVATE KEY-----" in text:
            at = text.index("-----BEGIN", max(0, text.index("PRIVATE KEY-----") - 20))
            return _fingerprint(private_keys.load(text[at:].encode()).public_key())
        return _fingerprint(load_pem_public_key(text.encode()))
    except _UNREADABLE:
        return ""


def _is_ca(certificate: x509.Certificate) -> bool:
    return any(isinstance(each.value, x509.BasicConstraints) and each.value.ca for each in certificate.extensions)


def _names(certificate: x509.Certificate) -> tuple[str, ...]:
    lists = [each.value for each in certificate.extensions if isinstance(each.value, x509.SubjectAlternativeName)]
    return tuple(str(name.value) for names in lists for name in names)


def _certificate(
    path: str, bundle: Sequence[x509.Certificate], authorities: Sequence[tuple[str, x509.Certificate]]
) -> Certificate:
    """Describe a file by its first certificate. A bundle of CAs is valid for as long as any of them is."""
    certificate = bundle[0]
    dated = bundle if _is_ca(certificate) else [certificate]
    signer, authority = next(((at, ca) for at, ca in authorities if _has_signed(ca, certificate)), ("", None))
    return Certificate(
        path,
        certificate.subject.rfc4514_string(),
        certificate.issuer.rfc4514_string(),
        min(each.not_valid_before_utc.timestamp() for each in dated),
        max(each.not_valid_after_utc.timestamp() for each in dated),
        _names(certificate),
        signer,
        _fingerprint(certificate.public_key()),
        _is_ca(certificate),
        tuple(_fingerprint(each.public_key()) for each in bundle[1:]),
        _fingerprint(authority.public_key()) if authority else "",
    )


def _has_signed(ca: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(ca)
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True
