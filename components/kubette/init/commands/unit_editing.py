"""Implements `systemctl edit` and `systemctl revert`, which manage local changes to units (systemctl(1)).

The editor opens a separate file that shows the unit's current text. Whatever is left between the markers is installed,
unless it is empty.
"""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from kubette.init.unit_files.loader import CONFIG_DIRECTORY, CONTROL_DIRECTORIES, RUNTIME_DIRECTORY, VENDOR_DIRECTORY
from kubette.init.unit_files.resource_settings import SETTINGS
from kubette.stdx import files, input_files, saved_text

DROP_IN = "override.conf"
_BEGIN = "### Anything between here and the comment below will become the new contents of the file"
_END = "### Lines below this comment will be discarded"


class EditError(Exception):
    """Nothing was changed; the text says why."""


def editor() -> list[str]:
    """Return the command of the administrator's editor. Raises EditError."""
    wishes = (os.environ.get(name) for name in ("SYSTEMD_EDITOR", "EDITOR", "VISUAL"))
    for each in (*filter(None, wishes), "editor", "nano", "vim", "vi"):
        if shutil.which(each.split()[0]):
            return each.split()
    raise EditError("Cannot edit units: no editor available. Please set either $SYSTEMD_EDITOR, $EDITOR or $VISUAL.")


def draft(target: Path, present: str, shown: Iterable[tuple[str, str]]) -> str:
    """Return the text that the editor opens for a drop-in. The files in `shown` appear as comments."""
    lines = [f"### Editing {target}", _BEGIN, "", present.rstrip("\n"), "", _END]
    for path, text in shown:
        lines += ["", f"### {path}", *(f"# {line}" if line else "#" for line in text.splitlines())]
    return "\n".join(lines) + "\n"


def wanted(text: str) -> str:
    """Return the text between a draft's marks, or all of it if the marks were deleted."""
    body = (text.partition(_BEGIN)[2] if _BEGIN in text else text).partition(_END)[0].strip()
    return f"{body}\n" if body else ""


def _read(path: Path | str) -> str:
    """Read a unit's file so that a comment in another encoding survives the edit."""
    return saved_text.decode_leniently(input_files.read(path), "surrogateescape")


def edit(command: Sequence[str], target: Path, text: str) -> str:
    """Open `text` in the editor, and return the result. Raises EditError."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, target.name)
        path.write_text(text, errors="surrogateescape")
        if subprocess.run([*command, str(path)], check=False).returncode:
            raise EditError(f"Editing {target} failed: the editor {command[0]} ended with an error.")
        try:
            return _read(path)
        except OSError as error:
            raise EditError(f"Editing {target} failed: {error}") from None


def change(name: str, paths: Sequence[str], full: bool, runtime: bool = False, drop_in: str = DROP_IN) -> Path:
    """Edit a unit, whose `paths` begin with its fragment. Return the file written. Raises EditError and OSError."""
    directory = Path(RUNTIME_DIRECTORY if runtime else CONFIG_DIRECTORY)
    target = (
        directory / name
        if full
        else directory / f"{name}.d" / (drop_in if drop_in.endswith(".conf") else f"{drop_in}.conf")
    )
    texts = [(path, _read(path)) for path in paths if Path(path).exists()]
    present = dict(texts).get(str(target), "")
    if full:
        made = edit(editor(), target, present or (texts[0][1] if texts else "")).rstrip() + "\n"
    else:
        made = wanted(
            edit(editor(), target, draft(target, present, [each for each in texts if each[0] != str(target)]))
        )
    if not made.strip():
        raise EditError(f'Editing "{target}" canceled: temporary file is empty.')
    target.parent.mkdir(parents=True, exist_ok=True)
    if target.is_symlink():
        target.unlink()  # Writing through an alias or a link would change the vendor's file.
    files.write_atomic(target, made.encode(errors="surrogateescape"))
    return target


def set_properties(name: str, assignments: Sequence[str], runtime: bool) -> list[str]:
    """Write a drop-in for every property or for none, and return their keys. Raises EditError."""
    values = {}
    for assignment in assignments:
        key, has_value, value = assignment.partition("=")
        if not has_value:
            raise EditError(f"Not an assignment: {assignment}")
        if key not in SETTINGS:
            raise EditError(
                f"Failed to set unit properties on {name}: Cannot set property {key}, or unknown property. There are "
                f"{', '.join(SETTINGS)}."
            )
        try:
            if value:
                SETTINGS[key].parse(value)
        except ValueError:
            raise EditError(f"Failed to parse {assignment}: Invalid argument") from None
        values[key] = value
    folder = Path(CONTROL_DIRECTORIES[runtime], f"{name}.d")
    folder.mkdir(parents=True, exist_ok=True)
    for key, value in values.items():
        # A file in /etc hides one of the same name in /run, but the latest setting must win. So the runtime file gets a
        # name that sorts after the one in /etc.
        lasting = Path(CONTROL_DIRECTORIES[0], folder.name, f"50-{key}.conf")
        overriding = Path(CONTROL_DIRECTORIES[1], folder.name, f"51-{key}.conf")
        overriding.unlink(missing_ok=True)
        target = overriding if runtime and lasting.exists() else folder / lasting.name
        target.write_text(f'# Written by "systemctl set-property". Do not edit.\n[Service]\n{key}={value}\n')
    return [key for key, value in values.items() if value]


def revert(
    name: str,
    directories: Sequence[str] = (CONFIG_DIRECTORY, RUNTIME_DIRECTORY, *CONTROL_DIRECTORIES),
    vendor: str = VENDOR_DIRECTORY,
) -> list[str]:
    """Remove a unit's drop-ins, its mask and any file that overrides the vendor's. Return the removed paths."""
    gone = []
    for directory in directories:
        folder = Path(directory, f"{name}.d")
        if folder.is_dir():
            gone += [*(str(path) for path in sorted(folder.iterdir())), str(folder)]
            shutil.rmtree(folder)
    for directory in directories:
        path = Path(directory, name)
        is_masked = path.is_symlink() and os.readlink(path) == "/dev/null"
        if is_masked or (os.path.lexists(path) and Path(vendor, name).exists()):
            path.unlink()
            gone.append(str(path))
    return gone
