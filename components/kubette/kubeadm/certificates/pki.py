"""Certificates, keys and kubeconfig credentials, where kubeadm puts them (upstream: cmd/kubeadm/app/phases/certs).

All cryptography is the library's. Keys are made in threads, because it works outside the interpreter's lock.
"""

import contextlib
import datetime
import hashlib
import os
from collections.abc import Iterator, Sequence
from concurrent import futures
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar, cast

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from kubette.api import changes
from kubette.component_base import version
from kubette.component_base.cli import flags
from kubette.component_base.crypto import private_keys, tls
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.crypto.new_keys import digest_for, generate
from kubette.component_base.run import StartupError
from kubette.component_base.upstream import support
from kubette.kubeadm.bootstrap import rbac
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import Cluster, ConfigError, Local
from kubette.stdx import cluster_time, files, go_addresses, ip_family

CA_VALIDITY = datetime.timedelta(days=3650)
LEAF_VALIDITY = datetime.timedelta(days=365)

Key = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey
DEFAULT_ALGORITHM = config.ENCRYPTION_ALGORITHMS[0]
_ONLY_RSA_ENCIPHERS = changes.Change(38)  # Before, every certificate allowed key encipherment.
_spare_keys: list[bytes] = []


@dataclass(frozen=True, slots=True)
class Authority:
    """A CA that can sign."""

    certificate: x509.Certificate
    key: Key


@dataclass(frozen=True, slots=True)
class Leaf:
    """One certificate to be made: file stem below the certificates directory, subject, uses, names."""

    stem: str
    authority: str
    common_name: str
    organizations: tuple[str, ...] = ()
    client: bool = False
    server: bool = False
    sans: tuple[str, ...] = ()


AUTHORITIES = {"ca": "kubernetes", "front-proxy-ca": "front-proxy-ca", "etcd/ca": "etcd-ca"}


def leaves(cluster: Cluster, local: Local) -> list[Leaf]:
    """Return the certificates of a control-plane machine, in the order kubeadm makes them."""
    api_sans = [
        local.node_name,
        "kubernetes",
        "kubernetes.default",
        "kubernetes.default.svc",
        f"kubernetes.default.svc.{cluster.dns_domain}",
        cluster.service_ip,
        local.advertise_address,
    ]
    if cluster.control_plane_endpoint:
        api_sans.append(ip_family.split_port(cluster.control_plane_endpoint)[0])
    api_sans += cluster.api_server_cert_sans
    etcd_sans = (local.node_name, "localhost", local.advertise_address, "127.0.0.1", "::1")
    etcd = cluster.components.get("etcd", {})
    server_sans = (*etcd_sans, *(etcd.get("serverCertSANs") or ()))
    peer_sans = (*etcd_sans, *(etcd.get("peerCertSANs") or ()))
    kubelet_groups = () if changes.KUBELET_CLIENT_ROLE.is_in(cluster.kubeadm) else (rbac.ADMINS_GROUP,)
    found = [
        Leaf("apiserver", "ca", "kube-apiserver", server=True, sans=tuple(dict.fromkeys(api_sans))),
        Leaf("apiserver-kubelet-client", "ca", rbac.KUBELET_CLIENT, kubelet_groups, client=True),
        Leaf("front-proxy-client", "front-proxy-ca", "front-proxy-client", client=True),
        Leaf("etcd/server", "etcd/ca", local.node_name, client=True, server=True, sans=server_sans),
        Leaf("etcd/peer", "etcd/ca", local.node_name, client=True, server=True, sans=peer_sans),
        Leaf("etcd/healthcheck-client", "etcd/ca", "kube-etcd-healthcheck-client", client=True),
        Leaf("apiserver-etcd-client", "etcd/ca", "kube-apiserver-etcd-client", client=True),
    ]
    # An external etcd has its own certificates, and its operator supplies the API server's client certificate.
    return [leaf for leaf in found if not (cluster.etcd_external and leaf.authority == "etcd/ca")]


def validities(cluster: Cluster) -> tuple[datetime.timedelta, datetime.timedelta]:
    """Return how long a new CA and a new leaf are valid in this cluster."""
    periods = (cluster.ca_validity, cluster.certificate_validity)
    authority, leaf = (datetime.timedelta(seconds=flags.parse_duration(period)) for period in periods)
    return authority, leaf


def new_key(algorithm: str = DEFAULT_ALGORITHM) -> Key:
    """Generate a key of ClusterConfiguration's `encryptionAlgorithm`. Raises ConfigError."""
    if algorithm in config.ML_DSA_ALGORITHMS:
        raise ConfigError(f'the encryptionAlgorithm "{algorithm}" is {support.refusal("its TLS has no ML-DSA")}')
    key = generate(algorithm)
    assert isinstance(key, Key), algorithm
    return key


def new_keys(count: int, algorithm: str = DEFAULT_ALGORITHM) -> list[Key]:
    """Return unused keys: first those that were generated ahead, then new ones, which are made on all cores."""
    keys: list[Key] = []
    while _spare_keys and algorithm == DEFAULT_ALGORITHM and len(keys) < count:
        keys.append(cast(Key, private_keys.load(_spare_keys.pop())))
    with futures.ThreadPoolExecutor(max_workers=os.cpu_count() or 1) as pool:
        return [*keys, *pool.map(new_key, [algorithm] * (count - len(keys)))]


@contextlib.contextmanager
def spare_keys(pems: Sequence[bytes]) -> Iterator[None]:
    """Give unused keys of the default algorithm to the one kubeadm that is forked inside this block."""
    _spare_keys.extend(pems)
    try:
        yield
    finally:
        _spare_keys.clear()


def _name(common_name: str, *organizations: str) -> x509.Name:
    attributes = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization) for organization in organizations]
    return x509.Name([*attributes, x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _alternative_names(sans: Sequence[str]) -> x509.SubjectAlternativeName:
    names: list[x509.GeneralName] = []
    for san in sans:
        address = go_addresses.sloppy_ip_or_none(san)
        names.append(x509.IPAddress(address) if address else x509.DNSName(san))
    return x509.SubjectAlternativeName(names)


def _key_usage(key: Key, *, authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_encipherment=isinstance(key, rsa.RSAPrivateKey) or not _ONLY_RSA_ENCIPHERS.is_in(version.minor()),
        key_cert_sign=authority,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )


def new_authority(
    common_name: str, key: Key, now: datetime.datetime, validity: datetime.timedelta = CA_VALIDITY
) -> Authority:
    """Return a self-signed CA, valid for ten years unless told otherwise."""
    subject = _name(common_name)
    identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        # Backdate by five minutes for machines whose clock is a little behind. The host must accept it too, even if the
        # cluster's clock is ahead.
        .not_valid_before(now - datetime.timedelta(minutes=5, seconds=cluster_time.lead_s()))
        .not_valid_after(now + validity)
        .add_extension(_key_usage(key, authority=True), critical=True)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(identifier, critical=False)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(common_name)]), critical=False)
        .sign(key, digest_for(key))
    )
    return Authority(certificate, key)


def sign(
    leaf: Leaf, key: Key, authority: Authority, now: datetime.datetime, validity: datetime.timedelta = LEAF_VALIDITY
) -> x509.Certificate:
    """Return a leaf certificate, valid for a year unless told otherwise."""
    uses = [ExtendedKeyUsageOID.SERVER_AUTH] * leaf.server + [ExtendedKeyUsageOID.CLIENT_AUTH] * leaf.client
    names = _alternative_names(leaf.sans) if leaf.sans else None
    return _issue(_name(leaf.common_name, *leaf.organizations), uses, names, key, authority, now + validity)


def renewed(
    certificate: x509.Certificate,
    key: Key,
    authority: Authority,
    now: datetime.datetime,
    validity: datetime.timedelta = LEAF_VALIDITY,
) -> x509.Certificate:
    """Return the same subject, uses and names with a new key, valid for another year unless told otherwise."""
    uses = list(_extension(certificate, x509.ExtendedKeyUsage) or [])
    return _issue(
        certificate.subject, uses, _extension(certificate, x509.SubjectAlternativeName), key, authority, now + validity
    )


def with_name(certificate: x509.Certificate, key: Key, authority: Authority, san: str) -> x509.Certificate:
    """Return a certificate that is also valid for this name or address. It keeps its key and its expiry date."""
    names = [*(_extension(certificate, x509.SubjectAlternativeName) or ()), *_alternative_names([san])]
    uses = list(_extension(certificate, x509.ExtendedKeyUsage) or [])
    end = certificate.not_valid_after_utc
    return _issue(certificate.subject, uses, x509.SubjectAlternativeName(names), key, authority, end)


_Extension = TypeVar("_Extension", bound=x509.ExtensionType)


def _extension(certificate: x509.Certificate, kind: type[_Extension]) -> _Extension | None:
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None


def _issue(
    subject: x509.Name,
    uses: list[x509.ObjectIdentifier],
    names: x509.SubjectAlternativeName | None,
    key: Key,
    authority: Authority,
    not_after: datetime.datetime,
) -> x509.Certificate:
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(authority.certificate.subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(authority.certificate.not_valid_before_utc)
        .not_valid_after(not_after)
        .add_extension(_key_usage(key, authority=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(uses), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
    )
    # A company's CA may derive its identifier in another way than we do, and OpenSSL's clients insist that it matches.
    if identifier := _extension(authority.certificate, x509.SubjectKeyIdentifier):
        builder = builder.add_extension(x509.AuthorityKeyIdentifier(identifier.digest, None, None), critical=False)
    if names:
        builder = builder.add_extension(names, critical=False)
    return builder.sign(authority.key, digest_for(authority.key))


def request(leaf: Leaf, key: Key) -> bytes:
    """Return a certificate signing request in PEM, for a CA that is elsewhere."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(_name(leaf.common_name, *leaf.organizations))
    if leaf.sans:
        builder = builder.add_extension(_alternative_names(leaf.sans), critical=False)
    return builder.sign(key, digest_for(key)).public_bytes(serialization.Encoding.PEM)


def pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def key_pem(key: Key) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    )


def public_key_pem(key: Key) -> bytes:
    return key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)


def is_authority(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        return False


def public_key_hash(certificate: x509.Certificate) -> str:
    """Return the pin of `--discovery-token-ca-cert-hash`: SHA-256 of the public key's DER (RFC 7469)."""
    der = certificate.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return "sha256:" + hashlib.sha256(der).hexdigest()


def write_pair(directory: Path, stem: str, certificate: x509.Certificate, key: Key) -> None:
    """Write `stem.crt`, which everybody may read, and `stem.key`, which only its owner may read."""
    (directory / stem).parent.mkdir(parents=True, exist_ok=True)
    files.write_atomic(directory / f"{stem}.crt", pem(certificate), durable=True)
    files.write_atomic(directory / f"{stem}.key", key_pem(key), mode=0o600, durable=True)


def is_external(directory: Path, stem: str) -> bool:
    """Return whether a CA's key is kept elsewhere, so that kubeadm cannot sign with it."""
    return (directory / f"{stem}.crt").exists() and not (directory / f"{stem}.key").exists()


def certificates_in(text: bytes) -> list[x509.Certificate]:
    """Return at least one certificate of a PEM text, in the library's form. Raises ValueError."""
    return [certificate.for_library() for certificate in certificates.parse_pem(text)]


def read_certificates(path: Path) -> list[certificates.Certificate]:
    """Return at least one certificate of a file. Raises ConfigError."""
    try:
        return certificates.parse_pem(tls.read_pem(str(path)).encode())
    except StartupError as error:
        raise ConfigError(f"couldn't load the certificate file {path}: {error}") from error
    except ValueError as error:
        raise ConfigError(f"couldn't load the certificate file {path}: error reading {path}: {error}") from error


def read_key(path: Path) -> Key:
    """Return the private key of a file. Raises ConfigError."""
    try:
        key = tls.read_private_key(str(path))
    except StartupError as error:
        raise ConfigError(f"couldn't load the private key file {path}: {error}") from error
    if not isinstance(key, Key):
        formats = "RSA, ECDSA nor ML-DSA" if config.HAS_ML_DSA.is_in(version.minor()) else "RSA nor ECDSA"
        raise ConfigError(f"the private key file {path} is neither in {formats} format")
    return key


def load_certificate(path: Path) -> x509.Certificate:
    """Return the first certificate of a file, in the library's form. Raises ConfigError."""
    first = read_certificates(path)[0]
    try:
        return first.for_library()
    except ValueError as error:
        raise ConfigError(f"couldn't load the certificate file {path}: {error}") from error


def load_authority(directory: Path, stem: str) -> Authority:
    """Load a CA with its key. Raises ConfigError."""
    certificate = load_certificate(directory / f"{stem}.crt")
    try:
        return Authority(certificate, read_key(directory / f"{stem}.key"))
    except ConfigError as error:
        raise ConfigError(f"failure loading {stem} certificate authority: failed to load key: {error}") from error
