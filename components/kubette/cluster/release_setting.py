"""The value of the setting `kubernetes_version`, which is a release (v1.36.2) or a whole line (v1.36)."""

import re

from kubette.api import releases
from kubette.cluster.errors import ConfigError
from kubette.component_base import version

_SYNTAX = re.compile(r"v?([0-9]{1,9}\.[0-9]{1,9})(?:(\.[0-9]{1,9})|\.[x*])?")


class _Default(str):
    """It equals the default release, but its class shows that the user did not ask for it."""


DEFAULT: str = _Default(version.DEFAULT_VERSION)


def is_given(setting: str) -> bool:
    return not isinstance(setting, _Default)


def as_text(value: object) -> object:
    """Turn a number back into a version. An unquoted 1.30 is read as 1.3, and every known minor has two digits."""
    return f"{value:.2f}" if isinstance(value, float) and round(value, 2) == value else value


def normalized(setting: str, flag: str = "--kubernetes-version") -> str:
    """Return the release or the line with its `v`. Raises ConfigError."""
    if not is_given(setting):
        return setting
    refusal = f'invalid argument "{setting}" for "{flag}" flag'
    found = _SYNTAX.fullmatch(setting)
    if found is None:
        raise ConfigError(f"{refusal}: must look like v1.37.0, or like 1.37 for the newest patch")
    release = releases.parse(found[1] + (found[2] or ""))
    if not releases.is_known(release):
        raise ConfigError(
            f"{refusal}: there are v1.{releases.OLDEST_MINOR} to v1.{releases.NEWEST_MINOR}; see kubette versions"
        )
    return str(release) if found[2] else release.line


def resolved(setting: str) -> str:
    """Return the release of a new cluster."""
    release = releases.parse(setting)
    return str(releases.latest(setting) if setting == release.line else release)


def allows(setting: str, release: str) -> bool:
    """Return whether a setting allows a release. A line allows all its patches, so a new patch breaks no command."""
    return setting in (release, releases.parse(release).line)
