"""Pure: Go's text of a duration, such as `1h30m` or `350ms` (time.ParseDuration and Duration.String).

As in Go, a duration is a whole number of nanoseconds that fits into 64 bits.
"""

import re

SECOND = 10**9
# Go accepts both the micro sign and the Greek letter mu, which look alike. The pattern needs "ms" before "m".
UNITS = {"ns": 1, "us": 10**3, "µs": 10**3, "μs": 10**3, "ms": 10**6, "s": SECOND, "m": 60 * SECOND, "h": 3600 * SECOND}
_DIGITS_MAX = 40
_TERM = rf"([0-9]{{1,{_DIGITS_MAX}}}(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(UNITS)})"


def parse(text: str) -> int:
    """Return a duration in nanoseconds. Raises ValueError with Go's words."""
    if not re.fullmatch(rf"[+-]?(?:0|(?:{_TERM})+)", text):
        raise ValueError(f'time: {_problem(text)} duration "{text}"')
    nanoseconds = 0
    for number, unit in re.findall(_TERM, text):
        whole, _, fraction = number.partition(".")
        fraction = fraction[:_DIGITS_MAX]
        nanoseconds += int(whole + fraction) * UNITS[unit] // 10 ** len(fraction)
    if text.startswith("-"):
        nanoseconds = -nanoseconds
    if not -(2**63) <= nanoseconds < 2**63:
        raise ValueError(f'time: invalid duration "{text}"')
    return nanoseconds


def _problem(text: str) -> str:
    """Describe the first wrong term of a duration."""
    for number, unit in re.findall(r"(?=.)([0-9]*\.?[0-9]*)([^0-9.]*)", re.sub(r"^[+-]", "", text)):
        if number in ("", "."):
            break
        if unit not in UNITS:
            return f'unknown unit "{unit}" in' if unit else "missing unit in"
    return "invalid"


def to_text(nanoseconds: int) -> str:
    """Return a duration as Go prints it, such as `10s`, `2m40s`, `1.234567s` or `350ms`."""
    if nanoseconds < 0:
        return f"-{to_text(-nanoseconds)}"
    if nanoseconds < SECOND:
        # An audited write needs four of these texts. Nine digits survive a float, which is the fastest way.
        if nanoseconds >= 10**6:
            return f"{nanoseconds / 1e6:.9g}ms"
        if nanoseconds >= 10**3:
            return f"{nanoseconds / 1e3:.9g}µs"
        return f"{nanoseconds}ns" if nanoseconds else "0s"
    minutes, rest = divmod(nanoseconds, UNITS["m"])
    hours, minutes = divmod(minutes, 60)
    seconds = f"{rest / SECOND:.9f}".rstrip("0").rstrip(".") + "s"
    if hours:
        return f"{hours}h{minutes}m{seconds}"
    return f"{minutes}m{seconds}" if minutes else seconds
