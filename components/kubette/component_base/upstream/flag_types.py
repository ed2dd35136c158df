"""Pure: checks the values of flags that no program here reads, by the type that upstream's `--help` shows."""

import re
from collections.abc import Callable
from functools import partial

from kubette.component_base.cli import addresses, flags
from kubette.stdx import go_integers

_QUANTITY = r"^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$"


def _quantity(text: str) -> str:
    if not re.match(_QUANTITY, text):
        raise ValueError(f"quantities must match the regular expression '{_QUANTITY}'")
    return text


def _vmodule(text: str) -> str:
    for part in filter(None, text.split(",")):
        pattern, _, level = part.partition("=")
        if part.count("=") != 1 or not pattern or not level:
            raise ValueError(f'"{part}" does not have the pattern=N format')
        try:
            go_integers.parse_uint(level, bits=31)
        except ValueError as error:
            raise ValueError(f'parsing verbosity in "{part}": {error}') from None
    return text


def _numbers(text: str) -> list[int]:
    return [flags.parse_int(part, bits=32) for part in text.split(",")]


_PARSERS: dict[str, Callable[[str], object]] = {
    "bool": flags.parse_bool,
    "duration": flags.parse_duration,
    "float": flags.parse_float,
    "float32": flags.parse_float,
    "int": flags.parse_int,
    "int32": partial(flags.parse_int, bits=32),
    "int32Slice": _numbers,
    "ip": addresses.parse_ip,
    "mapStringString": flags.parse_map,
    "quantity": _quantity,
    "stringToString": flags.parse_map,
    "uint": flags.parse_uint,
    "vmodule": _vmodule,
}


def parser(kind: str) -> Callable[[str], object]:
    """Return the function that parses a value of this type. It raises ValueError for a bad one."""
    return _PARSERS.get(kind, str)
