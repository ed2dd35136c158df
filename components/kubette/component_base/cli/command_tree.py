"""Pure: a tree of commands with flags, which are found, parsed and explained as upstream's (spf13/cobra) are.

etcdctl, etcdutl, kubeadm and the kind shim each declare such a tree. Flags may stand anywhere on the line. A program
runs the command that `resolve` returns, and prints help and errors in the manner of the real one.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.component_base.cli.flags import FlagError, FlagSet, HelpRequested, Options, VersionRequested
from kubette.stdx.go_quoting import quoted

Flags = Callable[[FlagSet], None]
_TYPOS_MAX = 2


def no_flags(flags: FlagSet) -> None:
    """Declare no flags, for a command that has none of its own."""


@dataclass(frozen=True, slots=True)
class Command:
    """One word of the command line. Without `run`, it is only a group.

    `commands` and `long` may be functions, so that their imports do not slow down the other commands.
    """

    use: str  # the command's name, followed by its arguments
    short: str
    run: Callable[[Any], None] | None = None
    flags: Flags = no_flags
    inherited: Flags = no_flags  # These are flags of its subcommands too.
    commands: Sequence["Command"] | Callable[[], Sequence["Command"]] = ()
    long: str | Callable[[], str] = ""
    options_type: type[Options] | None = None  # It holds for the subcommands too.
    args_max: int | None = None
    choices: tuple[str, ...] = ()  # the arguments that completion offers
    required: tuple[str, ...] = ()  # flags that must be given
    bare_use: bool = False  # no "[flags]" in the line of its usage
    takes_prefixes: bool = False  # If the root has this, every command may be shortened while it is unambiguous.
    since: str = ""  # the release that added the command
    # The real program of these releases lacks the command. Where ours still runs it, it says so with this advice.
    lacking_in: tuple[str, ...] = ()
    advice: str = ""

    @property
    def name(self) -> str:
        return self.use.split()[0]

    def subcommands(self) -> Sequence["Command"]:
        return self.commands() if callable(self.commands) else self.commands

    def listed(self) -> list[tuple[str, str]]:
        """Return the name and the short help of each subcommand, in alphabetical order."""
        return sorted((each.name, each.short) for each in self.subcommands())

    def description(self) -> str:
        return self.long() if callable(self.long) else self.long


# A root lists this among its commands.
HELP = Command("help [command]", "Explain a command and its flags", long="Name the command with all its words.")


@dataclass(frozen=True, slots=True)
class Place:
    """A command in its tree."""

    command: Command
    parent: "Place | None" = None

    @property
    def path(self) -> list[Command]:
        """Return the commands from the root to this one."""
        return [*self.parent.path, self.command] if self.parent else [self.command]

    @property
    def name(self) -> str:
        """Return the whole name, such as `kubeadm token create`."""
        return " ".join(command.name for command in self.path)

    @property
    def use(self) -> str:
        """Return the line of usage."""
        words = f"{self.parent.name} {self.command.use}" if self.parent else self.command.use
        return words if self.command.bare_use else f"{words} [flags]"

    def walk(self) -> Iterator["Place"]:
        """Yield this place and all below it."""
        yield self
        for command in self.command.subcommands():
            yield from Place(command, self).walk()

    def flags(self) -> FlagSet:
        """Return every flag that the command takes."""
        return self._flag_set(self.command.flags, *(command.inherited for command in self.path))

    def own_flags(self) -> FlagSet:
        """Return the flags that the command declares, for itself and for its subcommands."""
        return self._flag_set(self.command.flags, self.command.inherited)

    def inherited_flags(self) -> FlagSet:
        return self._flag_set(*(command.inherited for command in self.path[:-1]))

    def _flag_set(self, *declarations: Flags) -> FlagSet:
        flags = FlagSet(self.name, positional=True)
        for command in self.path:
            flags.options_type = command.options_type or flags.options_type
        for declare in declarations:
            declare(flags)
        return flags

    def first_argument(self, words: Sequence[str]) -> int | None:
        """Return the index of the first word that is neither a flag nor a flag's value.

        An unknown flag is assumed to take a value. So the flag of a subcommand may stand before that subcommand, and
        a switch of it may not.
        """
        switches = set()
        for flag in self.flags().flags.values():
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

    def help(self) -> str:
        """Return the help in cobra's default layout."""
        command = self.command
        lines = [(command.description() or command.short).rstrip("\n"), "", "Usage:"]
        if command.run or self.parent:  # Upstream's groups count as runnable, because they print this help.
            lines.append(f"  {self.use}")
        if listed := command.listed():
            width = max(11, *(len(name) for name, _ in listed))
            lines += [f"  {self.name} [command]", "", "Available Commands:"]
            lines += [f"  {name:{width}} {short}" for name, short in listed]
        lines += ["", "Flags:", *self.own_flags().lines(f"help for {command.name}")]
        if inherited := self.inherited_flags().lines():
            lines += ["", "Global Flags:", *inherited]
        if listed:
            lines += ["", f'Run "{self.name} [command] --help" to see what one of these commands does.']
        return "\n".join(lines)


@dataclass(frozen=True, slots=True)
class Invocation:
    """A parsed command line. Its command may be a mere group."""

    place: Place
    options: Options  # of the command's `options_type`
    words: list[str]  # as typed, without the command's name


class UsageError(FlagError):
    """The command line is wrong. `place` is None if it names no command at all."""

    def __init__(self, message: str, place: Place | None) -> None:
        super().__init__(message)
        self.place = place


class ShowHelp(Exception):
    """The user has asked for the help of a command. A `complaint` says that the command does not exist."""

    def __init__(self, place: Place, complaint: str = "") -> None:
        super().__init__(place.name)
        self.place = place
        self.complaint = complaint


def find(root: Command, words: Sequence[str]) -> tuple[Place, list[str]]:
    """Return the command that `words` name, and the remaining words."""
    place = Place(root)
    rest = list(words)
    while place.command.commands and (at := place.first_argument(rest)) is not None:
        subcommands = place.command.subcommands()
        matching = [each for each in subcommands if each.name == rest[at]]
        if not matching and root.takes_prefixes:
            matching = [each for each in subcommands if each.name.startswith(rest[at])]
        if len(matching) != 1:
            break
        place = Place(matching[0], place)
        del rest[at]
    return place, rest


def resolve(root: Command, words: Sequence[str]) -> Invocation:
    """Find the command, and parse its flags. Raises UsageError or ShowHelp."""
    place, rest = find(root, words)
    command = place.command
    if command is root and root.args_max is None and (at := place.first_argument(rest)) is not None:
        raise UsageError(_unknown(rest[at], place) + _suggestions(rest[at], root), None)
    try:
        options = place.flags().parse(rest)
    except HelpRequested:
        raise ShowHelp(place) from None
    except VersionRequested:
        raise UsageError("unknown flag: --version", place) from None
    except FlagError as error:
        raise UsageError(str(error), place) from None
    if command is HELP:
        raise _help_on(root, options.args)
    if command.args_max == 0 and options.args:
        raise UsageError(_unknown(options.args[0], place), place)
    if command.args_max and len(options.args) > command.args_max:
        raise UsageError(f"accepts at most {command.args_max} arg(s), received {len(options.args)}", place)
    if missing := [f'"{name}"' for name in sorted(command.required) if name not in options.changed]:
        raise UsageError(f"required flag(s) {', '.join(missing)} not set", place)
    return Invocation(place, options, rest)


def _help_on(root: Command, words: Sequence[str]) -> ShowHelp:
    place, rest = find(root, words)
    if place.parent or not rest:
        return ShowHelp(place)
    topic = " ".join(quoted(word) if "`" in word else f"`{word}`" for word in words)
    return ShowHelp(place, f"Unknown help topic [{topic}]")


def _unknown(word: str, place: Place) -> str:
    return f'unknown command {quoted(word)} for "{place.name}"'


def _suggestions(typed: str, root: Command) -> str:
    names = [each.name for each in root.subcommands() if each is not HELP and _resembles(typed.lower(), each.name)]
    return "\n\nDid you mean this?\n" + "".join(f"\t{name}\n" for name in names) if names else ""


def _resembles(typed: str, name: str) -> bool:
    """Return whether `name` begins with `typed`, or is only a few edits away (Levenshtein)."""
    costs = list(range(len(name) + 1))
    for i, letter in enumerate(typed, 1):
        diagonal = costs[0]
        costs[0] = i
        for j, other in enumerate(name, 1):
            cheapest = min(costs[j] + 1, costs[j - 1] + 1, diagonal + (letter != other))
            diagonal = costs[j]
            costs[j] = cheapest
    return name.startswith(typed) or costs[-1] <= _TYPOS_MAX
