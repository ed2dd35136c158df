"""Renews, from the host, the certificates on a cluster's machines that have expired by its clock.

On a running cluster, renewal is the administrator's job. A stopped cluster could not start with expired certificates,
and its clock cannot be turned back, so `kubette up` renews them. A certificate is stored as PEM in a file, or as
base64-encoded PEM in a kubeconfig. Each is replaced in place, and keeps its key.
"""

import base64
import contextlib
import datetime
import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes

from kubette.cluster.access.credentials import is_issued_by
from kubette.cluster.errors import CommandError
from kubette.cluster.provision import hard_way_certificates
from kubette.component_base.crypto import private_keys
from kubette.kubeadm.certificates import pki
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx import files, go_pem, input_files

PLACES = (
    "etc/kubernetes/*.conf",
    "etc/kubernetes/pki/**/*",
    "etc/etcd/*",
    "var/lib/kubernetes/*",
    "var/lib/kubelet/*",
    "var/lib/kube-proxy/*",
    "etc/hollow-nodes/kubeconfig",
    "root/.kube/config",
    "home/*/.kube/config",
)
KUBELETS = "var/lib/kubelet/pki/kubelet-client-current.pem"
# what "-----BEGIN CERTIFICATE-----" is in base64
_ENCODED = re.compile(rb"(?<=-data: )LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0t[\w+/=]+")

Certificate = x509.Certificate


def ended(cluster_dir: layout.Layout) -> list[Certificate]:
    now = cluster_now(cluster_dir)
    return [each for each in certificates(_files(cluster_dir, cluster_dir.load())) if each.not_valid_after_utc < now]


def renew(cluster_dir: layout.Layout, cluster: spec.Cluster) -> int:
    """Renew a stopped cluster's expired certificates, unless their CA is external. Return how many there were."""
    contents = _files(cluster_dir, cluster)
    now = cluster_now(cluster_dir)
    found = certificates(contents)
    # One that ends before it begins has not aged. Somebody made it so, for example to practise the repair.
    expired = {each for each in found if each.not_valid_before_utc <= each.not_valid_after_utc < now}
    if not expired:
        return 0
    anew: dict[Certificate, Certificate] = {}
    # An intermediate CA renews what it has signed, but not itself.
    for authority in filter(pki.is_authority, found):
        family = [each for each in found if is_issued_by(each, authority)]
        due = [each for each in family if each in expired]
        key = _key_of(authority, contents) if due else None
        if due and key is None and cluster.style == "systemd" and _is_of_hard_way(authority):
            # This CA's key was discarded after signing. It gets a new key, so all its certificates must be signed
            # again.
            key = pki.new_keys(1)[0]
            due = family
        if key is not None:
            anew |= {
                each: _signed(each, key.public_key() if each == authority else each.public_key(), authority, key, now)
                for each in due
            }
    for path, content in contents.items():
        if (changed := _replaced(content, anew)) != content:
            _write(path, changed)
    return len(anew)


def cluster_now(cluster_dir: layout.Layout) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(clocks.now(cluster_dir), datetime.UTC)


def _files(cluster_dir: layout.Layout, cluster: spec.Cluster) -> dict[Path, bytes]:
    """Read the files that may hold certificates. Links are skipped, because their targets are the machine's paths."""
    contents = {}
    for machine in cluster.machines:
        root = cluster_dir.machine_root(machine.name).resolve()
        paths = [path for pattern in PLACES for path in root.glob(pattern)]
        with contextlib.suppress(OSError):
            paths.append((root / KUBELETS).with_name((root / KUBELETS).readlink().name))
        for path in paths:
            with contextlib.suppress(OSError, RuntimeError):  # RuntimeError means a symlink loop.
                if path.resolve() == path and path.is_file():
                    contents[path] = input_files.read(path)
    return contents


def _blocks(content: bytes) -> Iterator[go_pem.Block]:
    yield from go_pem.blocks(content)
    for encoded in _ENCODED.findall(content):
        with contextlib.suppress(ValueError):
            yield from go_pem.blocks(base64.b64decode(encoded))


def certificates(contents: Mapping[Path, bytes]) -> list[Certificate]:
    found = []
    for block in dict.fromkeys(block for content in contents.values() for block in _blocks(content)):
        with contextlib.suppress(ValueError):  # It may be a key.
            found += pki.certificates_in(block.encoded())
    return found


def _is_of_hard_way(authority: Certificate) -> bool:
    return authority.subject.rfc4514_string().removeprefix("CN=") in hard_way_certificates.AUTHORITIES.values()


def _key_of(authority: Certificate, contents: Mapping[Path, bytes]) -> pki.Key | None:
    for content in (content for path, content in contents.items() if path.suffix == ".key"):
        with contextlib.suppress(ValueError):
            key = private_keys.load(content)
            if (
                isinstance(key, (rsa.RSAPrivateKey, ec.EllipticCurvePrivateKey))
                and key.public_key() == authority.public_key()
            ):
                return key
    return None


def _signed(
    old: Certificate, public: CertificatePublicKeyTypes, authority: Certificate, key: pki.Key, now: datetime.datetime
) -> Certificate:
    """Sign a certificate again. It is valid from the CA's start, because the host's clock is behind the cluster's."""
    end = now + (pki.CA_VALIDITY if pki.is_authority(old) else pki.LEAF_VALIDITY)
    builder = x509.CertificateBuilder(authority.subject, old.subject, public, x509.random_serial_number())
    builder = builder.not_valid_before(authority.not_valid_before_utc).not_valid_after(end)
    for extension in old.extensions:
        value = extension.value
        # An identifier changes only with its key, because another program may have derived it in another way.
        if isinstance(value, x509.SubjectKeyIdentifier) and public != old.public_key():
            value = x509.SubjectKeyIdentifier.from_public_key(public)
        elif isinstance(value, x509.AuthorityKeyIdentifier) and key.public_key() != authority.public_key():
            value = x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key())
        builder = builder.add_extension(value, extension.critical)
    return builder.sign(key, hashes.SHA256())


def _replaced(content: bytes, anew: Mapping[Certificate, Certificate]) -> bytes:
    for old, new in anew.items():
        content = content.replace(pki.pem(old), pki.pem(new))

    def in_base64(encoded: re.Match[bytes]) -> bytes:
        try:
            return base64.b64encode(_replaced(base64.b64decode(encoded[0]), anew))
        except ValueError:
            return encoded[0]

    return _ENCODED.sub(in_base64, content)


def _write(path: Path, content: bytes) -> None:
    try:
        before = path.stat()
        files.write_atomic(path, content, before.st_mode & 0o777, durable=True)
        if os.geteuid() == 0:
            os.chown(path, before.st_uid, before.st_gid)
    except OSError as error:
        raise CommandError(f"cannot renew the certificate in {path}: {error.strerror}") from error
