"""Runs the connections of a `tls.Context` on the OpenSSL inside `cryptography`.

We need to replace OpenSSL's verification and to list the client CAs, and the `ssl` module offers neither. But event
loops and HTTP libraries take only that module's classes. `SSLObject` and `SSLSocket` pass every call to an inner
object, so a `Connection` of this module takes its place.

This OpenSSL cannot be kept from verifying. So it trusts nothing, and whatever it finds is replaced by our own verdict.

The bindings are called directly. pyOpenSSL wraps the same ones, but it raises several exceptions for each record, and
its import would slow down every command. `fresh_randomness` keeps this OpenSSL safe across forks.
"""

import contextlib
import functools
import re
import socket
import ssl
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from cryptography.hazmat.bindings.openssl.binding import Binding

from kubette.component_base.crypto import tls_peers, tls_words
from kubette.kernel import callbacks, descriptors
from kubette.stdx import go_addresses

_CIPHERS = "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES:!AESCCM"  # for TLS 1.2
# Like Go, send key shares for the post-quantum hybrid and for X25519. The configuration of some hosts puts P-384 first,
# which more than doubles the CPU time of a handshake.
_GROUPS = b"*X25519MLKEM768/*X25519:P-256:P-384:P-521"
_SECURITY_LEVEL = "@SECLEVEL=1"  # Go takes an RSA key of 1024 bits, and so does OpenSSL at this level.
_RECORD_BYTES_MAX = 1 << 14  # RFC 8446 §5.1
_CHUNK_BYTES = 1 << 16  # OpenSSL's buffers never shrink, so they get no more than this at once.
_NO_COMPRESSED_CERTIFICATES = 1 << 34  # SSL_OP_NO_RX_CERTIFICATE_COMPRESSION
_HANDSHAKE_RECORD = 22  # RFC 8446 §5.1
_CERTIFICATE_MESSAGE = b"\x0b"  # RFC 8446 §4
_UNEXPECTED_EOF = "UNEXPECTED_EOF_WHILE_READING"

_library: Any = Binding.lib
_ffi: Any = Binding.ffi
_new_buffer = _ffi.new_allocator(should_clear_after_alloc=False)
_VERIFY_MODES = {
    ssl.CERT_OPTIONAL: _library.SSL_VERIFY_PEER,
    ssl.CERT_REQUIRED: _library.SSL_VERIFY_PEER | _library.SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
}
# This tells the callbacks whose handshake OpenSSL is working on.
_shaking: ContextVar["_Handshake | None"] = ContextVar("shaking", default=None)


class Engine:
    """OpenSSL's counterpart of a context. It holds the settings that the context cannot be asked for."""

    def __init__(self) -> None:
        self.protocols: tuple[bytes, ...] = ()  # for ALPN, with the preferred one first
        self._ciphers = _CIPHERS
        self._client_authorities = b""
        self._handle: Any = None  # the SSL_CTX, once one is needed

    def load_pair(self, pem: bytes) -> None:
        """Use this chain and its key for new connections. Raises SSLError, and then nothing has changed."""
        handle = self._new_handle()
        with descriptors.as_file(pem) as path:
            _check(_library.SSL_CTX_use_certificate_chain_file(handle, path.encode()))
            _check(_library.SSL_CTX_use_PrivateKey_file(handle, path.encode(), _library.SSL_FILETYPE_PEM))
        _check(_library.SSL_CTX_check_private_key(handle))
        self._handle = handle

    def set_ciphers(self, ciphers: str) -> None:
        """Limit the cipher suites of TLS 1.2. Raises SSLError if none is left."""
        _set_ciphers(self._current_handle(), ciphers)
        self._ciphers = ciphers

    def name_client_authorities(self, pem: bytes) -> None:
        _name_client_authorities(self._current_handle(), pem)
        self._client_authorities = pem

    def _current_handle(self) -> Any:
        if self._handle is None:
            self._handle = self._new_handle()
        return self._handle

    def _new_handle(self) -> Any:
        handle = _ffi.gc(_check(_library.SSL_CTX_new(_library.TLS_method())), _library.SSL_CTX_free)
        _library.SSL_CTX_set_mode(handle, _library.SSL_MODE_RELEASE_BUFFERS)
        _library.SSL_CTX_set_verify_depth(handle, 0)  # OpenSSL's own chain does not count, so it should not cost much.
        # Without an ID, a server that verifies its clients cannot resume sessions.
        _check(_library.SSL_CTX_set_session_id_context(handle, b"kubette", len(b"kubette")))
        _library.SSL_CTX_set_alpn_select_cb(handle, _callbacks().on_protocols, _ffi.NULL)
        if not _library.SSL_CTX_set1_curves_list(handle, _GROUPS):
            _library.ERR_clear_error()  # An OpenSSL before 3.5, or in FIPS mode, keeps its own order.
        _set_ciphers(handle, self._ciphers)
        _name_client_authorities(handle, self._client_authorities)
        return handle

    def wrap_bio(
        self, context: ssl.SSLContext, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *args: Any, **kwargs: Any
    ) -> "Connection":
        # The rest stays in `incoming`, by whose size the event loop stops reading from a fast sender.
        wire = _Wire(lambda: incoming.read(_CHUNK_BYTES) or (b"" if incoming.eof else None), outgoing.write)
        return Connection(context, self._current_handle(), self.protocols, wire, *args, **kwargs)

    def wrap_socket(self, context: ssl.SSLContext, sock: ssl.SSLSocket, *args: Any, **kwargs: Any) -> "Connection":
        """Wrap a socket, which must be a blocking one, with or without a timeout."""
        # These are the base class's methods, since the socket's own would encrypt.
        wire = _Wire(lambda: socket.socket.recv(sock, _CHUNK_BYTES), lambda data: socket.socket.sendall(sock, data))
        return Connection(context, self._current_handle(), self.protocols, wire, *args, **kwargs)


def load_algorithms() -> None:
    """Make this OpenSSL and that of the `ssl` module look up their algorithms, which the first context would do."""
    _library.SSL_CTX_free(_library.SSL_CTX_new(_library.TLS_method()))
    ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def _set_ciphers(handle: object, ciphers: str) -> None:
    _check(_library.SSL_CTX_set_cipher_list(handle, f"{ciphers}:{_SECURITY_LEVEL}".encode()))


def _name_client_authorities(handle: object, pem: bytes) -> None:
    if pem:
        with descriptors.as_file(pem) as path:
            names = _library.SSL_load_client_CA_file(path.encode())
        _library.ERR_clear_error()
        _library.SSL_CTX_set_client_CA_list(handle, names)  # The SSL_CTX now owns the list.


def _new_ssl(context: ssl.SSLContext, handle: object, is_server: bool) -> Any:
    """Return an SSL with the settings that the context has now. It copies them from the SSL_CTX."""
    # Python's negative versions stand for no limit, which is 0 here.
    _check(_library.SSL_CTX_set_min_proto_version(handle, max(context.minimum_version, 0)))
    _check(_library.SSL_CTX_set_max_proto_version(handle, max(context.maximum_version, 0)))
    verify_mode = _VERIFY_MODES.get(context.verify_mode)
    if is_server and verify_mode:  # This callback runs for every record, so nobody else gets it.
        _library.SSL_CTX_set_msg_callback(handle, _callbacks().on_message)
    connection = _ffi.gc(_check(_library.SSL_new(handle)), _free)
    _library.SSL_set_options(connection, context.options | _NO_COMPRESSED_CERTIFICATES)
    if verify_mode:
        _library.SSL_set_verify(connection, verify_mode, _callbacks().on_finding)
    return connection


def _free(connection: object, library: Any = _library) -> None:  # Python's exit may clear the module's variables first.
    library.SSL_set_shutdown(connection, library.SSL_SENT_SHUTDOWN)  # Otherwise its session could not be resumed.
    library.SSL_free(connection)


@dataclass(slots=True)
class _Handshake:
    """What the callbacks know of one handshake."""

    connection: object  # the SSL
    is_server: bool
    protocols: tuple[bytes, ...]
    message: bytes = b""  # with the client's certificates
    verdict: int | None = None  # the X509_V_ERR code that the peer's certificates have earned

    def certificates(self) -> list[bytes]:
        """Return what the peer has sent. OpenSSL shows a client's certificates only after it has verified them."""
        if self.is_server:
            is_tls_1_3 = _library.SSL_version(self.connection) >= ssl.TLSVersion.TLSv1_3
            return _certificates_in(self.message, is_tls_1_3)
        chain = _library.SSL_get_peer_cert_chain(self.connection)
        return [_encoded(_library.sk_X509_value(chain, index)) for index in range(_library.sk_X509_num(chain))]


@dataclass(frozen=True, slots=True)
class _Callbacks:
    on_message: object
    on_finding: object
    on_protocols: object


@functools.cache
def _callbacks() -> _Callbacks:
    """Return the callbacks as C functions. An exception in one of them fails the handshake."""
    protocols_type = "int(SSL *, unsigned char **, unsigned char *, unsigned char *, unsigned int, void *)"
    return _Callbacks(
        callbacks.permanent("void(int, int, int, void *, size_t, SSL *, void *)", _on_message, tls_peers.on_error),
        callbacks.permanent("int(int, X509_STORE_CTX *)", _on_finding, tls_peers.on_error),
        callbacks.permanent(protocols_type, _on_protocols, tls_peers.on_error, _library.SSL_TLSEXT_ERR_ALERT_FATAL),
    )


def _on_message(is_sent: int, _version: int, record_type: int, content: object, size: int, *_: object) -> None:
    if record_type != _HANDSHAKE_RECORD or is_sent or (handshake := _shaking.get()) is None:
        return
    message = _ffi.buffer(content, size)[:]
    if message.startswith(_CERTIFICATE_MESSAGE):
        handshake.message = message


def _on_finding(_is_good: int, store: object) -> int:
    """Answer with our verdict on the whole chain, whatever OpenSSL has found in one of its certificates."""
    verdict = tls_words.BAD_CERTIFICATE
    if (handshake := _shaking.get()) is not None:
        if handshake.verdict is None and (certificates := handshake.certificates()):
            handshake.verdict = tls_peers.on_certificates(certificates)
        if handshake.verdict is not None:
            verdict = handshake.verdict
    _library.X509_STORE_CTX_set_error(store, verdict)
    return int(verdict == 0)


def _on_protocols(_ssl: object, chosen: Any, chosen_size: Any, offer: Any, offer_size: int, _argument: object) -> int:
    """Choose the protocol that we like best of those that a client offers (RFC 7301 §3.1)."""
    offered = _ffi.buffer(offer, offer_size)[:]
    starts = {}
    at = 0
    while at < len(offered):
        end = at + 1 + offered[at]
        starts[offered[at + 1 : end]] = at + 1
        at = end
    handshake = _shaking.get()
    for protocol in handshake.protocols if handshake else ():
        if protocol in starts:
            chosen[0] = offer + starts[protocol]
            chosen_size[0] = len(protocol)
            return int(_library.SSL_TLSEXT_ERR_OK)
    return int(_library.SSL_TLSEXT_ERR_NOACK)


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


def _encoded(certificate: object) -> bytes:
    """Return the DER of an X509."""
    memory = _ffi.gc(_new_memory(), _library.BIO_free)
    _check(_library.i2d_X509_bio(memory, certificate))
    return bytes(_taken(memory))


def _new_memory() -> Any:
    return _check(_library.BIO_new(_library.BIO_s_mem()))


def _taken(memory: object) -> Any:
    """Empty a BIO, and return its content as a buffer."""
    size = _library.BIO_get_mem_data(memory, _ffi.NULL)
    if not size:
        return b""
    content = _new_buffer("char[]", size)
    _library.BIO_read(memory, content, size)
    return _ffi.buffer(content)


@dataclass(frozen=True, slots=True)
class _Session:
    handle: object  # Only the connections of this SSL_CTX may resume it.
    session: object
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
        handle: object,
        protocols: tuple[bytes, ...],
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
        self._handle = handle
        self._wire = wire
        self._is_open = False  # from the handshake until a failure or the end of the stream
        self._has_read = False
        self._unread_bytes = 0  # in `_incoming`, as of the last call of OpenSSL
        self._has_plain_rest = False  # whether a read may have left a part of a record behind
        self._ssl = _new_ssl(context, handle, server_side)
        self._incoming = _new_memory()
        self._outgoing = _new_memory()
        _library.SSL_set_bio(self._ssl, self._incoming, self._outgoing)  # The SSL now owns both.
        self._handshake: _Handshake | None = _Handshake(self._ssl, server_side, protocols)  # until it has succeeded
        if server_side:
            _library.SSL_set_accept_state(self._ssl)
            return
        _library.SSL_set_connect_state(self._ssl)
        if server_hostname is not None:
            self._ask_for(server_hostname)
        if offer := b"".join(bytes([len(each)]) + each for each in protocols):
            _check(_library.SSL_set_alpn_protos(self._ssl, offer, len(offer)) == 0)
        if session is not None and session.handle is handle:
            _check(_library.SSL_set_session(self._ssl, session.session))

    def _ask_for(self, name: str) -> None:
        """Tell the server which name we want. An address is never sent (RFC 6066 §3)."""
        if not name or name.startswith("."):  # The `ssl` module refuses these too.
            raise ValueError("server_hostname cannot be an empty string or start with a leading dot.")
        if go_addresses.ip_or_none(name) is None:
            _library.SSL_set_tlsext_host_name(self._ssl, name.encode())

    def do_handshake(self) -> None:
        token = _shaking.set(self._handshake)
        try:
            while (result := _library.SSL_do_handshake(self._ssl)) <= 0:
                self._prepare_retry(result)
        finally:
            _shaking.reset(token)
        self._handshake = None
        self._is_open = True
        self._unread_bytes = _library.BIO_get_mem_data(self._incoming, _ffi.NULL)
        self._flush()

    def read(self, size: int, buffer: Any = None) -> bytes | int:
        """Read from one record. With a buffer, return the number of bytes."""
        if buffer is not None:
            with memoryview(buffer) as view:
                data: Any = self.read(min(size, len(view)) if size > 0 else len(view))
                view[: len(data)] = data
            return len(data)
        if not size:
            return b""
        size = min(size, _RECORD_BYTES_MAX)
        # Asking OpenSSL in vain would cost as much as the read itself.
        if self._is_open and not self._unread_bytes and not self._has_plain_rest and (data := self._wire.receive()):
            _library.BIO_write(self._incoming, data, len(data))
        plain = _new_buffer("char[]", size)
        while (count := _library.SSL_read(self._ssl, plain, size)) <= 0:
            try:
                self._prepare_retry(count)
            except ssl.SSLZeroReturnError:
                if _library.SSL_get_shutdown(self._ssl) != _library.SSL_RECEIVED_SHUTDOWN:
                    raise
                return b""
        self._has_read = True
        self._has_plain_rest = count == size and _library.SSL_pending(self._ssl) > 0
        self._unread_bytes = _library.BIO_get_mem_data(self._incoming, _ffi.NULL)
        result: bytes = _ffi.unpack(plain, count)
        return result

    def pending(self) -> int:
        """Tell the event loop whether bytes are waiting. uvloop reads only while this or its own buffer shows some."""
        return self._unread_bytes or int(self._has_plain_rest)

    def write(self, data: bytes) -> int:
        plain = _ffi.from_buffer(data)
        size = len(plain)
        written = 0
        while written < size:
            count = _library.SSL_write(self._ssl, plain + written, min(size - written, _CHUNK_BYTES))
            if count <= 0:
                self._prepare_retry(count)
                continue
            written += count
            self._flush()
        return size

    def shutdown(self) -> None:
        # The first call sends our close_notify, and returns 0. The next one looks for the other end's.
        while (result := _library.SSL_shutdown(self._ssl) or _library.SSL_shutdown(self._ssl)) <= 0:
            self._prepare_retry(result)
        self._flush()

    def _prepare_retry(self, result: int) -> None:
        """Send what a failed call has produced, and get the bytes that it lacks. Raises SSLError for other failures."""
        code = _library.SSL_get_error(self._ssl, result)
        self._has_plain_rest = False
        if code != _library.SSL_ERROR_WANT_READ:
            self._is_open = False
            try:
                # In a variable, the error would form a cycle with this frame, which keeps OpenSSL's memory alive.
                raise _error_of(code)
            finally:
                with contextlib.suppress(OSError):
                    self._flush()  # An alert tells the other end why.
        self._unread_bytes = 0
        self._flush()
        data = self._wire.receive()
        if data is None:
            raise ssl.SSLWantReadError(ssl.SSL_ERROR_WANT_READ, "The operation did not complete (read)")
        if data:
            self._unread_bytes = _library.BIO_write(self._incoming, data, len(data))
        else:
            _library.BIO_set_mem_eof_return(self._incoming, 0)

    def _flush(self) -> None:
        if data := _taken(self._outgoing):
            self._wire.send(data)

    def getpeercert(self, binary_form: bool = False) -> bytes | dict[str, Any] | None:
        """Return the peer's certificate. Its decoded form is empty, because `tls.peer_of` has Go's view of it."""
        if self._handshake is not None:
            raise ValueError("handshake not done yet")
        if not (shown := _library.SSL_get_peer_certificate(self._ssl)):
            return None
        shown = _ffi.gc(shown, _library.X509_free)
        return _encoded(shown) if binary_form else {}

    @property
    def session(self) -> _Session | None:
        if not (session := _library.SSL_get1_session(self._ssl)):
            return None
        # The bindings do not show tickets, but a server sends them before its first data.
        return _Session(self._handle, _ffi.gc(session, _library.SSL_SESSION_free), has_ticket=self._has_read)

    @property
    def session_reused(self) -> bool:
        return bool(_library.SSL_session_reused(self._ssl))

    def version(self) -> str | None:
        return None if self._handshake else _text(_library.SSL_get_version(self._ssl))

    def cipher(self) -> tuple[str, str, int] | None:
        if not (cipher := _library.SSL_get_current_cipher(self._ssl)):
            return None
        bits = _library.SSL_CIPHER_get_bits(cipher, _ffi.NULL)
        return _text(_library.SSL_CIPHER_get_name(cipher)), _text(_library.SSL_CIPHER_get_version(cipher)), bits

    def compression(self) -> None:
        return None

    def selected_alpn_protocol(self) -> str | None:
        name = _ffi.new("unsigned char **")
        size = _ffi.new("unsigned int *")
        _library.SSL_get0_alpn_selected(self._ssl, name, size)
        return bytes(_ffi.buffer(name[0], size[0])).decode() if size[0] else None


def _text(pointer: object) -> str:
    return str(_ffi.string(pointer).decode())


def _check(result: Any) -> Any:
    """Return the result of a call of OpenSSL. Raises SSLError if it is 0 or NULL."""
    if not result:
        raise _error_of(_library.SSL_ERROR_SSL)
    return result


def _error_of(code: int) -> ssl.SSLError:
    """Empty OpenSSL's queue of errors, and return what the `ssl` module raises in the same situation."""
    text = "unknown error"
    while number := _library.ERR_get_error():
        if described := _library.ERR_reason_error_string(number):
            text = _text(described)
    if code == _library.SSL_ERROR_ZERO_RETURN:
        return ssl.SSLZeroReturnError(ssl.SSL_ERROR_ZERO_RETURN, "TLS/SSL connection has been closed (EOF)")
    # OpenSSL has reworded the alerts of SSL 3, and Python keeps their first names.
    reason = re.sub(r"\W", "_", re.sub(r"^(ssl/)?tls alert", "sslv3 alert", text)).upper()
    error = ssl.SSLError(ssl.SSL_ERROR_SSL, f"[SSL: {reason}] {text}")
    if code == _library.SSL_ERROR_SYSCALL or reason == _UNEXPECTED_EOF:
        error = ssl.SSLEOFError(ssl.SSL_ERROR_EOF, "EOF occurred in violation of protocol")
        reason = _UNEXPECTED_EOF
    error.library = "SSL"
    error.reason = reason
    return error
