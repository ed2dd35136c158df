"""Pure: reads integers as Go's strconv does, and fails in its words.

Python's `int` also takes spaces, underscores and the digits of other scripts, and it knows no range. `str.isdigit` is
no guard for it, because that is true of "²" too.

Base 0 reads a number like a Go literal: `0x10` is hexadecimal, `010` is octal, and `1_000` is a thousand.
"""

from kubette.stdx.go_quoting import quoted

_OUT_OF_RANGE = "value out of range"
_INVALID_SYNTAX = "invalid syntax"
_DIGITS = {2: "01", 8: "01234567", 10: "0123456789", 16: "0123456789abcdefABCDEF"}
_PREFIXES = {"0b": 2, "0B": 2, "0o": 8, "0O": 8, "0x": 16, "0X": 16}
_DIGITS_MAX = 65  # So many exceed 64 bits in every base. Python refuses to convert thousands of digits.


def parse_int(text: str, base: int = 10, bits: int = 64) -> int:
    """Read a number as strconv.ParseInt does. Raises ValueError."""
    return _checked("ParseInt", text, _signed(text, base, bits))


def parse_uint(text: str, base: int = 10, bits: int = 64) -> int:
    """Read a number without a sign, as strconv.ParseUint does. Raises ValueError."""
    return _checked("ParseUint", text, _unsigned(text, base, bits))


def atoi(text: str) -> int:
    """Read a decimal number as strconv.Atoi does. Raises ValueError."""
    return _checked("Atoi", text, _signed(text, 10, 64))


def int_or_none(text: str, bits: int = 64) -> int | None:
    """Read a decimal number, or return None where `parse_int` would fail."""
    if text.isdigit() and text.isascii() and len(text) * 4 < bits:  # Loops over all pods and nodes come this way.
        return int(text)
    number = _signed(text, 10, bits)
    return None if isinstance(number, str) else number


def uint_or_none(text: str) -> int | None:
    """Read a decimal number, or return None where `parse_uint` would fail."""
    number = _unsigned(text, 10, 64)
    return None if isinstance(number, str) else number


def cause_in_flag_package(error: ValueError) -> str:
    """Return the little that Go's flag package says of an error in a flag of one of its built-in kinds."""
    return _OUT_OF_RANGE if str(error).endswith(_OUT_OF_RANGE) else "parse error"


def _checked(function: str, text: str, number: int | str) -> int:
    if isinstance(number, str):
        raise ValueError(f"strconv.{function}: parsing {quoted(text)}: {number}")
    return number


def _signed(text: str, base: int, bits: int) -> int | str:
    """Return the number, or what is wrong with it."""
    sign = text[:1]
    number = _unsigned(text[1:] if sign in "+-" else text, base, bits)
    if isinstance(number, str):
        return number
    if sign == "-":
        return -number if number <= 1 << bits - 1 else _OUT_OF_RANGE
    return number if number < 1 << bits - 1 else _OUT_OF_RANGE


def _unsigned(text: str, base: int, bits: int) -> int | str:
    """Return the number, or what is wrong with it."""
    is_decimal = base == 10 or (base == 0 and text[:1] != "0")
    if is_decimal and text.isdigit() and text.isascii() and len(text) < _DIGITS_MAX:  # This is the usual case.
        number = int(text)
        return _OUT_OF_RANGE if number >> bits else number
    separator = ""
    if base == 0:
        separator = "_"
        base, text = _base_of_literal(text)
    rest = text.lstrip(_DIGITS[base] + separator)
    digits = text.removesuffix(rest).replace("_", "")
    number = int(digits.lstrip("0")[:_DIGITS_MAX] or "0", base)
    # The order matters. Go reads from the left, so it reports an overflow before a wrong character behind it.
    if number >> bits:
        return _OUT_OF_RANGE
    if rest or not digits or text[0] == "_" or text[-1] == "_" or "__" in text:
        return _INVALID_SYNTAX
    return number


def _base_of_literal(text: str) -> tuple[int, str]:
    """Return a literal's base and its digits. One underscore may follow a prefix."""
    if text[:2] in _PREFIXES:
        return _PREFIXES[text[:2]], text[2:].removeprefix("_")
    return 8 if text.startswith("0") else 10, text
