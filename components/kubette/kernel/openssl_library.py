"""Reaches the OpenSSL that Python's `ssl` module uses, for the settings that this module does not offer.

That works only with a shared OpenSSL and a known layout of `SSLContext`. Elsewhere, `tls.Context` uses pyOpenSSL.
"""

import ctypes
import functools
import os
import ssl
import sys
from collections.abc import Callable, Iterable

from kubette.kernel import libc

# In CPython up to 3.14, the pointer to the SSL_CTX is the first field after the object's header.
_POINTER_OFFSET = object.__basicsize__
_PROBED_BYTES = 512  # An SSL_CTX is larger than this, and has its options within.
_SSL_CTRL_SET_GROUPS_LIST = 92
CERT_REJECTED = 28  # X509_V_ERR_CERT_REJECTED
_POINTER = ctypes.c_void_p
_VERIFY_CALLBACK = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int, _POINTER)
# The result type and the argument types of each function.
_SIGNATURES = {
    "SSL_CTX_get_options": (ctypes.c_ulong, (_POINTER,)),
    "SSL_CTX_ctrl": (ctypes.c_long, (_POINTER, ctypes.c_int, ctypes.c_long, ctypes.c_char_p)),
    "SSL_CTX_set_client_CA_list": (None, (_POINTER, _POINTER)),
    "SSL_add_file_cert_subjects_to_stack": (ctypes.c_int, (_POINTER, ctypes.c_char_p)),
    "SSL_CTX_get_verify_mode": (ctypes.c_int, (_POINTER,)),
    "SSL_CTX_set_verify": (None, (_POINTER, ctypes.c_int, _VERIFY_CALLBACK)),
    "X509_STORE_CTX_get_error": (ctypes.c_int, (_POINTER,)),
    "X509_STORE_CTX_set_error": (None, (_POINTER, ctypes.c_int)),
    "X509_STORE_CTX_get_error_depth": (ctypes.c_int, (_POINTER,)),
    "X509_STORE_CTX_get_current_cert": (_POINTER, (_POINTER,)),
    "i2d_X509": (ctypes.c_int, (_POINTER, _POINTER)),
    "OPENSSL_sk_new_null": (_POINTER, ()),
    "ERR_clear_error": (None, ()),
}


def is_in_reach() -> bool:
    return _library() is not None


def set_groups(context: ssl.SSLContext, groups: str) -> None:
    """Set the key exchanges. Nothing changes if OpenSSL is out of reach, or refuses one of them."""
    library = _library()
    if library is None or (pointer := _pointer(library, context)) is None:
        return
    if not library.SSL_CTX_ctrl(pointer, _SSL_CTRL_SET_GROUPS_LIST, 0, groups.encode()):
        library.ERR_clear_error()


def name_client_authorities(context: ssl.SSLContext, ca_files: Iterable[str]) -> None:
    """Make a server tell its clients which CAs it accepts, as Go does, so that they can choose a certificate.

    Nothing changes if OpenSSL is out of reach.
    """
    library = _library()
    if library is None or (pointer := _pointer(library, context)) is None:
        return
    names = library.OPENSSL_sk_new_null()
    for path in ca_files:
        library.SSL_add_file_cert_subjects_to_stack(names, os.fsencode(path))
    library.ERR_clear_error()
    library.SSL_CTX_set_client_CA_list(pointer, names)  # The context now owns the list.


def on_verify_error(
    context: ssl.SSLContext, tolerates: Callable[[int, bytes], bool], allows: Callable[[bytes], bool] | None = None
) -> object:
    """Let a handshake go on if `tolerates` says so of an X509_V_ERR code and the certificate (DER) that has it.

    With `allows`, the peer's own certificate must also pass that, or it is refused with the alert "bad certificate".

    OpenSSL calls the result, so keep it for as long as the context lives. It is None if OpenSSL is out of reach.
    """
    library = _library()
    if library is None or (pointer := _pointer(library, context)) is None:
        return None

    def verify(is_good: int, store: int) -> int:
        try:
            if not is_good:
                return tolerates(library.X509_STORE_CTX_get_error(store), _current_certificate(library, store))
            if allows is None or library.X509_STORE_CTX_get_error_depth(store) > 0:
                return 1
            if not allows(_current_certificate(library, store)):
                library.X509_STORE_CTX_set_error(store, CERT_REJECTED)
                return 0
            return 1
        except BaseException:  # ctypes would hand OpenSSL an undefined result.
            return 0

    callback = _VERIFY_CALLBACK(verify)
    library.SSL_CTX_set_verify(pointer, library.SSL_CTX_get_verify_mode(pointer), callback)
    return callback


def restore_verify_callback(context: ssl.SSLContext, callback: object) -> None:
    """Install the result of `on_verify_error` again. From Python 3.13, a change of the verify mode removes it."""
    library = _library()
    assert library is not None, callback
    pointer = _POINTER.from_address(id(context) + _POINTER_OFFSET)  # `on_verify_error` has checked it.
    library.SSL_CTX_set_verify(pointer, library.SSL_CTX_get_verify_mode(pointer), callback)


def _current_certificate(library: ctypes.PyDLL, store: int) -> bytes:
    certificate = library.X509_STORE_CTX_get_current_cert(store)
    size = library.i2d_X509(certificate, None) if certificate else 0
    if size <= 0:
        return b""
    buffer = ctypes.create_string_buffer(size)
    library.i2d_X509(certificate, ctypes.byref(_POINTER(ctypes.addressof(buffer))))
    return buffer.raw


def _pointer(library: ctypes.PyDLL, context: ssl.SSLContext) -> int | None:
    """Return the address of the context's SSL_CTX, or None if OpenSSL does not find the context's options there."""
    address = _POINTER.from_address(id(context) + _POINTER_OFFSET).value
    if address and _is_readable(address) and library.SSL_CTX_get_options(address) == context.options:
        return address
    return None


def _is_readable(address: int) -> bool:
    """Let the kernel read first. It reports a bad address as an error, where our own read would crash."""
    try:
        reader, writer = os.pipe()
        with open(reader, "rb"), open(writer, "wb"):
            return libc.call("write", writer, address, _PROBED_BYTES) == _PROBED_BYTES
    except OSError:
        return False


@functools.cache
def _library() -> ctypes.PyDLL | None:
    if sys.implementation.name != "cpython" or sys.version_info >= (3, 15):
        return None
    import _ssl

    try:
        # Symbols are also looked up in the module's dependencies, so this finds the very OpenSSL that it uses.
        library = ctypes.PyDLL(_ssl.__file__)
        for name, (result, arguments) in _SIGNATURES.items():
            function = getattr(library, name)
            function.restype = result
            function.argtypes = arguments
    except (OSError, AttributeError):  # OpenSSL is linked into the interpreter.
        return None
    return library
