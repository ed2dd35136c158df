"""The AppArmor profiles that let kubette alone make user namespaces, where Ubuntu denies them to all.

The kernel attaches a profile when a program is executed by its path. So `kubette` has a profile, and a process that
Python code starts gets it by starting through `kubette`. `aa-exec` cannot do that on Ubuntu 26.04, where the sysctl
apparmor_restrict_unprivileged_unconfined leaves a process as restricted as it was.

That profile is unconfined, so the kernel goes on attaching others by path, even to a pod's /usr/bin/curl. AppArmor 5
has profiles for such programs. They deny most files, and accept signals only from processes without any profile, so a
pod could not be stopped. A cluster therefore changes to a second profile, which allows everything and is inherited.
"""

import contextlib
import os
import re
from collections.abc import Sequence
from pathlib import Path

from kubette.stdx import shell_quoting

PROFILE_PATH = "/etc/apparmor.d/kubette"
# The attribute is per thread, and a thread may write only its own.
ATTRIBUTE_PATH = "/proc/thread-self/attr/apparmor/current"
# With this first argument, `kubette` executes the command that follows. It is not meant for users.
EXEC_ARGUMENT = "--exec-under-apparmor-profile"

_PROGRAM = "kubette"
_KIND = "kubette-kind"
_CLUSTER = "kubette-cluster"
# AppArmor 5 confines these programs, which many images have. Each profile's file has the program's name.
_CONFINED_IN_PODS = ("curl", "dig", "hostname", "nslookup")

# `file` lets an executed program inherit this profile. The flags let pods use descriptors from outside their root.
_CLUSTER_PROFILE = f"""
profile {_CLUSTER} flags=(attach_disconnected, mediate_deleted) {{
  capability, file, network, unix, dbus, signal, ptrace, mqueue, io_uring,
  mount, umount, pivot_root, userns,
}}
"""


def profile(kubette: Path, shim: Path | None = None) -> str:
    """Return the profiles for this `kubette` program, the pytest that is installed beside it, and the kind shim."""
    text = "# These profiles confine nothing. They allow user namespaces, and keep the host's profiles out of pods.\n"
    text += "abi <abi/4.0>,\ninclude <tunables/global>\n"
    text += _allowing(_PROGRAM, _attachment(kubette))
    if shim:
        text += _allowing(_KIND, _escaped(shim))
    return text + _CLUSTER_PROFILE


def _allowing(name: str, programs: str) -> str:
    return f'\nprofile {name} "{programs}" flags=(unconfined) {{\n  userns,\n  change_profile -> {_CLUSTER},\n}}\n'


def _attachment(kubette: Path) -> str:
    return f"{_escaped(kubette.parent)}/{{kubette,pytest}}"


def _escaped(path: Path) -> str:
    return re.sub(r'([\\"*?\[\]{}^,@])', r"\\\1", str(path))


def install_command(kubette: str) -> str:
    """Return the shell line that installs the profile."""
    write = f"{shell_quoting.quote(kubette)} doctor --apparmor-profile | sudo tee {PROFILE_PATH}"
    return f"{write} && sudo apparmor_parser -r {PROFILE_PATH}"


def _current_profile() -> str | None:
    """Return the name of this thread's profile, which may be `unconfined`, or None on a host without AppArmor."""
    try:
        return Path(ATTRIBUTE_PATH).read_text().strip().partition(" (")[0]
    except OSError:
        return None


def _installed_program() -> Path:
    from kubette.component_base.installation import interpreter

    return interpreter.installed_program("kubette", "kubette")


def program_with_profile() -> Path | None:
    """Return this installation's `kubette` if executing it would give this process the profile that it lacks."""
    if _current_profile() in (None, _PROGRAM, _KIND, _CLUSTER):
        return None
    try:
        installed = os.fsdecode(Path(PROFILE_PATH).read_bytes())
    except OSError:
        return None
    kubette = _installed_program().resolve()
    is_covered = f'"{_attachment(kubette)}"' in installed
    return kubette if is_covered and os.access(kubette, os.X_OK) else None


def under_profile(command: Sequence[str]) -> list[str]:
    """Return a command line that runs `command` under our profile, if the host has that profile."""
    kubette = program_with_profile()
    return [str(kubette), EXEC_ARGUMENT, *command] if kubette else [*command]


def _maybe_request_cluster_profile(verb: str) -> bool:
    # The choice of a profile that is not ours is the administrator's, so we do not try to leave it.
    if _current_profile() not in (_PROGRAM, _KIND):
        return False
    with contextlib.suppress(OSError):  # A profile that an earlier kubette printed has no part for clusters.
        Path(ATTRIBUTE_PATH).write_text(f"{verb} {_CLUSTER}")
        return True
    return False


def maybe_enter_cluster_profile() -> bool:
    """Change this thread, and all that it starts from now on, to the profile for clusters."""
    return _maybe_request_cluster_profile("changeprofile")


def complaint() -> str:
    """Return how the host's profiles would disturb the pods of a cluster that starts now, or an empty string."""
    current = _current_profile()
    # `permprofile` only asks whether the change would succeed.
    if current in (None, _CLUSTER) or _maybe_request_cluster_profile("permprofile"):
        return ""
    confined = [name for name in _CONFINED_IN_PODS if Path(PROFILE_PATH).with_name(name).exists()]
    if not confined:
        return ""
    return (
        f"this host's AppArmor profiles for {', '.join(confined)} also apply inside pods, where these programs may "
        f"fail or refuse to stop. To prevent that, run `{install_command(str(_installed_program()))}` and restart the "
        "cluster"
    )
