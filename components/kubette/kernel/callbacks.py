"""Makes the Python functions that C calls. Such a callback is never freed, and always has a defined result.

They are cffi's, because those of `ctypes` have two faults. After an exception, C gets whatever was on the stack, and no
`try` helps: a signal's handler runs before the function's first line. And on hosts with SELinux, libffi may keep them
in memory that forked processes go on sharing, where one process overwrites another's (python/cpython#69839).
"""

import ctypes
import errno
from collections.abc import Callable
from typing import Any

from cryptography.hazmat.bindings.openssl.binding import Binding

# An instance of cffi's own class `FFI` would need a parser of C, whose import is slow.
_ffi: Any = Binding.ffi


def permanent(
    c_type: str,
    function: Callable[..., int | None],
    on_error: Callable[[BaseException], None],
    failure: int | None = None,
) -> object:
    """Return `function` as a C function. If it raises an exception, `on_error` gets that, and C gets `failure` or 0."""
    try:
        callback = _ffi.callback(c_type, function, failure, lambda _type, error, _traceback: on_error(error))
    except MemoryError as error:
        problem = "cannot make a callback for TLS: the host forbids memory that is both writable and executable"
        raise OSError(errno.EPERM, problem) from error
    # Python cannot see that C holds the address, so we add a reference that nobody drops. A cache is not enough: of
    # the threads that miss it together, only one has its result kept. A variable is cleared when Python exits.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(callback))
    return callback
