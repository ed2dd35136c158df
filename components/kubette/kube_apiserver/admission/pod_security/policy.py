"""Pure: which level of the Pod Security Standards holds in a namespace, by its labels.

An invalid label is refused when it is written. If one is stored anyway, it is read strictly for `enforce` and leniently
for `audit` and `warn`.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError

PREFIX = "pod-security.kubernetes.io/"
PRIVILEGED = "privileged"
BASELINE = "baseline"
RESTRICTED = "restricted"
LEVELS = (PRIVILEGED, BASELINE, RESTRICTED)  # Each is stricter than the one before.
LATEST = "latest"
MODES = ("enforce", "audit", "warn")

_VERSION = re.compile(r"v1\.(0|[1-9][0-9]*)")


class Standard(NamedTuple):
    """A level in the version of a release; `minor` is None for the latest one."""

    level: str = PRIVILEGED
    minor: int | None = None

    def __str__(self) -> str:
        return f"{self.level}:{LATEST if self.minor is None else f'v1.{self.minor}'}"

    def equals(self, other: "Standard") -> bool:
        """Return whether two standards are the same. The version of `privileged` is ignored."""
        return self == other or self.level == other.level == PRIVILEGED


class Policy(NamedTuple):
    """The Pod Security Standard that each mode requires."""

    enforce: Standard = Standard()
    audit: Standard = Standard()
    warn: Standard = Standard()

    def is_privileged(self) -> bool:
        return all(one.level == PRIVILEGED for one in self)

    def equals(self, other: "Policy") -> bool:
        return all(mine.equals(theirs) for mine, theirs in zip(self, other, strict=True))


def level_fault(text: str) -> str:
    """Return why the name of a level is invalid, or an empty string if it is valid."""
    return "" if text in LEVELS else f"must be one of {', '.join(LEVELS)}"


def version_fault(text: str) -> str:
    return "" if text == LATEST or _VERSION.fullmatch(text) else 'must be "latest" or "v1.x"'


def minor_of(version: str) -> int | None:
    """Return the minor number of a valid version, or None for `latest`."""
    return None if version == LATEST else int(version.removeprefix("v1."))


def is_stricter(level: str, than: str) -> bool:
    return LEVELS.index(level) > LEVELS.index(than)


def of_labels(labels: Mapping[str, str], defaults: Policy) -> tuple[Policy, list[FieldError]]:
    """Return the policy of a namespace and the errors in its labels."""
    if not any(label.startswith(PREFIX) for label in labels):
        return defaults, []
    errors: list[FieldError] = []
    found: dict[str, Standard] = {}
    for mode, standard in zip(MODES, defaults, strict=True):
        level = labels.get(PREFIX + mode)
        version = labels.get(f"{PREFIX}{mode}-version")
        if level is not None:
            fault = level_fault(level)
            if fault:
                errors.append(field_errors.invalid(f"metadata.labels[{PREFIX}{mode}]", level, fault))
                level = RESTRICTED if mode == "enforce" else PRIVILEGED
            standard = standard._replace(level=level)
        if version is not None:
            fault = version_fault(version)
            if fault:
                errors.append(field_errors.invalid(f"metadata.labels[{PREFIX}{mode}-version]", version, fault))
                version = LATEST
            standard = standard._replace(minor=minor_of(version))
        found[mode] = standard
    enforce = found["enforce"]
    warn = found["warn"]
    # Without its own label, `warn` follows a stricter `enforce`. So a Deployment whose pods would be refused gets a
    # warning.
    if (
        labels.get(PREFIX + "enforce") in LEVELS
        and PREFIX + "warn" not in labels
        and is_stricter(enforce.level, warn.level)
    ):
        has_version = f"{PREFIX}warn-version" in labels
        found["warn"] = Standard(enforce.level, warn.minor if has_version else enforce.minor)
    return Policy(**found), errors
