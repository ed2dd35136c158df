"""Pure: the images for which the kubelet checks a pod's credentials, although the node has them already."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.api import changes
from kubette.oci import reference

GATE = "KubeletEnsureSecretPulledImages"
_DEFAULT_POLICY = "NeverVerifyPreloadedImages"


@dataclass(frozen=True, slots=True)
class Policy:
    """Holds imagePullCredentialsVerificationPolicy and preloadedImagesVerificationAllowlist of a minor release."""

    name: str
    allowlist: Sequence[str]
    minor: int

    def verifies(self, image: str, is_preloaded: bool) -> bool:
        if self.name == "NeverVerifyAllowlistedImages":
            # The earlier releases compare the whole text, so only a wildcard matches an image with a tag.
            text = _without_tag(image) if changes.PULL_RECORDS_KEEP_SPELLING.is_in(self.minor) else image
            return not any(_matches(pattern, text) for pattern in self.allowlist)
        return self.name == "AlwaysVerify" or (self.name == _DEFAULT_POLICY and not is_preloaded)


def policy_of(configuration: Mapping[str, Any], minor: int) -> Policy:
    name = configuration.get("imagePullCredentialsVerificationPolicy") or _DEFAULT_POLICY
    return Policy(name, configuration.get("preloadedImagesVerificationAllowlist") or (), minor)


def _matches(pattern: str, image: str) -> bool:
    return image.startswith(pattern[:-1]) if pattern.endswith("/*") else image == pattern


def _without_tag(image: str) -> str:
    parent, slash, last = image.partition("@")[0].rpartition("/")
    return parent + slash + last.partition(":")[0]


def recorded_name(image: str, minor: int) -> str:
    """Return the name under which a record lists an image. Raises InvalidReference."""
    repository = reference.parse(image).repository
    return _without_tag(image) if changes.PULL_RECORDS_KEEP_SPELLING.is_in(minor) else repository


def pattern_problem(pattern: str, minor: int) -> str:
    """Return what is wrong with an entry of the allowlist, or an empty string."""
    if pattern != pattern.strip():
        return f"leading/trailing spaces are not allowed: {pattern}"
    if not pattern:
        return "the supplied pattern is too short: "
    if "*" in pattern.removesuffix("/*"):
        return f"not a valid wildcard pattern, only patterns ending with '/*' are allowed: {pattern}"
    if pattern.endswith("/*"):
        return "at least registry hostname is required" if pattern == "/*" else ""
    try:
        name = recorded_name(pattern, minor)
    except reference.InvalidReference as error:
        return f"failed to parse as an image name: {error}"
    return "" if name == pattern else f"neither tag nor digest is accepted in an image reference: {pattern}"
