"""Lets a server finish the handshake with any client, and judge its certificate for each request.

Kubernetes' servers work like that. A client whose certificate is refused gets 401, and the server logs why. The
connection hides such a certificate from `getpeercert`, so code that does not know of this module sees a client without
one.
"""

import os
import ssl
from dataclasses import dataclass
from typing import Any

from kubette.component_base import logs
from kubette.component_base.crypto import tls
from kubette.component_base.crypto.go_x509 import certificates, chains
from kubette.component_base.crypto.tls_peers import Peer
from kubette.component_base.run import StartupError
from kubette.stdx.clock import SYSTEM_CLOCK

log = logs.logger(__name__)

RELOAD_PERIOD_S = 1.0


@dataclass(frozen=True, slots=True)
class Refusal:
    der: bytes
    reason: str

    def __str__(self) -> str:
        """Name the certificate as upstream's x509 authenticator does."""
        try:
            certificate = certificates.parse(self.der)
        except ValueError:
            return self.reason
        own = certificate.extensions.subject_key_id.hex(":").upper()
        issuers = certificate.extensions.authority_key_id.hex(":").upper()
        return f"verifying certificate SN={certificate.serial_text}, SKID={own}, AKID={issuers} failed: {self.reason}"


def refusal_of(connection: ssl.SSLObject | None) -> Refusal | None:
    """Return why the CAs of a connection's context do not vouch for its client at this moment."""
    if not isinstance(connection, _Connection) or (peer := connection.peer) is None:
        return None
    assert isinstance(connection.context, Context), connection.context
    problem = peer.problem(connection.context.trust.roots, SYSTEM_CLOCK.wall())
    return Refusal(peer.certificate.encoded, problem) if problem else None


class _Connection(tls.Connection):
    def getpeercert(self, binary_form: bool = False) -> Any:
        shown = super().getpeercert(binary_form)
        return shown if self.peer and not refusal_of(self) else None


class Context(tls.Context):
    """A server's context for one event loop."""

    sslobject_class = _Connection

    def check_trust(self, peer: Peer, host: str) -> None:
        """Let everybody in, because each request is judged later."""


class Authorities:
    """The CAs in a file, which is read again when it changes (upstream: DynamicFileCAContent). Raises StartupError."""

    def __init__(self, path: str, purpose: str = "client-ca-bundle") -> None:
        self._path = path
        self._purpose = purpose
        self._stamp = self._read_stamp()
        self._roots = self._read()
        self._looked_at = SYSTEM_CLOCK.monotonic()

    def roots(self) -> chains.Pool:
        """Return the present CAs. The last ones stay in force while the file is gone or broken."""
        now = SYSTEM_CLOCK.monotonic()
        if now - self._looked_at >= RELOAD_PERIOD_S:
            self._looked_at = now
            self._refresh()
        return self._roots

    def _refresh(self) -> None:
        stamp = self._read_stamp()
        if stamp == self._stamp:
            return
        self._stamp = stamp
        try:
            self._roots = self._read()
        except StartupError as error:
            log.warning("Kept the previous CA bundle", err=error)
        else:
            log.v(2, "Loaded a new CA Bundle and Verifier", name=f"{self._purpose}::{self._path}")

    def _read(self) -> chains.Pool:
        return chains.Pool(certificates.parse_pem(tls.read_client_authorities(self._path, self._purpose).encode()))

    def _read_stamp(self) -> tuple[int, ...]:
        try:
            status = os.stat(self._path)
        except OSError:
            return ()
        return status.st_ino, status.st_ctime_ns, status.st_size
