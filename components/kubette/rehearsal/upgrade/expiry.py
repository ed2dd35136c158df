"""Finds the certificates that have expired or soon will."""

from collections.abc import Iterator

from kubette.apimachinery import timestamps
from kubette.component_base.crypto.go_x509 import certificates
from kubette.kubeadm.certificates import expiration
from kubette.rehearsal.findings import Finding, Severity
from kubette.rehearsal.upgrade.inventory import Inventory
from kubette.stdx.mappings import get_in

_DAY_S = 24 * 3600
_LEAF_WARNING_S = 60 * _DAY_S
_AUTHORITY_WARNING_S = 365 * _DAY_S  # The certificates that an upgrade renews last this long.
_PUBLISHED = "extension-apiserver-authentication"
_PUBLISHED_KEYS = {"ca": "client-ca-file", "front-proxy-ca": "requestheader-client-ca-file"}
_ROTATE = "Replace the CA and all that it has signed. No upgrade renews a CA."


def findings(inventory: Inventory, directory: str, now: float) -> Iterator[Finding]:
    """Check the CAs that the API server publishes, and the certificates in `directory` of each archive."""
    for stem, key in _PUBLISHED_KEYS.items():
        pem = get_in(inventory.config_map(_PUBLISHED), "data", key) or ""
        yield from _of_authority(stem, pem.encode(), now)
    for node in inventory.control_planes:
        files = node.archive.files if node.archive else {}
        for stem in expiration.AUTHORITY_NAMES:
            yield from _of_authority(stem, files.get(f"{directory}/{stem}.crt", b""), now)
        for leaf in expiration.MANAGED:
            chain = certificates.readable_in(files.get(f"{directory}/{leaf.file_name}", b""))
            if not chain or chain[0].not_after > now + _LEAF_WARNING_S:
                continue
            change = f"Run `kubeadm certs renew all` on {node.name}, and restart its static pods."
            if chain[0].not_after > now:
                change = f"kubeadm's upgrade renews it, if that comes in time. {change.replace('Run', 'Otherwise run')}"
            what = f"The certificate {leaf.name} on {node.name}"
            yield _finding(f"{node.name}/{leaf.name}", what, chain[0].not_after, now, change)


def _of_authority(stem: str, pem: bytes, now: float) -> Iterator[Finding]:
    # During a rotation, the file has the old CA and the new one.
    end = max((one.not_after for one in certificates.readable_in(pem)), default=None)
    if end is not None and end < now + _AUTHORITY_WARNING_S:
        name = expiration.AUTHORITY_NAMES[stem]
        yield _finding(name, f"The certificate authority {name}", end, now, _ROTATE)


def _finding(subject: str, what: str, end: float, now: float, change: str) -> Finding:
    day = timestamps.format_time(end).partition("T")[0]
    if end <= now:
        return Finding(Severity.FAILS, "expired-certificate", subject, f"{what} expired on {day}.", change)
    return Finding(Severity.NOTE, "expiring-certificate", subject, f"{what} expires on {day}.", change)
