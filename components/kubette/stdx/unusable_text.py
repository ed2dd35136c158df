"""Pure: finds the texts that a Go program can pass on, and a Python program cannot.

Go hands any bytes to the kernel or the network, and reports the error that comes back. Python raises a ValueError of
its own for a NUL in a path, and for an argument that is not UTF-8. No caller expects that error.
"""

import re
from collections.abc import Iterable, Mapping

from kubette.stdx.go_quoting import quoted

_STRAY_BYTE = re.compile("[\udc80-\udcff]")  # Python reads a byte that is not UTF-8 as one of these.


def nul_problem(value: object, path: str = "") -> str:
    """Return which field of a configuration has a NUL character, or an empty string. The value may be a secret."""
    if isinstance(value, str):
        return f"{path or 'the document'}: must not contain a NUL character" if "\0" in value else ""
    below: list[tuple[object, str]] = []
    if isinstance(value, list):
        below = [(item, f"{path}[{index}]") for index, item in enumerate(value)]
    elif isinstance(value, Mapping):
        below = [(key, path) for key in value]
        below += [(item, f"{path}.{key}".removeprefix(".")) for key, item in value.items()]
    return next(filter(None, (nul_problem(*each) for each in below)), "")


def encoding_problem(error: BaseException, words: Iterable[str], variables: Mapping[str, str]) -> str:
    """Return which argument or variable has caused an error by not being UTF-8, or an empty string.

    Such a text cannot be refused at the start, because it works as a path, and as a key of etcd.
    """
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if not isinstance(error, UnicodeError) and "not valid UTF-8" not in str(error):  # orjson raises a TypeError.
        return ""
    culprits = [quoted(word) for word in words if _STRAY_BYTE.search(word)]
    culprits += [f"the variable {name}" for name, value in variables.items() if _STRAY_BYTE.search(value)]
    return f"cannot use {culprits[0]}: it is not valid UTF-8" if culprits else ""
