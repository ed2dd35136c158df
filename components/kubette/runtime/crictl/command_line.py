"""Pure: flags as cri-tools parses them (urfave/cli).

Each name of a flag takes one dash or two, switches may be combined (`-it`), and the flags end at the first argument.
"""

from collections.abc import Sequence

from kubette.component_base.cli import flags, option


class Parser:
    """The flags of one command. `names` is a text such as `all,a pull-timeout,pt`."""

    def __init__(self, options_type: type[flags.Options], names: str) -> None:
        self._spellings = [each.split(",") for each in names.split()]
        self._long_names = {}
        for spellings in self._spellings:
            self._long_names.update(dict.fromkeys(spellings, spellings[0]))
        self._flag_set = option.flag_set(options_type, "crictl", positional=True, single_dash=True)
        self._flag_set.keep(set(self._long_names.values()))

    def split(self, words: Sequence[str]) -> tuple[list[str], list[str]]:
        """Return the leading flags as `--long-name=value`, and the words after them."""
        found = []
        rest = list(words)
        while rest and rest[0].startswith("-") and rest[0] != "-":
            word = rest.pop(0)
            if word == "--":
                break
            name, has_value, value = word.lstrip("-").partition("=")
            is_combined = len(name) > 1 and not word.startswith("--") and not has_value
            if name not in self._long_names and is_combined and all(letter in self._long_names for letter in name):
                rest[:0] = [f"-{letter}" for letter in name]
            elif name in ("h", "help"):
                raise flags.HelpRequested
            elif name not in self._long_names:
                raise flags.FlagError(f"flag provided but not defined: -{name}")
            else:
                flag = self._flag_set.flags[self._long_names[name]]
                if not has_value and flag.kind != "bool" and not rest:
                    raise flags.FlagError(f"flag needs an argument: -{name}")
                if not has_value:
                    value = "true" if flag.kind == "bool" else rest.pop(0)
                found.append(f"--{flag.name}={value}")
        return found, rest

    def parse(self, options_type: type[flags.OptionsT], found: Sequence[str], args: Sequence[str]) -> flags.OptionsT:
        return self._flag_set.parse_as(options_type, [*found, "--", *args])

    def flag_words(self) -> list[str]:
        return [f"--{spellings[0]}" for spellings in self._spellings]

    def help_lines(self) -> list[str]:
        rows = []
        for spellings in sorted(self._spellings):
            flag = self._flag_set.flags[spellings[0]]
            value = "" if flag.kind == "bool" else " value"
            rows.append((", ".join(f"{'-' * min(len(name), 2)}{name}{value}" for name in spellings), flag.help))
        rows.append(("--help, -h", "Print this text"))
        width = max(len(names) for names, _ in rows)
        return [f"   {names.ljust(width)}  {text}" for names, text in rows]
