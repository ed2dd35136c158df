"""The AppArmor profile that lets kubette alone make user namespaces, where Ubuntu denies them to all."""

import re
import shlex
from pathlib import Path

PROFILE_PATH = "/etc/apparmor.d/kubette"


def profile(kubette: Path, shim: Path | None = None) -> str:
    """Return the profile for this `kubette` program, the pytest that is installed beside it, and the kind shim."""
    text = "# This profile confines nothing. It only allows user namespaces.\n"
    text += "abi <abi/4.0>,\ninclude <tunables/global>\n"
    text += _allowing("kubette", f"{_escaped(kubette.parent)}/{{kubette,pytest}}")
    return text + (_allowing("kubette-kind", _escaped(shim)) if shim else "")


def _allowing(name: str, programs: str) -> str:
    return f'\nprofile {name} "{programs}" flags=(unconfined) {{\n  userns,\n}}\n'


def _escaped(path: Path) -> str:
    return re.sub(r'([\\"*?\[\]{}^,@])', r"\\\1", str(path))


def install_command(kubette: str) -> str:
    """Return the shell line that installs the profile."""
    write = f"{shlex.quote(kubette)} doctor --apparmor-profile | sudo tee {PROFILE_PATH}"
    return f"{write} && sudo apparmor_parser -r {PROFILE_PATH}"
