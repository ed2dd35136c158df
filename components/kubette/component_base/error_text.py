"""An exception in the words that Go would use, and whether it shows a bug in our code."""

import asyncio
import re
import socket
import ssl
import sys

from kubette.component_base.crypto import tls_words
from kubette.stdx import ip_family, system_errors

# Python raises these when code is wrong. Our own errors have classes of their own, or are a ValueError or an OSError.
_OF_BUGS = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    ImportError,
    LookupError,
    NameError,
    RuntimeError,
    TypeError,
    BaseExceptionGroup,
)
_ERROR_NUMBER = re.compile(r"\[Errno -?\d+\] (.)")


def is_bug(error: object) -> bool:
    is_built_in = type(error).__module__ == "builtins"
    return isinstance(error, asyncio.InvalidStateError) or (is_built_in and isinstance(error, _OF_BUGS))


def describe(error: BaseException) -> str:
    return _of_http(error) or _of_system(error) or without_numbers(str(error)) or type(error).__name__


def of_document(error: BaseException) -> str:
    """Describe a failure to read what another program has written. A KeyError is then that program's fault."""
    if isinstance(error, KeyError):
        return f'the field "{error.args[0]}" is missing'
    return "a field has the wrong type" if is_bug(error) else describe(error)


def without_numbers(text: str) -> str:
    """Rewrite the system's errors that a longer message quotes."""
    return _ERROR_NUMBER.sub(lambda found: found[1].lower(), text)


def _of_system(error: BaseException) -> str:
    if isinstance(error, ssl.SSLError) and getattr(error, "reason", None):
        return tls_words.handshake_failure(error)
    if isinstance(error, asyncio.IncompleteReadError):
        return "unexpected EOF"
    if not isinstance(error, OSError):
        return ""
    if error.errno and error.strerror:
        # asyncio replaces the cause with the address, as in "Connect call failed ('127.0.0.1', 80)".
        is_replaced = error.strerror.startswith("Connect call failed")
        cause = system_errors.by_number(error) if is_replaced else system_errors.cause(error)
        return f"{error.filename}: {cause}" if error.filename else cause
    if isinstance(error, TimeoutError) and not str(error):
        return "context deadline exceeded"
    if isinstance(error, ConnectionError) and not str(error):
        return "connection reset by peer"
    return ""


def _of_http(error: BaseException) -> str:
    if "aiohttp" not in sys.modules:
        return ""  # The import is expensive, and without it there is no such error.
    import aiohttp

    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        cause = error.certificate_error
        if isinstance(cause, ssl.SSLError):
            return tls_words.handshake_failure(cause)
        return f"tls: failed to verify certificate: x509: {cause}"
    if isinstance(error, aiohttp.ClientProxyConnectionError):
        return f"proxyconnect tcp: {_of_dial(error.os_error, error.host, error.port)}"
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return error.message  # Go reports only the text of the proxy's status, such as "Forbidden".
    if isinstance(error, aiohttp.ClientConnectorError):
        return _of_dial(error.os_error, error.host, error.port)
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return "EOF"
    if isinstance(error, aiohttp.ClientPayloadError):
        return "unexpected EOF"
    if isinstance(error, aiohttp.ServerTimeoutError):
        return "i/o timeout"
    if not isinstance(error, aiohttp.ClientConnectionError):
        return ""
    if isinstance(error.__cause__, OSError):
        return describe(error.__cause__)
    return "" if getattr(error, "errno", None) else "use of closed network connection"


def of_lookup(error: socket.gaierror, host: str) -> str:
    """Describe a name that does not resolve. Go's resolver names the last server that it has asked."""
    try:
        with open("/etc/resolv.conf", errors="replace") as file:
            servers = re.findall(r"^nameserver\s+(\S+)", file.read(), re.MULTILINE)[:3]
    except OSError:
        servers = []
    is_unknown = error.errno in (socket.EAI_NONAME, socket.EAI_NODATA)
    asked = f" on {ip_family.host_port(servers[0 if is_unknown else -1], 53)}" if servers else ""
    return f"lookup {host}{asked}: {'no such host' if is_unknown else 'server misbehaving'}"


def _of_dial(error: OSError, host: str, port: int | None) -> str:
    if isinstance(error, socket.gaierror):
        return f"dial tcp: {of_lookup(error, host)}"
    if isinstance(error, ssl.SSLError):
        return describe(error)
    if not error.errno and not str(error):
        return "EOF"  # The connection was made, and closed during the TLS handshake.
    reason = system_errors.by_number(error)
    address = ip_family.host_port(host, port)
    return f"dial tcp {address}: connect: {reason}"
