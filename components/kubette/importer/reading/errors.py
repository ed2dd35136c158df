"""Pure: the error of an input that cannot be used."""

from kubette.stdx.printable import printable


class InputError(Exception):
    """An input is damaged, too large or of no known form. The text is for the user, and shows no key or secret."""


def unreadable(name: str, cause: str) -> InputError:
    """Return the error about a file. An archive chooses the names of its files, so they are made safe to print."""
    return InputError(printable(f"cannot read {name}: {cause}"))
