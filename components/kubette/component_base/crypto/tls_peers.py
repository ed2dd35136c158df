"""Lets `go_x509` judge the certificates of a connection's other end, as Go's crypto/tls does.

OpenSSL does the handshake, in which the peer proves that it has the key of its first certificate. It has no say in
whether that certificate is trusted. When the certificates arrive, it calls `on_certificates`, which finds the
`Handshake` that is running and asks that.
"""

import contextlib
import ssl
import threading
from collections.abc import Callable, Iterable, Sequence
from contextvars import ContextVar

from kubette.component_base.crypto.go_x509 import certificates, chains, keys
from kubette.component_base.crypto.go_x509.certificates import Certificate
from kubette.component_base.crypto.tls_words import BAD_CERTIFICATE, Refused
from kubette.stdx import input_files

RSA_BITS_MAX = 8192  # Go refuses a larger key before it spends time on its signatures.
REMEMBERED_BYTES_MAX = 8 << 20

_running: ContextVar["Handshake | None"] = ContextVar("handshake", default=None)


class Trust:
    """Collects the certificates that a context trusts."""

    def __init__(self) -> None:
        self._roots = chains.Pool()
        self._unread: list[str] = []

    def add(self, more: Iterable[Certificate]) -> None:
        self._roots = chains.Pool((*self._roots, *more))

    def add_on_demand(self, paths: Iterable[str]) -> None:
        """Trust the certificates in these files, which are read only if a peer has to be judged."""
        self._unread = [*self._unread, *paths]

    @property
    def roots(self) -> chains.Pool:
        if self._unread:
            self.add(certificates.readable_in(b"\n".join(map(_content, self._unread))))
            self._unread = []
        return self._roots


def _content(path: str) -> bytes:
    with contextlib.suppress(OSError):  # Go passes over a file of the system that it cannot read.
        return input_files.read(path)
    return b""


class Intermediates:
    """Remembers what each peer has sent after its own certificate, because a resumed session has only that one.

    They are judged again. A session whose intermediates have been forgotten is judged without them.
    """

    def __init__(self) -> None:
        self._after: dict[bytes, tuple[bytes, ...]] = {}  # The oldest entry is first.
        self._bytes = 0
        self._lock = threading.Lock()  # It guards both. The threads of an image pull share a context.

    def remember(self, peer: "Peer") -> None:
        """Call this only when the peer has proven its key, or anybody could replace another's intermediates."""
        own, *others = (each.encoded for each in peer.sent)
        if not others:
            return
        with self._lock:
            self._forget(own)
            self._after[own] = tuple(others)
            self._bytes += sum(map(len, (own, *others)))
            while self._bytes > REMEMBERED_BYTES_MAX:
                self._forget(next(iter(self._after)))

    def _forget(self, own: bytes) -> None:
        if others := self._after.pop(own, None):
            self._bytes -= sum(map(len, (own, *others)))

    def after(self, own: bytes) -> tuple[bytes, ...]:
        return self._after.get(own, ())


class Peer:
    """The certificates that the other end has sent. It is not known yet whether anybody trusts them.

    Raises Refused for certificates that Go's TLS would not even show to a program.
    """

    def __init__(self, encoded: Sequence[bytes], is_client: bool) -> None:
        self.sent = tuple(_read(each, is_client) for each in encoded)
        self.certificate = self.sent[0]
        self.is_client = is_client
        self._second = 0
        self._problems: dict[chains.Pool, str] = {}  # These are the verdicts of that second.

    def verify(self, roots: chains.Pool, now: float, host: str = "") -> chains.Chain:
        """Return the chain that vouches for the peer. Raises Untrusted."""
        usage = chains.CLIENT_AUTH if self.is_client else chains.SERVER_AUTH
        return chains.verify(self.sent, roots, now, usage, host)

    def problem(self, roots: chains.Pool, now: float) -> str:
        """Return why the roots do not vouch for the peer, or an empty string if they do.

        A server can ask this for each request. Dates have whole seconds, so a verdict is kept for its second.
        """
        if int(now) != self._second:
            self._second = int(now)
            self._problems.clear()
        if roots not in self._problems:
            try:
                self.verify(roots, now)
                self._problems[roots] = ""
            except chains.Untrusted as error:
                self._problems[roots] = str(error)
        return self._problems[roots]

    def check_key(self) -> None:
        """Raise Refused if Go would not take the peer's key as proof in a handshake."""
        key = self.certificate.key
        if key.kind not in (keys.RSA, keys.ECDSA, keys.ED25519):
            if self.is_client:
                raise Refused(f"tls: client certificate contains an unsupported public key of type {key.go_type}")
            raise Refused(f"tls: server's certificate contains an unsupported type of public key: {key.go_type}")
        if key.kind == keys.RSA and (problem := keys.rsa_problem(key)):
            raise Refused(f"tls: invalid signature by the {_role(self.is_client)} certificate: {problem}")


def _role(is_client: bool) -> str:
    return "client" if is_client else "server"


def _read(encoded: bytes, is_client: bool) -> Certificate:
    try:
        certificate = certificates.parse(encoded)
    except ValueError as error:
        what = "client certificate" if is_client else "certificate from server"
        raise Refused(f"tls: failed to parse {what}: {error}") from None
    if certificate.key.modulus.bit_length() > RSA_BITS_MAX:
        raise Refused(f"tls: {_role(is_client)} sent certificate containing RSA key larger than {RSA_BITS_MAX} bits")
    return certificate


class Handshake:
    """Brings the certificates of one connection to its judge, which raises Refused or returns the peer."""

    def __init__(self, judge: Callable[[Sequence[bytes]], Peer]) -> None:
        self._judge = judge
        self._failure: BaseException | None = None
        self.peer: Peer | None = None

    def run(self, step: Callable[[], object]) -> None:
        """Take a step of the handshake. If the judge has failed, its error replaces OpenSSL's."""
        token = _running.set(self)
        try:
            step()
        except ssl.SSLError:
            if self._failure is None:
                raise
        finally:
            _running.reset(token)
        if self._failure is not None:
            raise self._failure

    def judge(self, encoded: Sequence[bytes]) -> None:
        """Judge the certificates now. Raises Refused."""
        self.peer = None
        self.peer = self._judge(encoded)

    def verdict(self, encoded: Sequence[bytes]) -> int:
        """Judge the certificates from inside OpenSSL, where nothing may be raised. `run` raises it afterwards."""
        try:
            self.judge(encoded)
        except BaseException as error:
            self.fail(error)
            return error.verify_code if isinstance(error, Refused) else BAD_CERTIFICATE
        return 0

    def fail(self, error: BaseException) -> None:
        """Make `run` raise this error. A refusal never hides another error, which may be its cause or a Ctrl-C."""
        if self._failure is None or not isinstance(error, Refused):
            self._failure = error


def on_certificates(encoded: Sequence[bytes]) -> int:
    """Return 0 if the handshake may go on, or else the X509_V_ERR code from which OpenSSL chooses its alert."""
    handshake = _running.get()
    if handshake is None:  # This is a renegotiation, or a handshake that nobody has asked for.
        return BAD_CERTIFICATE
    return handshake.verdict(encoded)


def on_error(error: BaseException) -> None:
    """Take an exception that has ended one of OpenSSL's callbacks, such as that of a Ctrl-C, to the handshake."""
    handshake = _running.get()
    if handshake is None:
        raise error  # No caller can be reached from here, so Python prints it.
    handshake.fail(error)
