"""Checks a certificate that is already on the disk before kubeadm uses it.

Upstream has two rules. `kubeadm init` checks the chain (cmd/phases/init/certs.go). `kubeadm join` also checks the
names, unless the CA is external (phases/certs/certlist.go).
"""

from collections.abc import Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.crypto.go_x509 import chains, host_names
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.kubeadm.certificates import pki
from kubette.kubeadm.configuration.config import ConfigError
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)


def check(directory: Path, leaf: pki.Leaf, is_joining: bool, now: float | None = None) -> None:
    """Raise ConfigError if the certificate cannot be used."""
    now = SYSTEM_CLOCK.wall() if now is None else now
    path = directory / f"{leaf.stem}.crt"
    try:
        chain = pki.read_certificates(path)
    except ConfigError as error:
        raise ConfigError(f"failure loading {leaf.stem} certificate: {error}") from error
    warn_of_dates(leaf.stem, chain[0], now)
    refusal = f'failed to write or validate certificate "{leaf.stem.replace("/", "-")}"'
    if problem := chain_problem(chain, pki.read_certificates(directory / f"{leaf.authority}.crt")[0], now):
        if is_joining:
            raise ConfigError(f"{refusal}: certificate {leaf.stem} is not signed by corresponding CA")
        raise ConfigError(f"[certs] certificate {leaf.stem} not signed by CA certificate {leaf.authority}: {problem}")
    mismatches = [mismatch for name in leaf.sans if (mismatch := host_names.mismatch(chain[0], name))]
    if not mismatches or pki.is_external(directory, leaf.authority):
        return
    problem = f"certificate {leaf.stem} is invalid: {mismatches[0]}"
    if is_joining:
        raise ConfigError(f"{refusal}: {problem}")
    # Upstream is silent here, and its users wonder why their new name has no effect.
    log.line("W", f"[certs] WARNING: {problem}; move {path} and its key away to get a new one")


def chain_problem(chain: Sequence[Certificate], root: Certificate, now: float) -> str:
    """Return why a CA does not vouch for the first certificate of a file, or an empty string if it does.

    As upstream, only the first certificate of the CA's file counts.
    """
    try:
        chains.verify(chain, chains.Pool([root]), now)
    except chains.Untrusted as error:
        return str(error)
    return ""


def warn_of_dates(name: str, certificate: Certificate, now: float) -> None:
    if certificate.not_before <= now <= certificate.not_after:
        return
    state = "is not valid yet" if now < certificate.not_before else "has expired"
    period = f"NotBefore: {_time(certificate.not_before)}, NotAfter: {_time(certificate.not_after)}"
    log.line("W", f"WARNING: could not validate bounds for certificate {name}: the certificate {state}: {period}")


def _time(seconds: int) -> str:
    return chains.time_text(seconds).replace("T", " ").replace("Z", " +0000 UTC")
