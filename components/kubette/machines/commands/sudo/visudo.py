"""`visudo` for a host that has none. It checks a sudoers file, or edits it and keeps the result only if it is valid."""

import argparse
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from kubette.machines.commands.sudo import policy_files


def main() -> int:
    parser = argparse.ArgumentParser("visudo")
    parser.add_argument("-c", "--check", action="store_true", help="only check the file")
    parser.add_argument("-f", "--file", type=Path, help="use this sudoers file")
    parser.add_argument("sudoers", type=Path, nargs="?")
    given = parser.parse_args()
    named = given.sudoers or given.file
    path = named or policy_files.SUDOERS
    try:
        # A named file may be a draft that belongs to its author, such as the one that Ansible validates.
        mistakes = policy_files.load(path, checks_owner=not named).mistakes if given.check else _edit(path)
    except OSError as error:
        mistakes = [f"visudo: {error.filename}: {error.strerror}"]
    for mistake in mistakes:
        print(mistake, file=sys.stderr)
    if given.check and not mistakes:
        print(f"{path}: parsed OK")
    return 1 if mistakes else 0


def _edit(path: Path) -> list[str]:
    draft = path.with_name(f"{path.name}.tmp")
    draft.touch(0o600)
    draft.write_bytes(path.read_bytes() if path.exists() else b"")
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or shutil.which("editor") or "vi"
    subprocess.run([*shlex.split(editor), draft], check=False)
    if mistakes := policy_files.load(draft).mistakes:
        return [*mistakes, f"visudo: {path} is unchanged, and your text is in {draft}"]
    draft.chmod(0o440)
    draft.replace(path)
    return []


if __name__ == "__main__":
    sys.exit(main())
