"""Runs the connections of a `tls.Context` on pyOpenSSL, where the OpenSSL of Python's `ssl` module is out of reach.

We need a verify callback and a list of client CAs, and the `ssl` module offers neither. The context still checks and
holds its settings, and callers still get an `SSLObject` or an `SSLSocket`. Those two classes pass every call to an
inner object, and a `Connection` of this module takes its place.

pyOpenSSL uses the OpenSSL inside `cryptography`, which `fresh_randomness` keeps safe across forks.
"""

import contextlib
import functools
import ipaddress
import re
import socket
import ssl
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, TypeVar

from cryptography.hazmat.bindings.openssl.binding import Binding
from OpenSSL import SSL, crypto

from kubette.kernel import descriptors
from kubette.stdx import input_files

_T = TypeVar("_T")
_RECORD_BYTES_MAX = 1 << 14  # RFC 8446 §5.1
_CHUNK_BYTES = 1 << 16
_PARTIAL_WRITE = 1  # SSL_MODE_ENABLE_PARTIAL_WRITE
_HOSTNAME_MISMATCH = 62  # X509_V_ERR_HOSTNAME_MISMATCH
_DECODED_MAX = 256


class Settings:
    """Records the settings that cannot be read back from a context.

    Files are read at once, since they may change or vanish.
    """

    def __init__(self, tolerates: Callable[[int, bytes], bool]) -> None:
        self._tolerates = tolerates
        self._pair: tuple[bytes, bytes] | None = None
        self._authorities: list[bytes] = []
        self._directories: list[str] = []
        self._client_authorities = b""
        self._ciphers = ""
        self._protocols: tuple[bytes, ...] = ()
        self._built: tuple[object, SSL.Context] | None = None

    def load_pair(self, cert_file: str, key_file: str) -> None:
        pair = input_files.read(cert_file), input_files.read(key_file)
        with _as_ssl_errors():  # The files may have changed since the context checked them.
            _use_pair(SSL.Context(SSL.TLS_METHOD), *pair)
        self._pair = pair

    def trust(self, file: str | None, directory: str | None, data: str | bytes | None = None) -> None:
        if file:
            self._authorities.append(input_files.read(file))
        if directory:
            self._directories.append(directory)
        if data:
            self._authorities.append((data if isinstance(data, str) else ssl.DER_cert_to_PEM_cert(data)).encode())

    def trust_defaults(self) -> None:
        """Trust what Python's OpenSSL trusts. Like that, ignore a file that cannot be used."""
        paths = ssl.get_default_verify_paths()
        self.trust(None, paths.capath)
        with contextlib.suppress(OSError, SSL.Error):
            if paths.cafile:
                SSL.Context(SSL.TLS_METHOD).load_verify_locations(paths.cafile)
                self.trust(paths.cafile, None)

    def name_client_authorities(self, ca_files: Iterable[str]) -> None:
        self._client_authorities = b"\n".join(input_files.read(path) for path in ca_files)

    def set_ciphers(self, ciphers: str) -> None:
        self._ciphers = ciphers

    def set_protocols(self, protocols: Iterable[str]) -> None:
        self._protocols = tuple(each.encode() for each in protocols)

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

    def _translate(self, context: ssl.SSLContext) -> SSL.Context:
        """Return pyOpenSSL's counterpart of the context. A used one is frozen, so any change makes a new one."""
        stamp = (
            (self._pair, len(self._authorities), len(self._directories), self._client_authorities),
            (self._ciphers, self._protocols, context.minimum_version, context.maximum_version),
            (context.options, context.verify_mode, context.verify_flags),
        )
        if self._built is None or self._built[0] != stamp:
            with _as_ssl_errors():
                self._built = stamp, self._build(context)
        return self._built[1]

    def _build(self, context: ssl.SSLContext) -> SSL.Context:
        built = SSL.Context(SSL.TLS_METHOD)
        built.set_options(context.options)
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
        if self._pair:
            _use_pair(built, *self._pair)
        self._set_verification(built, context)
        if protocols := self._protocols:
            built.set_alpn_protos(list(protocols))
            built.set_alpn_select_callback(
                lambda _, offered: next((each for each in protocols if each in offered), SSL.NO_OVERLAPPING_PROTOCOLS)
            )
        return built

    def _set_verification(self, built: SSL.Context, context: ssl.SSLContext) -> None:
        for bundle in self._authorities:
            with _as_file(bundle) as path:
                built.load_verify_locations(path)
        for directory in self._directories:
            built.load_verify_locations(None, directory)
        if self._client_authorities:
            with _as_file(self._client_authorities) as path:
                built.load_client_ca(path.encode())
        store = built.get_cert_store()
        assert store is not None
        store.set_flags(context.verify_flags)
        required = SSL.VERIFY_FAIL_IF_NO_PEER_CERT if context.verify_mode == ssl.CERT_REQUIRED else 0
        built.set_verify(SSL.VERIFY_PEER | required, functools.partial(_verify, self._tolerates))


@dataclass(slots=True)
class _Verification:
    """What a connection shares with the verify callback."""

    literal_name: str = ""  # The certificate must list this name, which OpenSSL does not check.
    error_code: int | None = None


def _verify(
    tolerates: Callable[[int, bytes], bool],
    connection: SSL.Connection,
    certificate: crypto.X509,
    code: int,
    depth: int,
    is_good: int,
) -> bool:
    verification: _Verification = connection.get_app_data()
    with contextlib.suppress(Exception):  # A certificate that cannot be judged is refused, as in `openssl_library`.
        if depth == 0 and verification.literal_name and not _Certificate.of(certificate).has(verification.literal_name):
            code = _HOSTNAME_MISMATCH
        elif is_good or tolerates(code, _Certificate.of(certificate).der):
            return True
    verification.error_code = code
    return False


def _use_pair(context: SSL.Context, certificate: bytes, key: bytes) -> None:
    with _as_file(certificate) as path:
        context.use_certificate_chain_file(path)
    with _as_file(key) as path:
        context.use_privatekey_file(path)
    context.check_privatekey()


@contextlib.contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    with open(descriptors.memory_file("tls"), "wb") as file:
        file.write(content)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"


@dataclass(frozen=True, slots=True)
class _Certificate:
    der: bytes

    @staticmethod
    def of(certificate: crypto.X509) -> "_Certificate":
        return _Certificate(crypto.dump_certificate(crypto.FILETYPE_ASN1, certificate))

    def has(self, name: str) -> bool:
        names = self.get_info().get("subjectAltName", ())
        return any(kind == "DNS" and each.lower() == name.lower() for kind, each in names)

    @functools.lru_cache(_DECODED_MAX)  # noqa: B019 (the cache has a limit, and equal certificates share an entry)
    def get_info(self) -> dict[str, Any]:
        """Let the `ssl` module decode the certificate, because callers compare the result with its `get_ca_certs`."""
        with _as_file(ssl.DER_cert_to_PEM_cert(self.der).encode()) as path:
            return ssl._ssl._test_decode_cert(path)  # type: ignore[attr-defined, no-any-return]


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
        self._verification = _Verification()
        self._tls = SSL.Connection(built)
        self._tls.set_app_data(self._verification)
        if server_side:
            self._tls.set_accept_state()
            return
        self._tls.set_connect_state()
        if server_hostname is not None:
            self._expect(server_hostname)
        if session is not None and session.context is built:
            self._tls.set_session(session.session)

    def _expect(self, name: str) -> None:
        """Tell the server which name we want, and let OpenSSL check it. pyOpenSSL has no method for the check."""
        if not name or name.startswith("."):  # OpenSSL would accept any name, or any subdomain.
            raise ValueError("server_hostname cannot be an empty string or start with a leading dot.")
        try:
            address = ipaddress.ip_address(name).packed
        except ValueError:
            address = b""
            self._tls.set_tlsext_host_name(name.encode())
        if not self.context.check_hostname:
            return
        library: Any = Binding.lib
        parameters = library.SSL_get0_param(self._tls._ssl)
        flags = library.X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS
        if not self.context.hostname_checks_common_name:
            flags |= library.X509_CHECK_FLAG_NEVER_CHECK_SUBJECT
        library.X509_VERIFY_PARAM_set_hostflags(parameters, flags)
        if address:
            is_set = library.X509_VERIFY_PARAM_set1_ip(parameters, address, len(address))
        else:
            is_set = library.X509_VERIFY_PARAM_set1_host(parameters, name.encode(), len(name))
        if not is_set:  # OpenSSL 4 refuses unusual names, even one that is a single letter.
            library.ERR_clear_error()
            self._verification.literal_name = name

    def do_handshake(self) -> None:
        self._run(self._tls.do_handshake)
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
                raise _ssl_error(error, self._verification.error_code) from None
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
        library: Any = Binding.lib
        return bool(library.SSL_session_reused(self._tls._ssl))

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


def _ssl_error(error: SSL.Error, verify_code: int | None = None) -> ssl.SSLError:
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
    if verify_code is None:
        result = ssl.SSLError(ssl.SSL_ERROR_SSL, f"[SSL: {reason}] {text}")
    else:
        binding: Any = Binding
        message = binding.ffi.string(binding.lib.X509_verify_cert_error_string(verify_code)).decode()
        result = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"[SSL: {reason}] {text}: {message}")
        result.verify_code = verify_code
        result.verify_message = message
    result.library = "SSL"
    result.reason = reason
    return result
