"""Looks for the released names in the present package, by importing it as a user's program would.

`python -m harness.releases.comparison CHECKOUT [RELEASE…]` prints a line for each name that no longer works.
"""

import ast
import functools
import gc
import importlib
import inspect
import pkgutil
import sys
import textwrap
from collections.abc import Iterator
from inspect import Parameter, Signature
from pathlib import Path
from typing import Any

from harness.releases import definitions, history
from harness.releases.definitions import Source
from harness.releases.history import Commit

Call = tuple[list[str], dict[str, str]]  # Each value names the parameter that it is meant for, or is empty.


def losses(checkout: Path, releases: tuple[str, ...]) -> list[str]:
    present = Source(functools.partial(_read, checkout))
    found: dict[str, str] = {}
    for group in history.witnesses(checkout, releases):
        for loss in set.intersection(*(set(_losses_since(commit, present)) for commit in group)):
            found.setdefault(loss, group[0].name[:8])
    return sorted(f"{loss} (since {commit})" for loss, commit in found.items())


def _read(checkout: Path, module: str) -> str:
    stem = checkout / "components" / module.replace(".", "/")
    paths = [path for path in (stem / "__init__.py", stem.with_suffix(".py")) if path.exists()]
    return paths[0].read_text() if paths else ""


def _losses_since(commit: Commit, present: Source) -> Iterator[str]:
    """Yield what is lost. Importing is slow, so only what the source no longer defines in the same way is imported."""
    released = Source(commit.source)
    for module in commit.changed_modules():
        if not definitions.is_public(module.removesuffix(".__main__")):
            continue
        try:
            yield from _losses_in(module, released, present, commit)
        except ImportError as error:
            # One removal can break the import of many modules, whose own names are not to blame.
            yield f"an import fails: {error}"
    for row in commit.former_names - _rows().keys():
        module, _, name = row.partition(":")
        is_only_a_row = row.endswith(("()", "*"))
        is_public = definitions.is_public(row.replace(":", ".").removesuffix(".__init__()"))
        if is_public and (is_only_a_row or not _exists(module, name)):
            yield f"{row} has lost its row"


def _losses_in(module: str, released: Source, present: Source, commit: Commit) -> Iterator[str]:
    if not present.has(module) and not _exists(module, ""):
        yield f"{module} is gone"
        return
    for name, signature in released.definitions(module).items() - present.definitions(module).items():
        owner = name.rpartition(".")[0]
        if owner and not _exists(module, owner):
            continue  # The class itself is reported.
        if not _exists(module, name):
            yield f"{module}:{name} is gone"
        elif signature is not None and not _takes(module, name, signature, commit):
            yield f"{module}:{name}{_text(signature)} takes other arguments"


def _rows() -> dict[str, str]:
    return importlib.import_module("kubette.former.table").ROWS


def _exists(module: str, name: str) -> bool:
    try:
        pkgutil.resolve_name(f"{module}:{name}")
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):
            raise
        return False
    except AttributeError:
        owner, _, member = name.rpartition(".")
        return bool(owner) and member in _attributes(pkgutil.resolve_name(f"{module}:{owner}"))
    return True


@functools.cache
def _attributes(owner: Any) -> set[str]:
    """Return the attributes that only the objects of a class have."""
    names = set()
    for ancestor in getattr(owner, "__mro__", ()):
        if ancestor.__module__.startswith("kubette."):
            names.update(inspect.get_annotations(ancestor))
            names.update(
                definitions.instance_attributes(ast.parse(textwrap.dedent(inspect.getsource(ancestor))).body[0])
            )
    return names


def _takes(module: str, name: str, released: Signature, commit: Commit) -> bool:
    owner_name, _, member = name.rpartition(".")
    owner = pkgutil.resolve_name(f"{module}:{owner_name}")
    present = getattr(owner, member, None)
    if any(_is_new(row, commit) for row in _adapter_rows(owner, member)):
        return True  # What an adapter makes of its arguments shows only in a call, so its own test judges it.
    if not callable(present):
        # A former method may stand for a method of an attribute, which only an object has.
        return f"{owner.__module__}:{name}" in _rows() if owner_name else False
    is_static = isinstance(inspect.getattr_static(owner, member, None), staticmethod)
    if owner_name and not is_static and not inspect.ismethod(present):
        present = functools.partial(present, None)  # This stands for the object.
    parameters = inspect.signature(present).parameters.values()
    # An adapted function shows `**former`, although it does not take every keyword.
    signature = Signature([one for one in parameters if (one.name, one.kind) != ("former", one.VAR_KEYWORD)])
    return all(_accepts(signature, call) for call in _calls(released))


def _adapter_rows(owner: Any, member: str) -> list[str]:
    """Return the rows that send the calls of a function, a method or a class through an adapter."""
    present = getattr(owner, member, None)
    if inspect.isclass(present):
        return _adapter_rows(present, "__init__")
    if inspect.isclass(owner):
        names = [f"{ancestor.__module__}:{ancestor.__qualname__}.{member}" for ancestor in owner.__mro__]
    else:
        names = [f"{getattr(present, '__module__', '')}:{getattr(present, '__name__', '')}"]
    return [f"{name}()" for name in names if f"{name}()" in _rows()]


def _is_new(row: str, commit: Commit) -> bool:
    """Return whether the release did not have this adapter yet, or had it in another form."""
    adapter = pkgutil.resolve_name(_rows()[row])
    return row not in commit.former_names or inspect.getsource(adapter) not in commit.source(adapter.__module__)


def _calls(released: Signature) -> Iterator[Call]:
    """Yield the calls with all arguments and with only the required ones, each by position and by keyword."""
    everything = [one for one in released.parameters.values() if one.default is one.empty or one.name[0] != "_"]
    is_open = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
    required = [one for one in everything if one.default is one.empty and one.kind not in is_open]
    for given in (everything, required):
        positional = [one for one in given if one.kind <= one.VAR_POSITIONAL]
        yield _call(given, positional)
        named = [one for one in given if one.kind is not one.VAR_POSITIONAL]
        yield _call(named, [one for one in named if one.kind is one.POSITIONAL_ONLY])


def _call(given: list[Parameter], by_position: list[Parameter]) -> Call:
    keywords = {one.name: one.name for one in given if one not in by_position}
    values = [one.name if one.kind is one.POSITIONAL_OR_KEYWORD else "" for one in by_position]
    return values, keywords


def _accepts(present: Signature, call: Call) -> bool:
    try:
        bound = present.bind(*call[0], **call[1])
    except TypeError:
        return False
    return all(value in (name, "") for name, value in bound.arguments.items() if isinstance(value, str))


def _text(signature: Signature) -> str:
    return str(signature).replace("=Ellipsis", "=…")


if __name__ == "__main__":
    gc.disable()  # It would walk the syntax trees again and again, and double the time.
    checkout, *releases = sys.argv[1:]
    for line in losses(Path(checkout), tuple(releases) or history.RELEASES):
        print(line)
