"""Pure: the error of an input that cannot be used."""

from kubette.stdx.printable import printable


class InputError(Exception):
    """An input is damaged, too large or of no known form. The text is for the user, and shows no key or secret."""


class LimitError(InputError):
    """The inputs are too large. Unlike damage to one file of many, that ends the reading."""


def unreadable(name: str, cause: str) -> InputError:
    """Return the error about a file. An archive chooses the names of its files, so they are made safe to print."""
    return InputError(printable(f"cannot read {name}: {cause}"))


def too_large(name: str, cause: str) -> LimitError:
    return LimitError(*unreadable(name, cause).args)


def two_moments(name: str, evidence: str) -> InputError:
    return unreadable(name, f"{evidence}, and a copy shows only one moment; leave one of them out")
