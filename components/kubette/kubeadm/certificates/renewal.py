"""Reads and renews certificates, in files of their own or inside kubeconfigs (upstream: phases/certs/renewal).

A renewed certificate keeps its subject, names and uses, but gets a new key. CAs are never renewed, because everything
that trusts them would have to change at the same moment.
"""

import base64
import datetime
import os
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509

from kubette.kubeadm.certificates import expiration, pki
from kubette.kubeadm.certificates.expiration import Finding, Managed
from kubette.kubeadm.certificates.kubeconfigs import Kubeconfig
from kubette.kubeadm.configuration import config
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx import files, go_yaml, input_files


@dataclass(frozen=True, slots=True)
class Place:
    """The directories that hold this machine's certificates."""

    certificates: Path
    kubernetes_dir: Path

    def read(self, managed: Managed) -> x509.Certificate | None:
        """Return a certificate, or None if it is missing. Raises ConfigError if it cannot be read."""
        if not managed.in_kubeconfig:
            path = self.certificates / f"{managed.stem}.crt"
            return pki.load_certificate(path) if path.exists() else None
        path = self.kubernetes_dir / managed.name
        if not path.exists():
            return None
        try:
            user = _current_user(go_yaml.load(input_files.read(path)))
            return pki.certificates_in(base64.b64decode(user["client-certificate-data"]))[0]
        except (KeyError, StopIteration, TypeError, ValueError) as error:
            raise ConfigError(
                f"failed to load kubeconfig file {path}: it embeds no client certificate ({error})"
            ) from error

    def write(self, managed: Managed, certificate: x509.Certificate, key: pki.Key, authority: x509.Certificate) -> None:
        """Replace a certificate and its key, and keep the key's owner. A kubeconfig also gets the current CA."""
        path = (
            self.kubernetes_dir / managed.name if managed.in_kubeconfig else self.certificates / f"{managed.stem}.key"
        )
        owner = path.stat() if path.exists() else None
        if managed.in_kubeconfig:
            self._write_kubeconfig(path, certificate, key, authority)
        else:
            pki.write_pair(self.certificates, managed.stem, certificate, key)
        if owner:
            os.chown(path, owner.st_uid, owner.st_gid)

    @staticmethod
    def _write_kubeconfig(path: Path, certificate: x509.Certificate, key: pki.Key, authority: x509.Certificate) -> None:
        document = go_yaml.load(input_files.read(path))
        user = _current_user(document)
        user["client-certificate-data"] = base64.b64encode(pki.pem(certificate)).decode()
        user["client-key-data"] = base64.b64encode(pki.key_pem(key)).decode()
        for cluster in document["clusters"]:
            cluster["cluster"]["certificate-authority-data"] = base64.b64encode(pki.pem(authority)).decode()
        files.write_atomic(path, go_yaml.dump(document), mode=0o600, durable=True)

    def is_external(self, authority: str) -> bool:
        return pki.is_external(self.certificates, authority)


def _current_user(document: Kubeconfig) -> dict[str, str]:
    current = next(c["context"] for c in document["contexts"] if c["name"] == document["current-context"])
    return next(u["user"] for u in document["users"] if u["name"] == current["user"])


def findings(place: Place, with_etcd: bool = True) -> tuple[list[Finding], list[Finding]]:
    """Return the expiry of this machine's leaf certificates, and that of its CAs."""
    leaves = []
    for managed in expiration.managed(with_etcd):
        found = place.read(managed)
        expires = found.not_valid_after_utc if found else None
        leaves.append(Finding(managed.name, managed.authority_name, expires, place.is_external(managed.authority)))
    authorities = []
    for stem, name in expiration.AUTHORITY_NAMES.items():
        if stem == "etcd/ca" and not with_etcd:
            continue
        path = place.certificates / f"{stem}.crt"
        expires = pki.load_certificate(path).not_valid_after_utc if path.exists() else None
        authorities.append(Finding(name, "", expires, place.is_external(stem)))
    return leaves, authorities


def renew(
    place: Place,
    chosen: list[Managed],
    now: datetime.datetime,
    say: Callable[[str], None],
    validity: datetime.timedelta = pki.LEAF_VALIDITY,
    algorithm: str = config.ENCRYPTION_ALGORITHMS[0],
) -> None:
    """Renew the chosen certificates that exist, and report on each. Raises ConfigError if a CA is unusable."""
    found = {managed: place.read(managed) for managed in chosen}
    keys = iter(pki.new_keys(sum(certificate is not None for certificate in found.values()), algorithm))
    for managed, certificate in found.items():
        if certificate is None:
            say(f"MISSING! {managed.long_name}")
        elif place.is_external(managed.authority):
            say(f"Detected external {managed.authority}, {managed.long_name} can't be renewed")
        else:
            renew_one(place, managed, certificate, next(keys), now, validity)
            say(f"{managed.long_name} renewed")


def renew_one(
    place: Place,
    managed: Managed,
    certificate: x509.Certificate,
    key: pki.Key,
    now: datetime.datetime,
    validity: datetime.timedelta,
) -> None:
    authority = pki.load_authority(place.certificates, managed.authority)
    place.write(managed, pki.renewed(certificate, key, authority, now, validity), key, authority.certificate)
