"""Runs the connections of a `tls.Context` on pyOpenSSL, where the OpenSSL of Python's `ssl` module is out of reach.

We need to replace OpenSSL's verification and to list the client CAs, and the `ssl` module offers neither. The context
still checks and holds its settings, and callers still get an `SSLObject` or an `SSLSocket`. Those two classes pass
every call to an inner object, and a `Connection` of this module takes its place.

This OpenSSL cannot be kept from verifying. So it trusts nothing, and whatever it finds is replaced by our own verdict.
Its callback does not get the certificates that a client has sent, so they are taken from the handshake's message.

pyOpenSSL uses the OpenSSL inside `cryptography`, which `fresh_randomness` keeps safe across forks.
"""

import contextlib
import functools
import re
import socket
import ssl
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, TypeVar

from cryptography.hazmat.bindings.openssl.binding import Binding
from OpenSSL import SSL, crypto

from kubette.component_base.crypto import tls_peers, tls_words
from kubette.kernel import callbacks, descriptors
from kubette.stdx import go_addresses

_T = TypeVar("_T")
_RECORD_BYTES_MAX = 1 << 14  # RFC 8446 §5.1
_CHUNK_BYTES = 1 << 16
_PARTIAL_WRITE = 1  # SSL_MODE_ENABLE_PARTIAL_WRITE
_NO_COMPRESSED_CERTIFICATES = 1 << 34  # SSL_OP_NO_RX_CERTIFICATE_COMPRESSION
_HANDSHAKE_RECORD = 22  # RFC 8446 §5.1
_CERTIFICATE_MESSAGE = b"\x0b"  # RFC 8446 §4
_DECODED_MAX = 256

_library: Any = Binding.lib
_ffi: Any = Binding.ffi
# This tells the callbacks which connection OpenSSL is working on.
_arrived: ContextVar["_Arrival | None"] = ContextVar("arrived", default=None)


class Counterpart:
    """Makes pyOpenSSL's counterpart of a context. Its attributes are the settings that a context does not show."""

    def __init__(self) -> None:
        self.pair = b""  # This is the chain and the key, in PEM.
        self.client_authorities = b""
        self.protocols: tuple[bytes, ...] = ()
        self._built: tuple[object, SSL.Context] | None = None

    def wrap_bio(
        self, context: ssl.SSLContext, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **kwargs: Any
    ) -> "Connection":
        # The rest stays in `incoming`, by whose size the event loop stops reading from a fast sender.
        wire = _Wire(lambda: incoming.read(_CHUNK_BYTES) or (b"" if incoming.eof else None), outgoing.write)
        return Connection(context, self._translate(context), wire, *args, **kwargs)

    def wrap_socket(self, context: ssl.SSLContext, sock: ssl.SSLSocket, *args: Any, **kwargs: Any) -> "Connection":
        """Wrap a socket, which must be a blocking one, with or without a timeout."""
        # These are the base class's methods, since the socket's own would encrypt.
        wire = _Wire(lambda: socket.socket.recv(sock, _CHUNK_BYTES), lambda data: socket.socket.sendall(sock, data))
        return Connection(context, self._translate(context), wire, *args, **kwargs)

    def forget_ciphers(self) -> None:
        """Note that the context's ciphers have changed. Comparing them for each connection would take too long."""
        self._built = None

    def _translate(self, context: ssl.SSLContext) -> SSL.Context:
        """Return the counterpart. A used one is frozen, so any change makes a new one."""
        own = self.pair, self.client_authorities, self.protocols
        stamp = own, context.minimum_version, context.maximum_version, context.options, context.verify_mode
        if self._built is None or self._built[0] != stamp:
            with _as_ssl_errors():
                self._built = stamp, self._build(context)
        return self._built[1]

    def _build(self, context: ssl.SSLContext) -> SSL.Context:
        built = SSL.Context(SSL.TLS_METHOD)
        built.set_options(context.options | _NO_COMPRESSED_CERTIFICATES)
        built.set_mode(SSL.MODE_RELEASE_BUFFERS)
        built.clear_mode(_PARTIAL_WRITE)
        # Python's negative versions stand for no limit, which is 0 here.
        built.set_min_proto_version(max(context.minimum_version, 0))
        built.set_max_proto_version(max(context.maximum_version, 0))
        ciphers = ":".join(each["name"] for each in context.get_ciphers() if each["protocol"] != "TLSv1.3")
        if not ciphers:  # OpenSSL refuses an empty list.
            built.set_min_proto_version(SSL.TLS1_3_VERSION)
        built.set_cipher_list(f"{ciphers or 'DEFAULT'}:@SECLEVEL={context.security_level}".encode())
        built.set_session_id(b"kubette")  # Without it, a server that verifies its clients cannot resume sessions.
        if self.pair:
            with descriptors.as_file(self.pair) as path:
                built.use_certificate_chain_file(path)
                built.use_privatekey_file(path)
        if self.client_authorities:
            with descriptors.as_file(self.client_authorities) as path:
                built.load_client_ca(path.encode())
        _replace_verification(built, is_required=context.verify_mode == ssl.CERT_REQUIRED)
        if protocols := self.protocols:
            built.set_alpn_protos(list(protocols))
            built.set_alpn_select_callback(
                lambda _, offered: next((each for each in protocols if each in offered), SSL.NO_OVERLAPPING_PROTOCOLS)
            )
        return built


@dataclass(slots=True)
class _Arrival:
    """The peer's message with its certificates, and the X509_V_ERR code that they have earned."""

    message: bytes = b""
    is_tls_1_3: bool = False
    verdict: int | None = None


def _replace_verification(built: SSL.Context, is_required: bool) -> None:
    built.set_verify_depth(0)  # OpenSSL's own chain does not count, so it should not cost much.
    mode = SSL.VERIFY_PEER | (SSL.VERIFY_FAIL_IF_NO_PEER_CERT if is_required else 0)
    on_message, on_finding = _callbacks()
    _library.SSL_CTX_set_msg_callback(built._context, on_message)  # noqa: SLF001
    _library.SSL_CTX_set_verify(built._context, mode, on_finding)  # noqa: SLF001


@functools.cache
def _callbacks() -> tuple[object, object]:
    """Return the two callbacks as C functions. If one of them raises an exception, its result is 0."""
    message_type = "void(int, int, int, const void *, size_t, SSL *, void *)"
    on_message = callbacks.permanent(message_type, _on_message, tls_peers.on_error)
    on_finding = callbacks.permanent("int(int, X509_STORE_CTX *)", _on_finding, tls_peers.on_error)
    return on_message, on_finding


def _on_message(is_sent: int, version: int, record_type: int, content: object, size: int, *_: object) -> None:
    if is_sent or record_type != _HANDSHAKE_RECORD or (arrival := _arrived.get()) is None:
        return
    message = _ffi.buffer(content, size)[:]
    if message.startswith(_CERTIFICATE_MESSAGE):
        arrival.message = message
        arrival.is_tls_1_3 = version >= SSL.TLS1_3_VERSION
        arrival.verdict = None


def _on_finding(_is_good: int, store: object) -> int:
    """Answer with our verdict on the whole chain, whatever OpenSSL has found in one of its certificates."""
    arrival = _arrived.get()
    if arrival is None or not arrival.message:
        _library.X509_STORE_CTX_set_error(store, tls_words.BAD_CERTIFICATE)
        return 0
    if arrival.verdict is None:
        arrival.verdict = tls_peers.on_certificates(_certificates_in(arrival.message, arrival.is_tls_1_3))
    _library.X509_STORE_CTX_set_error(store, arrival.verdict)
    return int(arrival.verdict == 0)


def _certificates_in(message: bytes, is_tls_1_3: bool) -> list[bytes]:
    """Take the certificates from a message that OpenSSL has found well-formed (RFC 8446 §4.4.2, RFC 5246 §7.4.2)."""

    def split(data: bytes, length_bytes: int) -> tuple[bytes, bytes]:
        end = length_bytes + int.from_bytes(data[:length_bytes])
        return data[length_bytes:end], data[end:]

    body, _ = split(message[1:], 3)
    if is_tls_1_3:
        _, body = split(body, 1)  # This skips the context of the request.
    entries, _ = split(body, 3)
    found = []
    while entries:
        certificate, entries = split(entries, 3)
        found.append(certificate)
        if is_tls_1_3:
            _, entries = split(entries, 2)  # This skips the certificate's extensions.
    return found


@dataclass(frozen=True, slots=True)
class _Certificate:
    der: bytes

    @staticmethod
    def of(certificate: crypto.X509) -> "_Certificate":
        return _Certificate(crypto.dump_certificate(crypto.FILETYPE_ASN1, certificate))

    @functools.lru_cache(_DECODED_MAX)  # noqa: B019 (the cache has a limit, and equal certificates share an entry)
    def get_info(self) -> dict[str, Any]:
        """Let the `ssl` module decode the certificate, so that `getpeercert` gives the same on both OpenSSLs."""
        with descriptors.as_file(ssl.DER_cert_to_PEM_cert(self.der).encode()) as path:
            return ssl._ssl._test_decode_cert(path)  # type: ignore[attr-defined, no-any-return]  # noqa: SLF001


@dataclass(frozen=True, slots=True)
class _Session:
    context: SSL.Context
    session: SSL.Session
    has_ticket: bool


@dataclass(frozen=True, slots=True)
class _Wire:
    """Carries encrypted bytes. `receive` returns None while there are none, and no bytes at the end of the stream."""

    receive: Callable[[], bytes | None]
    send: Callable[[bytes], object]


class Connection:
    """Has the methods of `_ssl._SSLSocket` that event loops, HTTP libraries and our own code use."""

    def __init__(
        self,
        context: ssl.SSLContext,
        built: SSL.Context,
        wire: _Wire,
        server_side: bool,
        server_hostname: str | None = None,
        *,
        owner: object = None,
        session: _Session | None = None,
    ) -> None:
        self.context = context
        self.server_side = server_side
        self.server_hostname = server_hostname
        self._wire = wire
        self._is_established = False
        self._has_read = False
        self._may_hold_records = False
        self._arrival = _Arrival()
        self._tls = SSL.Connection(built)
        if server_side:
            self._tls.set_accept_state()
            return
        self._tls.set_connect_state()
        if server_hostname is not None:
            self._ask_for(server_hostname)
        if session is not None and session.context is built:
            self._tls.set_session(session.session)

    def _ask_for(self, name: str) -> None:
        """Tell the server which name we want. An address is never sent (RFC 6066 §3)."""
        if not name or name.startswith("."):  # The `ssl` module refuses these too.
            raise ValueError("server_hostname cannot be an empty string or start with a leading dot.")
        if go_addresses.ip_or_none(name) is None:
            self._tls.set_tlsext_host_name(name.encode())

    def do_handshake(self) -> None:
        token = _arrived.set(self._arrival)
        try:
            self._run(self._tls.do_handshake)
        finally:
            _arrived.reset(token)
        self._arrival.message = b""
        self._is_established = True

    def read(self, size: int, buffer: Any = None) -> bytes | int:
        if buffer is None:
            return self._read(size)
        with memoryview(buffer) as view:
            data = self._read(min(size, len(view)) if size > 0 else len(view))
            view[: len(data)] = data
        return len(data)

    def _read(self, size: int) -> bytes:
        try:
            data = self._run(self._tls.recv, min(size, _RECORD_BYTES_MAX)) if size else b""
        except ssl.SSLZeroReturnError:
            if self._tls.get_shutdown() != SSL.RECEIVED_SHUTDOWN:
                raise
            return b""
        self._has_read = True
        return data

    def write(self, data: bytes) -> int:
        return self._run(self._tls.send, data) if len(data) else 0

    def pending(self) -> int:
        """Tell the event loop whether bytes are waiting.

        uvloop reads only while this or its own buffer shows bytes, and pyOpenSSL does not count undecrypted ones.
        """
        return self._tls.pending() or int(self._may_hold_records)

    def shutdown(self) -> None:
        # The first call sends our close_notify, and the second one looks for the other end's.
        self._run(lambda: self._tls.shutdown() or self._tls.shutdown())

    def _run(self, call: Callable[..., _T], *args: object) -> _T:
        """Repeat a call until it has all the bytes that it needs, and send what it produces."""
        while True:
            try:
                result = call(*args)
            except SSL.WantReadError:
                self._may_hold_records = False
            except SSL.Error as error:
                with contextlib.suppress(OSError):
                    self._flush()  # An alert tells the other end why.
                raise _ssl_error(error) from None
            else:
                self._flush()
                return result
            self._flush()
            self._feed()

    def _feed(self) -> None:
        data = self._wire.receive()
        if data is None:
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete (read)")
        if data:
            self._tls.bio_write(data)
            self._may_hold_records = True
        else:
            self._tls.bio_shutdown()

    def _flush(self) -> None:
        try:
            while True:
                data = self._tls.bio_read(_CHUNK_BYTES)
                self._wire.send(data)
                if len(data) < _CHUNK_BYTES:
                    return
        except SSL.WantReadError:
            pass

    def getpeercert(self, binary_form: bool = False) -> bytes | dict[str, Any] | None:
        if not self._is_established:
            raise ValueError("handshake not done yet")
        if (shown := self._tls.get_peer_certificate()) is None:
            return None
        certificate = _Certificate.of(shown)
        return certificate.der if binary_form else dict(certificate.get_info())

    def get_verified_chain(self) -> list[_Certificate]:
        return [_Certificate.of(each) for each in self._tls.get_verified_chain() or ()]

    def get_unverified_chain(self) -> list[_Certificate]:
        chain = self._tls.get_peer_cert_chain()
        if chain is None:
            return []
        # A server's OpenSSL keeps the leaf apart from the chain.
        leaf = self._tls.get_peer_certificate() if self.server_side else None
        return [_Certificate.of(each) for each in (leaf, *chain) if each is not None]

    @property
    def session(self) -> _Session | None:
        if (session := self._tls.get_session()) is None:
            return None
        # pyOpenSSL does not show tickets, but a server sends them before its first data.
        return _Session(self._tls.get_context(), session, has_ticket=self._has_read)

    @property
    def session_reused(self) -> bool:
        return bool(_library.SSL_session_reused(self._tls._ssl))  # noqa: SLF001

    def version(self) -> str | None:
        return self._tls.get_protocol_version_name() if self._is_established else None

    def cipher(self) -> tuple[str, str | None, int | None] | None:
        name = self._tls.get_cipher_name()
        return (name, self._tls.get_cipher_version(), self._tls.get_cipher_bits()) if name else None

    def compression(self) -> None:
        return None

    def selected_alpn_protocol(self) -> str | None:
        return self._tls.get_alpn_proto_negotiated().decode() or None


@contextlib.contextmanager
def _as_ssl_errors() -> Iterator[None]:
    try:
        yield
    except SSL.Error as error:
        raise _ssl_error(error) from None


def _ssl_error(error: SSL.Error) -> ssl.SSLError:
    """Return what the `ssl` module raises in the same situation."""
    if isinstance(error, SSL.ZeroReturnError):
        return ssl.SSLZeroReturnError(ssl.SSL_ERROR_ZERO_RETURN, "TLS/SSL connection has been closed (EOF)")
    result: ssl.SSLError
    if isinstance(error, SSL.SysCallError):
        result = ssl.SSLEOFError(ssl.SSL_ERROR_EOF, "EOF occurred in violation of protocol")
        result.reason = "UNEXPECTED_EOF_WHILE_READING"
        return result
    text = error.args[0][-1][2] if error.args and error.args[0] else "unknown error"
    # OpenSSL has reworded the alerts of SSL 3, and Python keeps their first names.
    reason = re.sub(r"\W", "_", re.sub(r"^(ssl/)?tls alert", "sslv3 alert", text)).upper()
    result = ssl.SSLError(ssl.SSL_ERROR_SSL, f"[SSL: {reason}] {text}")
    result.library = "SSL"
    result.reason = reason
    return result
