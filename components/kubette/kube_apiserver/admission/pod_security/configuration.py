"""Pure: a PodSecurityConfiguration, which has the defaults for unlabelled namespaces and the exemptions."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.schema import Schema
from kubette.kube_apiserver.admission.pod_security import policy
from kubette.kube_apiserver.admission.pod_security.policy import Policy, Standard

API_VERSIONS = frozenset(f"pod-security.admission.config.k8s.io/{version}" for version in ("v1", "v1beta1", "v1alpha1"))
_TEXT = Schema("string")
_TEXTS = Schema("array", items=_TEXT)
FIELDS = {
    "defaults": Schema(
        "object",
        "PodSecurityDefaults",
        "v1",
        properties={f"{mode}{suffix}": _TEXT for mode in policy.MODES for suffix in ("", "-version")},
    ),
    "exemptions": Schema(
        "object",
        "PodSecurityExemptions",
        "v1",
        properties={"usernames": _TEXTS, "namespaces": _TEXTS, "runtimeClasses": _TEXTS},
    ),
}


@dataclass(frozen=True, slots=True)
class Configuration:
    defaults: Policy
    usernames: frozenset[str]
    namespaces: frozenset[str]
    runtime_classes: frozenset[str]


def faults(given: dict[str, Any]) -> tuple[list[str], list[FieldError]]:
    """Return the errors in the defaults and the errors in the exemptions."""
    defaults = given.get("defaults") or {}
    exemptions = given.get("exemptions") or {}
    found = []
    for mode in policy.MODES:
        for field, fault in ((mode, policy.level_fault), (f"{mode}-version", policy.version_fault)):
            why = fault(defaults[field]) if defaults.get(field) else ""
            if why:
                found.append(f"{field}: {why}")
    errors = _distinct("namespaces", exemptions.get("namespaces") or (), names.dns1123_label)
    errors += _distinct("runtimeClasses", exemptions.get("runtimeClasses") or (), names.dns1123_subdomain)
    errors += _distinct(
        "usernames", exemptions.get("usernames") or (), lambda name: [] if name else ["username must not be empty"]
    )
    return found, errors


def _distinct(field: str, values: Iterable[str], complaints: Callable[[str], list[str]]) -> list[FieldError]:
    errors = []
    seen = set()
    for number, value in enumerate(values):
        path = f"exemptions.{field}[{number}]"
        why = complaints(value)
        if why:
            errors.append(field_errors.invalid(path, value, ", ".join(why)))
        elif value in seen:
            errors.append(field_errors.duplicate(path, value))
        seen.add(value)
    return errors


def load(given: dict[str, Any]) -> Configuration:
    """Build the configuration from a document that has been validated."""
    defaults = given.get("defaults") or {}
    exemptions = given.get("exemptions") or {}
    standards = [
        Standard(
            defaults.get(mode) or policy.PRIVILEGED, policy.minor_of(defaults.get(f"{mode}-version") or policy.LATEST)
        )
        for mode in policy.MODES
    ]
    exempt = (frozenset(exemptions.get(field) or ()) for field in ("usernames", "namespaces", "runtimeClasses"))
    return Configuration(Policy(*standards), *exempt)
