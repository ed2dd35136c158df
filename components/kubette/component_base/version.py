"""Determines which Kubernetes release this process runs as.

A program's code is the same for all releases, so the release comes from the place that would supply upstream's binary.
In a container, that is the image's tag (the environment variable KUBETTE_KUBERNETES_VERSION). On a machine, it is the
installed package. For example, the kubelet's package writes its release to the file `kubelet` in RELEASES_DIRECTORY,
where upstream's would put a binary in /usr/bin. Programs without a package have the release that the machine was
created with (`default`).
"""

import functools
import os
import platform
import re
import sys

DEFAULT_VERSION = "v1.38.0"
VARIABLE = "KUBETTE_KUBERNETES_VERSION"
RELEASES_DIRECTORY = "/var/lib/kubette/releases"
ETCD_RELEASE_FILE = f"{RELEASES_DIRECTORY}/etcd"
_SEMANTIC_VERSION = r"(v\d+\.\d+\.\d+)(?:-[0-9A-Za-z.-]+)?(?:\+[0-9A-Za-z.-]+)?"


def go_platform() -> str:
    """Return the system and the architecture as Go names them, for instance `linux/arm64`."""
    machine = platform.machine()
    return "linux/" + {"x86_64": "amd64", "aarch64": "arm64", "armv7l": "arm", "i686": "386"}.get(machine, machine)


def git_version() -> str:
    """Return this process's release, such as `v1.37.0`."""
    return os.environ.get(VARIABLE) or installed(os.path.basename(sys.argv[0]))


def report_as(text: str) -> None:
    """Give this process's version another suffix, as vendors do with `v1.37.1-custom`. Raises ValueError."""
    matched = re.fullmatch(_SEMANTIC_VERSION, text)
    if matched is None:
        raise ValueError(f'could not parse "{text}" as version')
    own = git_version()
    if matched[1] != re.split("[-+]", own)[0]:
        raise ValueError(f'version "{text}" must match major/minor/patch of default version "{own}"')
    os.environ[VARIABLE] = text


@functools.cache  # A running process keeps its release, whatever is installed meanwhile.
def installed(program: str, directory: str = RELEASES_DIRECTORY) -> str:
    """Return which release a program of this machine would be if it were started now."""
    for name in (program, "default"):
        try:
            with open(f"{directory}/{name}") as file:
                return file.read().strip()
        except OSError:
            continue
    return DEFAULT_VERSION


def major_minor() -> tuple[int, int]:
    """Return this process's minor release, such as `(1, 37)`."""
    major, minor = git_version().lstrip("v").split(".")[:2]
    return int(major), int(minor)


def minor() -> int:
    return major_minor()[1]


def version_info() -> dict[str, str]:
    """Return the body of `/version` (apimachinery's version.Info)."""
    major, minor = major_minor()
    return {
        "major": str(major),
        "minor": str(minor),
        "gitVersion": git_version(),
        "gitCommit": "unknown",  # An installed package has no commit, and some tools refuse an empty one.
        "gitTreeState": "clean",
        "buildDate": "1970-01-01T00:00:00Z",
        "goVersion": f"python{platform.python_version()}",
        "compiler": platform.python_implementation().lower(),
        "platform": go_platform(),
    }
