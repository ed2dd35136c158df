"""The value of the setting `upstream`, which is either a release or a directory."""

import os
import re

_RELEASE = re.compile(r"v?\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?")


def is_release(source: str) -> bool:
    return _RELEASE.fullmatch(source) is not None


def normalized(source: str, base: str = "") -> str:
    """Return a release with its `v`, or an absolute path. A relative path starts at `base`."""
    if not source:
        return ""
    if is_release(source):
        return f"v{source.removeprefix('v')}"
    return os.path.abspath(os.path.join(base, os.path.expanduser(source)))
