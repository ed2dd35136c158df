"""Reaches the OpenSSL that Python's `ssl` module uses, for the settings that this module does not offer.

That works only with a shared OpenSSL and a known layout of `SSLContext`. Elsewhere, `tls.Context` uses pyOpenSSL.
"""

import ctypes
import functools
import os
import ssl
import sys
from collections.abc import Callable, Iterable, Sequence

from kubette.kernel import callbacks, libc

# In CPython up to 3.14, the pointer to the SSL_CTX is the first field after the object's header.
_POINTER_OFFSET = object.__basicsize__
_PROBED_BYTES = 512  # An SSL_CTX is larger than this, and has its options within.
_SSL_CTRL_SET_GROUPS_LIST = 92
_POINTER = ctypes.c_void_p
# The result type and the argument types of each function.
_SIGNATURES = {
    "SSL_CTX_get_options": (ctypes.c_ulong, (_POINTER,)),
    "SSL_CTX_ctrl": (ctypes.c_long, (_POINTER, ctypes.c_int, ctypes.c_long, ctypes.c_char_p)),
    "SSL_CTX_set_client_CA_list": (None, (_POINTER, _POINTER)),
    "SSL_add_file_cert_subjects_to_stack": (ctypes.c_int, (_POINTER, ctypes.c_char_p)),
    "SSL_CTX_set_cert_verify_callback": (None, (_POINTER, _POINTER, _POINTER)),
    "X509_STORE_CTX_get0_untrusted": (_POINTER, (_POINTER,)),
    "X509_STORE_CTX_set_error": (None, (_POINTER, ctypes.c_int)),
    "OPENSSL_sk_num": (ctypes.c_int, (_POINTER,)),
    "OPENSSL_sk_value": (_POINTER, (_POINTER, ctypes.c_int)),
    "i2d_X509": (ctypes.c_int, (_POINTER, _POINTER)),
    "OPENSSL_sk_new_null": (_POINTER, ()),
    "ERR_clear_error": (None, ()),
}


def is_in_reach() -> bool:
    return _library() is not None


def set_groups(context: ssl.SSLContext, groups: str) -> None:
    """Set the key exchanges. Nothing changes if OpenSSL is out of reach, or refuses one of them."""
    if (found := reach(context)) is None:
        return
    library, pointer = found
    if not library.SSL_CTX_ctrl(pointer, _SSL_CTRL_SET_GROUPS_LIST, 0, groups.encode()):
        library.ERR_clear_error()


def name_client_authorities(context: ssl.SSLContext, ca_files: Iterable[str]) -> None:
    """Make a server tell its clients which CAs it accepts, as Go does, so that they can choose a certificate.

    Nothing changes if OpenSSL is out of reach.
    """
    if (found := reach(context)) is None:
        return
    library, pointer = found
    names = library.OPENSSL_sk_new_null()
    for path in ca_files:
        library.SSL_add_file_cert_subjects_to_stack(names, os.fsencode(path))
    library.ERR_clear_error()
    library.SSL_CTX_set_client_CA_list(pointer, names)  # The context now owns the list.


def maybe_replace_verification(
    context: ssl.SSLContext, judge: Callable[[Sequence[bytes]], int], on_error: Callable[[BaseException], None]
) -> bool:
    """Let `judge` decide on a peer's certificates (DER) in OpenSSL's place, unless OpenSSL is out of reach.

    `judge` returns 0 to accept them, or else an X509_V_ERR code. An exception refuses them too, and goes to `on_error`.
    Both functions are kept for as long as the process lives.
    """
    if (found := reach(context)) is None:
        return False
    library, pointer = found
    library.SSL_CTX_set_cert_verify_callback(pointer, _verification_address(library, judge, on_error), None)
    return True


@functools.cache
def _verification_address(
    library: ctypes.PyDLL, judge: Callable[[Sequence[bytes]], int], on_error: Callable[[BaseException], None]
) -> int:
    def verify(store: int, _argument: int) -> int:
        # In a handshake, the untrusted certificates are all that the peer has sent, with its own first.
        sent = library.X509_STORE_CTX_get0_untrusted(store)
        pointers = [library.OPENSSL_sk_value(sent, index) for index in range(library.OPENSSL_sk_num(sent))]
        code = judge([encoded(library, certificate) for certificate in pointers])
        library.X509_STORE_CTX_set_error(store, code)
        return int(code == 0)

    # The two pointers are declared as integers, because `ctypes` takes them in that form.
    return callbacks.address_of(callbacks.permanent("int(uintptr_t, uintptr_t)", verify, on_error))


def encoded(library: ctypes.PyDLL, certificate: int | None) -> bytes:
    """Return the DER of an X509."""
    size = library.i2d_X509(certificate, None) if certificate else 0
    if size <= 0:
        return b""
    buffer = ctypes.create_string_buffer(size)
    library.i2d_X509(certificate, ctypes.byref(_POINTER(ctypes.addressof(buffer))))
    return buffer.raw


def reach(context: ssl.SSLContext) -> tuple[ctypes.PyDLL, int] | None:
    """Return OpenSSL and the address of the context's SSL_CTX, if OpenSSL finds the context's options there."""
    if (library := _library()) is None:
        return None
    address = _POINTER.from_address(id(context) + _POINTER_OFFSET).value
    if address and _is_readable(address) and library.SSL_CTX_get_options(address) == context.options:
        return library, address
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
