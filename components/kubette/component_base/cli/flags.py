"""Pure: command-line flags as upstream's programs parse them (spf13/pflag's conventions).

`--name=value`, `--name value`, `--switch`, `--switch=false`, `-ab`, `-n5`; a repeated slice flag appends; an unknown
flag is an error in pflag's words. With `single_dash`, the rules are those of Go's flag package instead.
Values are checked once, here: what `parse` returns needs no further validation of form.
"""

import copy
import csv
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, TypeVar

from kubette.stdx import go_booleans, go_durations, go_integers
from kubette.stdx.go_quoting import quoted


class FlagError(Exception):
    """The command line is wrong; the text is what the user sees."""


class LateValueError(ValueError):
    """A flag's value is well formed, and upstream's programs refuse it only after they have parsed all flags."""


class HelpRequested(Exception):
    """The command line has `--help` or `-h`."""


class VersionRequested(Exception):
    """The command line has `--version`."""


def parse_duration(text: str) -> float:
    """Return the seconds of a duration such as `2m40s`. Raises ValueError with Go's words."""
    return go_durations.parse(text) / go_durations.SECOND


def format_duration(seconds: float) -> str:
    """Return a number of seconds as Go prints a duration."""
    return go_durations.to_text(round(seconds * go_durations.SECOND))


def parse_bool(text: str) -> bool:
    """Go's strconv.ParseBool."""
    if text in go_booleans.WORDS:
        return go_booleans.WORDS[text]
    raise ValueError(f'strconv.ParseBool: parsing "{text}": invalid syntax')


def parse_int(text: str, bits: int = 64) -> int:
    """Read a flag's number, which is written like a Go literal: `0x10` is hexadecimal, and `010` is octal."""
    return go_integers.parse_int(text, 0, bits)


def parse_uint(text: str) -> int:
    """Read a flag's number that has no sign."""
    return go_integers.parse_uint(text, 0)


def parse_float(text: str) -> float:
    """Go's strconv.ParseFloat."""
    try:
        return float(text)
    except ValueError:
        raise ValueError(f'strconv.ParseFloat: parsing "{text}": invalid syntax') from None


def parse_ip(text: str) -> str:
    """Return an IP address in its usual form. An empty text stays empty. Raises ValueError."""
    from kubette.stdx import go_addresses

    address = go_addresses.ip_or_none(text.strip())
    if text and address is None:
        raise ValueError(f"failed to parse IP: {quoted(text)}")
    return str(address or "")


def _parse_slice(text: str) -> list[str]:
    """Parse the value as one CSV record, so that an item in double quotes may contain commas."""
    try:
        return [part.strip() for part in next(csv.reader([text]), [])]
    except csv.Error as error:
        raise ValueError(str(error)) from None


def parse_map(text: str, are_values_optional: bool = False) -> dict[str, str]:
    """Parse comma-separated `key=value` pairs."""
    pairs: dict[str, str] = {}
    for part in filter(None, text.split(",")):
        key, separator, value = part.partition("=")
        if not (separator or are_values_optional):
            raise ValueError(f"{part} must be formatted as key=value")
        pairs[key.strip()] = value.strip()
    return pairs


@dataclass(frozen=True, slots=True)
class Notice:
    """A line for the log about a setting that was accepted."""

    message: str
    setting: str
    reason: str


@dataclass(slots=True)
class Flag:
    """One flag: how it is written, parsed and explained."""

    name: str
    kind: str
    default: Any
    help: str
    parse: Callable[[str], Any]
    shorthand: str = ""
    deprecated: str = ""
    appends: bool = False
    is_hidden: bool = False
    means: str = ""  # for an alias, the flag whose value it sets
    notices: Callable[[Any], Iterable[Notice]] | None = None  # what the log should say about a value
    attribute: str = ""  # where the value goes, if the flag's name cannot be an attribute's

    @property
    def dest(self) -> str:
        return self.attribute or (self.means or self.name).replace("-", "_").replace(".", "_")


class Options:
    """The parsed values: one attribute for each flag, with underscores for dashes.

    Each program has a subclass that gives these attributes their types (see `option`). `args` holds the arguments that
    are not flags, and `changed` holds the names of the flags that were given.
    """

    def __init__(self) -> None:
        self.args: list[str] = []
        self.changed: set[str] = set()
        self.warnings: list[str] = []
        self.notices: list[Notice] = []
        self.reported_version = ""  # from --version=vX.Y.Z


OptionsT = TypeVar("OptionsT", bound=Options)


@dataclass(slots=True)
class FlagSet:
    """The flags of one program. `positional` allows arguments that are not flags."""

    program: str
    description: str = ""
    positional: bool = False
    single_dash: bool = False  # Go's own flag package (etcd) takes -name as well as --name
    flags: dict[str, Flag] = field(default_factory=dict)
    withheld: list[Flag] = field(default_factory=list)  # These flags keep their defaults and cannot be set.
    options_type: type[Options] = Options  # what `parse` returns
    takes_underscores: bool = False  # Kubernetes' programs read --a_b as --a-b
    takes_version: bool = False  # --version=vX.Y.Z sets the version that the program reports
    undeclared: Callable[[], Iterable[Flag]] | None = None  # further flags, which are loaded only when needed

    def complete(self) -> None:
        """Add the `undeclared` flags. A flag that is declared takes precedence."""
        for flag in self.undeclared() if self.undeclared else ():
            self.flags.setdefault(flag.name, flag)
        self.undeclared = None

    def keep(self, names: Collection[str]) -> None:
        """Drop all flags that were added so far, except these."""
        self.withheld += [flag for name, flag in self.flags.items() if name not in names]
        self.flags = {name: flag for name, flag in self.flags.items() if name in names}

    def withhold(self, names: Collection[str]) -> None:
        """Drop these flags, whether they are declared or not."""
        self.keep(self.flags.keys() - names)
        if undeclared := self.undeclared:
            self.undeclared = lambda: [flag for flag in undeclared() if flag.name not in names]

    def _add(self, flag: Flag) -> None:
        assert flag.name not in self.flags, f"flag redefined: {flag.name}"
        self.flags[flag.name] = flag

    def string(self, name: str, default: str = "", help: str = "", shorthand: str = "") -> None:
        self._add(Flag(name, "string", default, help, str, shorthand))

    def bool(self, name: str, default: bool = False, help: str = "", shorthand: str = "") -> None:
        self._add(Flag(name, "bool", default, help, parse_bool, shorthand))

    def uint(self, name: str, default: int = 0, help: str = "") -> None:
        self._add(Flag(name, "uint", default, help, parse_uint))

    def int(self, name: str, default: int = 0, help: str = "", shorthand: str = "") -> None:
        self._add(Flag(name, "int", default, help, parse_int, shorthand))

    def custom(
        self, name: str, default: object, parse: Callable[[str], object], help: str = "", kind: str = "value"
    ) -> None:
        """Add a flag whose `parse` raises ValueError for a bad value. If its value is a dict, repeating it merges."""
        self._add(Flag(name, kind, default, help, parse, appends=isinstance(default, dict)))

    def number(self, name: str, default: float = 0.0, help: str = "") -> None:
        self._add(Flag(name, "float", default, help, parse_float))

    def duration(self, name: str, default_s: float = 0.0, help: str = "") -> None:
        """Add a Go duration (`1m30s`); the value is in seconds."""
        self._add(Flag(name, "duration", default_s, help, parse_duration))

    def strings(self, name: str, default: Sequence[str] = (), help: str = "") -> None:
        """Add a comma-separated list; repeating the flag appends."""
        self._add(Flag(name, "strings", list(default), help, _parse_slice, appends=True))

    def array(self, name: str, help: str = "") -> None:
        """Add a flag that may be repeated, and whose values may contain commas. An empty value adds nothing."""
        self._add(Flag(name, "stringArray", [], help, lambda text: [text] if text else [], appends=True))

    def mapping(self, name: str, default: dict[str, str] | None = None, help: str = "") -> None:
        """Add `key=value` pairs, comma-separated; repeating the flag merges."""
        self._add(Flag(name, "mapStringString", dict(default or {}), help, parse_map, appends=True))

    def configuration_map(self, name: str, help: str = "") -> None:
        """Add a flag like `mapping`, which also takes a `key` without a value."""
        self._add(Flag(name, "mapStringString", {}, help, partial(parse_map, are_values_optional=True), appends=True))

    def set_default(self, name: str, default: object) -> None:
        """Give a flag that several programs share this program's default."""
        self.flags[name].default = default

    def deprecate(self, name: str, message: str) -> None:
        """Mark a flag as deprecated, so that using it prints pflag's deprecation line."""
        self.flags[name].deprecated = message

    def remove(self, name: str, message: str) -> None:
        """Accept a flag that upstream has removed, so that older unit files still work. The help does not show it."""
        self.deprecate(name, message)
        self.flags[name].is_hidden = True

    def rename(self, old: str, new: str, message: str) -> None:
        """Keep the old name of a flag working."""
        self._add(replace(self.flags[new], name=old, means=new))
        self.remove(old, message)

    def parse(self, argv: Sequence[str]) -> Any:
        """Parse the arguments (without the program's name) into Options.

        Raises FlagError, HelpRequested, VersionRequested.
        """
        return self.parse_as(self.options_type, argv)

    def parse_as(self, options_type: type[OptionsT], argv: Sequence[str]) -> OptionsT:
        """Parse like `parse`, into an instance of the given class."""
        options = options_type()
        for flag in (*self.flags.values(), *self.withheld):
            setattr(options, flag.dest, copy.copy(flag.default))
        rest = list(argv)
        requests: dict[str, str] = {}
        while rest:
            word = rest.pop(0)
            if word == "--":
                options.args.extend(rest)
                break
            if not word.startswith("-") or word == "-":
                options.args.append(word)
                if self.single_dash:  # Go's flag package stops at the first argument that is not a flag.
                    options.args.extend(rest)
                    break
            elif word.startswith("--") or self.single_dash:
                self._parse_long(word, rest, options, requests)
            else:
                self._parse_short(word[1:], rest, options, requests)
        # As in cobra, a mistake anywhere in the flags takes precedence over --help.
        if "help" in requests and _value_of(_HELP, requests["help"]):
            raise HelpRequested
        if requests.get("version") == "raw":
            raise VersionRequested("raw")
        if "version" in requests and _value_of(_VERSION, requests["version"]):
            raise VersionRequested
        if not self.positional and any(options.args):
            raise FlagError(self._no_arguments(options.args))
        return options

    def _no_arguments(self, args: list[str]) -> str:
        if self.program == "kubelet":
            return f"unknown command {args[0]}"
        if not self.program.startswith("kube-"):
            return f'unknown command "{args[0]}" for "{self.program}"'
        quoted = " ".join(f'"{each}"' for each in args)
        return f'"{self.program}" does not take any arguments, got [{quoted}]'

    def _find(self, name: str) -> Flag | None:
        if self.takes_underscores:
            name = name.replace("_", "-")
        if name not in self.flags:
            self.complete()
        return self.flags.get(name)

    def _parse_long(self, word: str, rest: list[str], options: Options, requests: dict[str, str]) -> None:
        body = word[2:] if word.startswith("--") else word[1:]
        if body.startswith(("-", "=")):
            raise FlagError(f"bad flag syntax: {word}")
        name, has_value, value = body.partition("=")
        flag = self._find(name)
        if flag is None:
            if self.single_dash and name in ("help", "h"):
                raise HelpRequested
            if name == "version" and self.takes_version and value.startswith("v"):
                options.reported_version = value
                return
            if name in ("help", "version"):
                requests[name] = value if has_value else "true"
                return
            raise FlagError(
                f"flag provided but not defined: -{name}" if self.single_dash else f"unknown flag: --{name}"
            )
        if not has_value:
            if flag.kind != "bool" and not rest:
                raise FlagError(f"flag needs an argument: {'-' if self.single_dash else '--'}{name}")
            value = "true" if flag.kind == "bool" else rest.pop(0)
        self._set(flag, value, options)

    def _parse_short(self, letters: str, rest: list[str], options: Options, requests: dict[str, str]) -> None:
        """Parse `-a`, `-ab`, `-n 5`, `-n5`, `-n=5` or `-an5`."""
        while letters:
            letter = letters[0]
            flag = next((each for each in self.flags.values() if each.shorthand == letter), None)
            if flag is None and letter != "h":
                raise FlagError(f"unknown shorthand flag: '{letter}' in -{letters}")
            remainder = ""
            if len(letters) > 2 and letters[1] == "=":
                value = letters[2:]
            elif flag is None or flag.kind == "bool":
                value = "true"
                remainder = letters[1:]
            elif len(letters) > 1:
                value = letters[1:]
            elif rest:
                value = rest.pop(0)
            else:
                raise FlagError(f"flag needs an argument: '{letter}' in -{letters}")
            if flag is None:
                requests["help"] = value
            else:
                self._set(flag, value, options)
            letters = remainder

    def _set(self, flag: Flag, value: str, options: Options) -> None:
        parsed = _value_of(flag, value, is_go_flag=self.single_dash)
        for notice in flag.notices(parsed) if flag.notices else ():
            if notice not in options.notices:
                options.notices.append(notice)
        if flag.appends and flag.name in options.changed:
            current = getattr(options, flag.dest)
            parsed = {**current, **parsed} if isinstance(current, dict) else [*current, *parsed]
        if flag.deprecated and flag.name not in options.changed:
            options.warnings.append(f"Flag --{flag.name} has been deprecated, {flag.deprecated}")
        options.changed.add(flag.name)
        setattr(options, flag.dest, parsed)

    def usage(self) -> str:
        """Return the text of `--help`, in the layout of cobra and pflag."""
        return "\n".join(
            [
                self.description,
                "",
                "Usage:",
                f"  {self.program} [flags]",
                "",
                "Flags:",
                *self.lines(f"help for {self.program}"),
            ]
        )

    def lines(self, help_text: str = "") -> list[str]:
        """Return a line for each flag, sorted by name. `help_text` describes -h, if the program has that flag."""
        self.complete()
        shown = [
            (flag.name, flag.shorthand, _kind(flag), flag.help + _default(flag))
            for flag in self.flags.values()
            if not flag.is_hidden
        ]
        if help_text:
            shown.append(("help", "h", "", help_text))
        left = {
            name: f"  {f'-{short}, ' if short else '    '}--{name}{f' {kind}' if kind else ''}"
            for name, short, kind, _ in shown
        }
        width = max(map(len, left.values()), default=0)
        further = "\n" + " " * (width + 3)
        return [f"{left[name].ljust(width)}   {text.replace(chr(10), further)}" for name, _, _, text in sorted(shown)]


_HELP = Flag("help", "bool", False, "", parse_bool, "h")
_VERSION = Flag("version", "bool", False, "", parse_bool)


def _value_of(flag: Flag, text: str, is_go_flag: bool = False) -> Any:
    try:
        return flag.parse(text)
    except ValueError as error:
        if is_go_flag:
            raise FlagError(_in_gos_words(flag, text, error)) from None
        names = f"-{flag.shorthand}, --{flag.name}" if flag.shorthand else f"--{flag.name}"
        raise FlagError(f'invalid argument "{text}" for "{names}" flag: {error}') from error


def _kind(flag: Flag) -> str:
    return "" if flag.kind == "bool" else flag.kind


def _default(flag: Flag) -> str:
    """Return the default as pflag's help shows it. An empty default is not shown."""
    value = flag.default
    if value in ("", [], (), {}, 0, 0.0, False, None):
        return ""
    match flag.kind:
        case "string":
            return f' (default "{value}")'
        case "duration":
            return f" (default {format_duration(value)})"
        case "strings":
            return f" (default [{','.join(value)}])"
        case "bool":
            return f" (default {str(value).lower()})"
    return f" (default {value})"


def _in_gos_words(flag: Flag, value: str, error: ValueError) -> str:
    """Return the error of Go's own flag package, which hides the cause for its built-in kinds."""
    is_malformed = str(error).startswith(("strconv.", "time: "))
    if flag.kind == "bool" and is_malformed:
        return f'invalid boolean value "{value}" for -{flag.name}: parse error'
    cause = str(error)
    if is_malformed and flag.kind in ("int", "uint", "float", "duration"):
        cause = go_integers.cause_in_flag_package(error)
    return f'invalid value "{value}" for flag -{flag.name}: {cause}'
