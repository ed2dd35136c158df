"""Pure: flags that are declared as the attributes of a class, so that one line gives a flag its name, type and help.

    class Options(flags.Options):
        secure_port: int = option.integer(6443, "The HTTPS port of the API.")  # --secure-port

    flag_set = option.flag_set(Options, "kube-apiserver")
    options = flag_set.parse(argv)  # an instance of Options

As with `dataclasses.field`, each function here is annotated with the type of the value that the attribute has after
parsing. That is how mypy compares the attribute's annotation with the kind of the flag.

A class body runs once, at import, and a warm-started program may be of another release than its parent. So a flag
that depends on the release is declared with `added_by`, whose function runs each time a flag set is built.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar, cast

from kubette.component_base.cli.flags import FlagSet, Options, parse_ip
from kubette.stdx import go_integers

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class _Declaration:
    add: Callable[[FlagSet, str], None]  # adds the flag to a flag set, under the given name


def flag_set(
    options_type: type[Options],
    program: str,
    description: str = "",
    *,
    positional: bool = False,
    single_dash: bool = False,
) -> FlagSet:
    """Return the flags that a class and its bases declare. Parsing them gives an instance of that class."""
    flags = FlagSet(program, description, positional, single_dash, options_type=options_type)
    add_all(flags, options_type)
    return flags


def add_all(flags: FlagSet, options_type: type[Options]) -> None:
    """Add the flags that a class and its bases declare to an existing flag set."""
    declarations = dict(_declarations(options_type))  # a subclass may declare a flag again, with another default
    for attribute, declaration in declarations.items():
        name = attribute.removesuffix("_").replace("_", "-")
        declaration.add(flags, name)
        if attribute.endswith("_"):  # The flag's name is a keyword of Python.
            flags.flags[name].attribute = attribute


def _declarations(options_type: type) -> Iterator[tuple[str, _Declaration]]:
    for base in options_type.__bases__:
        yield from _declarations(base)
    for attribute, value in vars(options_type).items():
        if isinstance(value, _Declaration):
            yield attribute, value


def added_by(add: Callable[[FlagSet, str], None]) -> Any:
    """Declare a flag that `add(flag_set, name)` adds when the flag set is built."""
    return _Declaration(add)


def string(default: str = "", help: str = "", shorthand: str = "") -> str:
    return cast(str, added_by(lambda flags, name: flags.string(name, default, help, shorthand)))


def ip(default: str = "", help: str = "") -> str:
    return custom(default, lambda text: parse_ip(text) or default, help, kind="ip")


def boolean(default: bool = False, help: str = "", shorthand: str = "") -> bool:
    return cast(bool, added_by(lambda flags, name: flags.bool(name, default, help, shorthand)))


def integer(default: int = 0, help: str = "", shorthand: str = "") -> int:
    return cast(int, added_by(lambda flags, name: flags.int(name, default, help, shorthand)))


def unsigned(default: int = 0, help: str = "") -> int:
    return cast(int, added_by(lambda flags, name: flags.uint(name, default, help)))


def number(default: float = 0.0, help: str = "") -> float:
    return cast(float, added_by(lambda flags, name: flags.number(name, default, help)))


def duration(default_s: float = 0.0, help: str = "") -> float:
    """Declare a Go duration (`1m30s`). The value is in seconds."""
    return cast(float, added_by(lambda flags, name: flags.duration(name, default_s, help)))


def strings(default: Sequence[str] = (), help: str = "") -> list[str]:
    """Declare a comma-separated list. Repeating the flag appends to it."""
    return cast(list[str], added_by(lambda flags, name: flags.strings(name, default, help)))


def array(help: str = "") -> list[str]:
    """Declare a flag that may be repeated, and whose values may contain commas."""
    return cast(list[str], added_by(lambda flags, name: flags.array(name, help)))


def mapping(default: dict[str, str] | None = None, help: str = "") -> dict[str, str]:
    """Declare comma-separated `key=value` pairs. Repeating the flag merges them."""
    return cast(dict[str, str], added_by(lambda flags, name: flags.mapping(name, default, help)))


def configuration_map(help: str = "") -> dict[str, str]:
    """Declare a `mapping` in which a key may stand without a value."""
    return cast(dict[str, str], added_by(lambda flags, name: flags.configuration_map(name, help)))


def custom(default: T, parse: Callable[[str], T], help: str = "", kind: str = "value") -> T:
    """Declare a flag with a syntax of its own. `parse` raises ValueError for a bad value."""
    return cast(T, added_by(lambda flags, name: flags.custom(name, default, parse, help, kind)))


def logging_format() -> str:
    """Declare `--logging-format`, which `run.run` applies."""
    return string("text", 'The format of the log: "text" or "json".')


def verbosity() -> int:
    """Declare klog's `-v`."""

    def add(flags: FlagSet, name: str) -> None:
        text = "How much to log. 0 logs the essentials, and 4 or more helps with debugging."
        # Unlike the numbers of other flags, a level is always decimal.
        flags.custom(name, 0, lambda level: go_integers.parse_uint(level, bits=31), text, "uint")
        flags.flags[name].shorthand = "v"

    return cast(int, added_by(add))
