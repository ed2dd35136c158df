"""systemctl's commands that change unit files by hand: edit, set-property, revert, link, add-wants, add-requires.

Every call of systemctl imports this module. Paths are strings here, because importing pathlib would take much of the
startup time.
"""

import os
import sys
from collections.abc import Callable, Sequence

from kubette.init.commands.bus import Bus
from kubette.init.commands.systemctl_options import Options, UsageError, mangle, need


def print_changes(changes: Sequence[Sequence[str]], quiet: bool) -> None:
    for kind, path, target in changes:
        if not quiet:
            print(f"Created symlink {path} → {target}." if kind == "symlink" else f'Removed "{path}".', file=sys.stderr)


def edit(bus: Bus, names: list[str], options: Options) -> int:
    """Opens a drop-in (or, with --full, the unit) in an editor, then reloads."""
    # This imports the unit parser, which most calls of systemctl do not need.
    from kubette.init.commands import unit_editing

    for name in need(names):
        unit = bus.call("GetUnit", name=name)
        if unit["LoadState"] == "not-found" and not options.has("force"):
            print(
                f"No files found for {name}.\nRun 'systemctl edit --force --full {name}' to create a new unit.",
                file=sys.stderr,
            )
            return 1
        paths = [path for path in (unit["FragmentPath"], *unit["DropInPaths"]) if path]
        try:
            unit_editing.change(
                name, paths, options.has("full"), options.has("runtime"), options.last("drop_in", unit_editing.DROP_IN)
            )
        except (unit_editing.EditError, OSError, ValueError) as error:
            print(error, file=sys.stderr)
            return 1
    bus.call("Reload")
    return 0


def set_property(bus: Bus, names: list[str], options: Options) -> int:
    """Run `set-property UNIT KEY=VALUE…`, which changes limits at once and for later starts."""
    from kubette.init.commands import unit_editing
    from kubette.init.execution import cgroup
    from kubette.stdx import control_groups

    if len(names) < 2:
        raise UsageError("Too few arguments.")
    unit = bus.call("GetUnit", name=mangle(names[0]))
    name = unit["Id"]
    if unit["LoadState"] != "loaded" or not name.endswith(".service") or not unit["FragmentPath"]:
        why = (
            f"Unit {name} not found."
            if unit["LoadState"] == "not-found"
            else "Only services with a unit file have limits on this machine."
        )
        print(f"Failed to set unit properties on {name}: {why}", file=sys.stderr)
        return 1
    try:
        keys = unit_editing.set_properties(name, names[1:], options.has("runtime"))
    except (unit_editing.EditError, OSError) as error:
        print(error, file=sys.stderr)
        return 1
    bus.call("Reload")
    for complaint in cgroup.without_controller(keys, control_groups.Tree.of_machine()):
        print(complaint, file=sys.stderr)
    return 0


def revert(bus: Bus, names: list[str], options: Options) -> int:
    """Restore the vendor's version of each unit."""
    from kubette.init.commands import unit_editing

    for name in need(names):
        print_changes([("unlink", path, "") for path in unit_editing.revert(name)], options.has("quiet"))
    bus.call("Reload")
    return 0


_DIRECTORY = "/etc/systemd/system"


def link(bus: Bus, names: list[str], options: Options) -> int:
    """Link unit files from other directories into the search path."""
    if not names:
        raise UsageError("Too few arguments.")
    for name in names:
        path = os.path.abspath(name)
        if not os.path.isfile(path):
            print(f"Failed to link unit: File {path}: No such file or directory", file=sys.stderr)
            return 1
        if not _linked(f"{_DIRECTORY}/{os.path.basename(path)}", path, options):
            return 1
    bus.call("Reload")
    return 0


def add(kind: str) -> Callable[[Bus, list[str], Options], int]:
    """Return the command `add-wants TARGET UNIT…` or `add-requires`."""

    def run(bus: Bus, names: list[str], options: Options) -> int:
        if len(names) < 2:
            raise UsageError("Too few arguments.")
        target = names[0] if "." in names[0] else f"{names[0]}.target"
        for name in map(mangle, names[1:]):
            fragment = bus.call("GetUnit", name=name)["FragmentPath"]
            if not fragment:
                print(f"Failed to add dependency: Unit file {name} does not exist.", file=sys.stderr)
                return 1
            if not _linked(f"{_DIRECTORY}/{target}.{kind}/{name}", fragment, options):
                return 1
        bus.call("Reload")
        return 0

    return run


def _linked(path: str, target: str, options: Options) -> bool:
    """Create a link unless it exists. If another file is in the way, print an error and return False."""
    if os.path.islink(path) and os.readlink(path) == target:
        return True
    if os.path.lexists(path):
        print(
            (
                f"Failed to link unit: File '{path}' already "
                f"exists{' and is a symlink to ' + os.readlink(path) if os.path.islink(path) else ''}."
            ),
            file=sys.stderr,
        )
        return False
    os.makedirs(os.path.dirname(path), exist_ok=True)
    os.symlink(target, path)
    print_changes([("symlink", path, target)], options.has("quiet"))
    return True
