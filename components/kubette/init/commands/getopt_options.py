"""Pure: reads a command line by a table of options, and words the errors as getopt_long(3) does."""

import getopt
from collections.abc import Mapping, Sequence

from kubette.init.commands.systemctl_options import UsageError


def parse(program: str, argv: Sequence[str], table: Mapping[str, str]) -> tuple[dict[str, list[str]], list[str]]:
    """Return the options' values by their long names, and the command that follows them. Raises UsageError.

    `table` has the letter of each long name, or an empty string. A name that takes a value ends in `=`.
    """
    letters = "".join(letter + ":" * name.endswith("=") for name, letter in table.items() if letter)
    long_names = {f"-{letter}": name for name, letter in table.items()}
    try:
        pairs, command = getopt.getopt(list(argv), letters, list(table))
    except getopt.GetoptError as error:
        raise usage_error(program, error) from None
    values: dict[str, list[str]] = {}
    for option, value in pairs:
        values.setdefault(long_names.get(option, option).strip("-="), []).append(value)
    return values, command


def usage_error(program: str, error: getopt.GetoptError) -> UsageError:
    if "not recognized" not in error.msg:
        return UsageError(f"{program}: {error.msg}")
    if len(error.opt) > 1:
        return UsageError(f"{program}: unrecognized option '--{error.opt}'")
    return UsageError(f"{program}: invalid option -- '{error.opt}'")
