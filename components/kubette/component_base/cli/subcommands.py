"""Pure: how spf13/cobra finds the next subcommand when flags stand before it."""

from collections.abc import Sequence

from kubette.component_base.cli.flags import FlagSet


def next_word(words: Sequence[str], flags: FlagSet) -> int | None:
    """Return the index of the first word that is neither a flag nor a flag's value.

    `flags` are those of the command found so far. Any other flag is assumed to take a value, which is why the flag of
    a subcommand may stand before that subcommand, and a switch of it may not.
    """
    switches = set()
    for flag in flags.flags.values():
        if flag.kind == "bool":
            switches |= {f"--{flag.name}", f"-{flag.shorthand}"}
    index = 0
    while index < len(words) and words[index] != "--":
        word = words[index]
        if word and not word.startswith("-"):
            return index
        is_one_flag = word.startswith("--") or len(word) == 2
        takes_next = is_one_flag and "=" not in word and word not in switches
        index += 2 if takes_next else 1
    return None
