"""Pure: how the release of our etcd is chosen."""

import re
from collections.abc import Mapping

DEFAULT_VERSION = "3.6.5"
_RELEASE = re.compile(r"v?(\d+\.\d+\.\d+)(?:[-+].*)?", re.ASCII)


def chosen(environment: Mapping[str, str], installed: str = "") -> str:
    """Return the release that an image's tag or else a machine's file names, or nothing if neither does."""
    for text in (environment.get("KUBETTE_ETCD_VERSION", ""), installed.strip()):
        if found := _RELEASE.fullmatch(text):
            return found[1]
    return ""


def server_version(environment: Mapping[str, str], installed: str = "") -> str:
    """Return the etcd version that the server reports, such as `3.6.5`."""
    return chosen(environment, installed) or DEFAULT_VERSION
