"""The awkward values of each type. Whatever they name is on loopback or does not exist."""

import re

# The surrogate stands for a byte that is not UTF-8. The digits are too many for a file's name, and for Python's `int`.
_ANY_TEXT = ("", "a\0b", "é²\n%zz", "\udcff", "9" * 5000)
_PATHS = (*_ANY_TEXT, "/", "/dev/null/below")
TEXTS = (
    *_ANY_TEXT,
    "-1",
    "a=,=b",
    "[127.0.0.1:1]",
    "a..b:1",
    "localhost:99999",
    "fe80::1%lo",
    "0127.0.0.01",
    "::ffff:127.0.0.0/128",
    "https://[localhost]:1",
    "http://localhost:99999",
    "https://a..b℀]:1",
    "unix://[",
)
INTEGERS = (-1, 0, 2**31 - 1, 2**63 - 1)
NUMBERS = (-1.0, 0.0, 1e308, float("nan"), float("inf"))
DURATIONS = ("-1s", "0s", "2562047h")
MISTYPED = ("a", 1, [[]], {"a": {}})

_OF_FLAG_KIND = {
    "bool": ("true", "false"),
    "duration": DURATIONS,
    "float": NUMBERS,
    "int": INTEGERS,
    "uint": (*INTEGERS, 2**64 - 1),
}


def texts_for(name: str) -> tuple[str, ...]:
    """Return the texts for a flag or a field. Its name tells whether it has a path or a duration."""
    if re.search(r"(?i)(file|dir|directory|path|config)$", name):
        return _PATHS
    if re.search(r"(?i)(period|timeout|duration|frequency|interval|deadline|ttl)$", name):
        return (*_ANY_TEXT, *DURATIONS)
    return TEXTS


def of_flag(name: str, kind: str) -> tuple[str, ...]:
    """Return the values that a flag of this kind may get past its parser. No command line can have a NUL."""
    found = map(str, _OF_FLAG_KIND.get(kind) or texts_for(name))
    return tuple(text for text in found if "\0" not in text)
