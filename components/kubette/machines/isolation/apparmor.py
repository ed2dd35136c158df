"""The AppArmor profile that lets kubette alone make user namespaces, where Ubuntu denies them to all."""

import re
import shlex
from pathlib import Path

PROFILE_PATH = "/etc/apparmor.d/kubette"


def profile(kubette: Path) -> str:
    """Return the profile for this `kubette` program, and for the pytest that is installed beside it."""
    directory = re.sub(r'([\\"*?\[\]{}^,@])', r"\\\1", str(kubette.parent))
    return f"""\
# This profile confines nothing. It only allows user namespaces.
abi <abi/4.0>,
include <tunables/global>

profile kubette "{directory}/{{kubette,pytest}}" flags=(unconfined) {{
  userns,
}}
"""


def install_command(kubette: str) -> str:
    """Return the shell line that installs the profile."""
    write = f"{shlex.quote(kubette)} doctor --apparmor-profile | sudo tee {PROFILE_PATH}"
    return f"{write} && sudo apparmor_parser -r {PROFILE_PATH}"
