"""Reads certificates and keys from PEM files and kubeconfigs, and finds each certificate's signer and key."""

import base64
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from kubette.component_base.crypto import private_keys
from kubette.component_base.crypto.go_x509 import certificates, chains, names
from kubette.component_base.crypto.go_x509.certificates import Certificate as Parsed
from kubette.stdx import go_pem, go_yaml
from kubette.stdx.mappings import get_in
from kubette.tools.doctor.facts import Certificate

_KUBECONFIG_ENDS = (".conf", ".kubeconfig", "/kubeconfig", "/.kube/config")
_UNREADABLE = (ValueError, TypeError, UnsupportedAlgorithm)


def is_kubeconfig(path: str) -> bool:
    return path.endswith(_KUBECONFIG_ENDS) and "/systemd/" not in path


def read(texts: Mapping[str, str]) -> tuple[tuple[Certificate, ...], dict[str, tuple[str, ...]]]:
    """Return the certificates and the keys of one machine, as `Machine` has them."""
    pems: dict[str, str] = {}
    keys: dict[str, tuple[str, ...]] = {}
    for path, text in texts.items():
        if is_kubeconfig(path):
            pems.update(_of_kubeconfig(path, text, keys))
            continue
        pems[path] = text
        if found := _keys_in(text):
            keys[path] = found
    loaded = {path: certificates.readable_in(text.encode(errors="replace")) for path, text in sorted(pems.items())}
    bundles = {path: bundle for path, bundle in loaded.items() if bundle}
    authorities = [each for path, bundle in bundles.items() if bundle[0].is_ca and "(" not in path for each in bundle]
    return tuple(_certificate(path, bundle, authorities) for path, bundle in bundles.items()), keys


def certificate_keys(text: str) -> tuple[str, ...]:
    """Return the fingerprints of the public keys of all certificates in a PEM text."""
    return tuple(_fingerprint(each.key_info) for each in certificates.readable_in(text.encode(errors="replace")))


def _of_kubeconfig(path: str, text: str, keys: dict[str, tuple[str, ...]]) -> dict[str, str]:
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
                keys[f"{path} (client key)"] = _keys_in(base64.b64decode(data).decode())
    except (*_UNREADABLE, AttributeError, go_yaml.YamlError):
        pass
    return found


def _fingerprint(key_info: bytes) -> str:
    return hashlib.sha256(key_info).hexdigest()


def _keys_in(text: str) -> tuple[str, ...]:
    """Return the fingerprint of each key. That of a key which cannot be read is empty."""
    found = []
    for block in go_pem.blocks(text.encode(errors="replace")):
        if not block.type.endswith("KEY"):
            continue
        try:
            key = private_keys.public_key_in(block)
            found.append(_fingerprint(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)))
        except ValueError:
            found.append("")
    return tuple(found)


def _certificate(path: str, bundle: Sequence[Parsed], authorities: Sequence[Parsed]) -> Certificate:
    """Describe a file by its first certificate. A bundle of CAs is valid for as long as any of them is."""
    first = bundle[0]
    dated = bundle if first.is_ca else [first]
    return replace(
        _alone(path, first),
        not_before=min(each.not_before for each in dated),
        not_after=max(each.not_after for each in dated),
        signer_key=_signer_key(bundle, authorities),
        members=tuple(_alone(path, each) for each in bundle) if bundle[1:] else (),
    )


def _alone(path: str, certificate: Parsed) -> Certificate:
    alternatives = certificate.extensions.alternatives
    return Certificate(
        path,
        f"CN={certificate.subject.common_name}",
        f"CN={certificate.issuer.common_name}",
        certificate.not_before,
        certificate.not_after,
        (*alternatives.dns, *map(names.address_text, alternatives.addresses)),
        key=_fingerprint(certificate.key_info),
        is_ca=certificate.is_ca,
    )


def _signer_key(bundle: Sequence[Parsed], authorities: Sequence[Parsed]) -> str:
    """Return the key of the CA above a file's first certificate, which may be behind intermediates."""
    chain = [bundle[0]]
    for child in chain:
        if authority := next((each for each in authorities if chains.has_signed(each, child)), None):
            return _fingerprint(authority.key_info)
        chain += [each for each in bundle if each not in chain and chains.has_signed(each, child)]
    return ""
