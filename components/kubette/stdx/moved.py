"""Keeps the former names of modules working after they have moved.

Each top-level package may have a file `moved.txt`. A line has an old name in that package and the new name:

    kubette.a.old        kubette.b.new       a module, or a package with everything in it
    kubette.a.old.*      kubette.b.new.*     only the modules in it; `kubette.a.old` itself still exists
    kubette.a.old:name   kubette.b.new:name  one name of a module that still exists

Importing an old name gives the same module object as the new name, and `python -m` runs the new module.
A module that was renamed inside a moved package is listed under the package's new name.
For the second form, an `old.py` that is no longer a package sets `__path__: list[str] = []`.
For the third form, the old module sets `__getattr__ = moved.names(__name__)`.
"""

import functools
import importlib
import sys
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import CodeType, ModuleType

_ROOT = Path(__file__).parents[1]


@functools.cache
def table(package: str) -> dict[str, str]:
    """Return the new name for each old name in the `moved.txt` of a top-level package."""
    try:
        lines = (_ROOT / package / "moved.txt").read_text().splitlines()
    except OSError:
        return {}
    rows = [line.split() for line in lines if line and not line.startswith("#")]
    return {row[0]: row[1] for row in rows}


def new_name(module: str) -> str | None:
    """Return where a module has moved, or None. The most specific line wins."""
    rows = table(module.split(".")[1])
    if module in rows:
        return rows[module]
    parent = module
    while parent := parent.rpartition(".")[0]:
        if target := rows.get(parent) or rows.get(f"{parent}.*"):
            return target.removesuffix(".*") + module.removeprefix(parent)
    return None


def find_spec(name: str) -> ModuleSpec | None:
    """Return a spec that loads the new module under the old name, or None if `name` is not an old name."""
    import importlib.util

    target = new_name(name)
    found = importlib.util.find_spec(target) if target else None
    if found is None:
        return None
    is_package = found.submodule_search_locations is not None
    if is_package and _InMovedPackage not in sys.meta_path:
        sys.meta_path.insert(0, _InMovedPackage)
    return ModuleSpec(name, _Alias(found.name), is_package=is_package)  # type: ignore[arg-type]


def names(module: str) -> Callable[[str], object]:
    """Return a module's `__getattr__`, which imports a moved name from its new module when it is asked for."""

    def find(name: str) -> object:
        target = None if name.startswith("__") else table(module.split(".")[1]).get(f"{module}:{name}")
        if target is None:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        new_module, _, attribute = target.partition(":")
        return getattr(importlib.import_module(new_module), attribute)

    return find


class _InMovedPackage:
    """Python would find the files of a moved package by itself, and load each a second time under the old name."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        parent = name.rpartition(".")[0]
        if not name.startswith("kubette.") or parent not in sys.modules or sys.modules[parent].__name__ == parent:
            return None
        return find_spec(name)


class _Alias:
    """The loader of an old name."""

    def __init__(self, target: str) -> None:
        self._target = target

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = importlib.import_module(self._target)

    def get_code(self, name: str) -> CodeType:
        """Return what `python -m` runs."""
        source = f"import runpy; runpy.run_module({self._target!r}, run_name='__main__', alter_sys=True)"
        return compile(source, f"<moved module {name}>", "exec")
