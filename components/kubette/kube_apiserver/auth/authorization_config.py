"""The AuthorizationConfiguration: its fields and its validation."""

import os
import stat
from collections.abc import Sequence
from typing import Any

from kubette.api.cel.program import Unusable, field_error
from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError, duplicate, invalid, not_supported, required, too_many
from kubette.apimachinery.objects import Object
from kubette.component_base.cli import flags
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import Struct
from kubette.component_base.configuration.versioned_config import DURATION, ConfigError, Source, aggregate
from kubette.kube_apiserver.auth import match_conditions
from kubette.kube_apiserver.auth.match_conditions import Condition
from kubette.kube_apiserver.auth.mode_settings import Mode, WebhookSettings
from kubette.program_options.kube_apiserver.auth_options import MODES

_V1_SINCE = 32
_CACHE_SWITCHES_SINCE = 34
_TIMEOUT_S_MAX = 30.0
_AUTHORIZED_TTL_S = 300.0
_UNAUTHORIZED_TTL_S = 30.0
_CONDITIONS_MAX = 64
_CONNECTION_TYPES = ("InClusterConfig", "KubeConfigFile")


def _shape(minor: int) -> Struct:
    webhook: dict[str, Any] = {
        "authorizedTTL": DURATION,
        "unauthorizedTTL": DURATION,
        "timeout": DURATION,
        "subjectAccessReviewVersion": str,
        "matchConditionSubjectAccessReviewVersion": str,
        "failurePolicy": str,
        "connectionInfo": Struct("WebhookConnectionInfo", {"type": str, "kubeConfigFile": str}),
        "matchConditions": [Struct("WebhookMatchCondition", {"expression": str})],
    }
    if minor >= _CACHE_SWITCHES_SINCE:
        webhook |= {"cacheAuthorizedRequests": bool, "cacheUnauthorizedRequests": bool}
    authorizer = {"type": str, "name": str, "webhook": Struct("WebhookConfiguration", webhook)}
    return Struct("AuthorizationConfiguration", {"authorizers": [Struct("AuthorizerConfiguration", authorizer)]})


def load(source: Source, minor: int, has_selectors: bool) -> list[Mode]:
    """Return the authorizers that a configuration lists. Raises ConfigError."""
    versions = ["v1alpha1", "v1beta1", "v1"] if minor >= _V1_SINCE else ["v1alpha1", "v1beta1"]
    api_versions = [f"apiserver.config.k8s.io/{one}" for one in versions]
    try:
        document = versioned_config.decode(source, _shape(minor), api_versions) if source.content else {}
    except ConfigError as error:
        raise ConfigError(f"failed to load AuthorizationConfiguration from file: {error}") from error
    validation = _Validation(has_selectors)
    modes = validation.modes(document.get("authorizers", []))
    if validation.errors:
        raise source.error(aggregate(validation.errors), [_in_file(error.field) for error in validation.errors])
    misnamed = {
        f"authorizers[{index}].name": (
            f"expected name {mode.type.lower()} for authorizer {mode.type} instead of {mode.name}"
        )
        for index, mode in enumerate(modes)
        if mode.webhook is None and mode.name != mode.type.lower()
    }
    if misnamed:
        raise source.error(aggregate(list(misnamed.values())), misnamed)
    for index, mode in enumerate(modes):
        if mode.webhook is not None and not mode.webhook.kubeconfig:
            field = f"authorizers[{index}].webhook.connectionInfo.type"
            raise source.error(f"{field}: kube-apiserver cannot use InClusterConfig; use KubeConfigFile", [field])
    return modes


def _in_file(field: str) -> str:
    """Return a field's path in the file. Upstream's messages omit the `webhook` step from it."""
    entry, _, rest = field.partition(".")
    return field if rest in ("", "type", "name", "webhook") else f"{entry}.webhook.{rest}"


class _Validation:
    """Collects the errors in upstream's order. What it returns may only be used if there are no errors."""

    def __init__(self, has_selectors: bool) -> None:
        self._has_selectors = has_selectors
        self.errors: list[FieldError] = []

    def modes(self, authorizers: Sequence[Object]) -> list[Mode]:
        if not authorizers:
            self.errors.append(required("authorizers", "at least one authorization mode must be defined"))
        found: list[Mode] = []
        for index, authorizer in enumerate(authorizers):
            path = f"authorizers[{index}]"
            kind = authorizer.get("type", "")
            if not self._is_one_of(kind, sorted(MODES), f"{path}.type"):
                continue
            if kind != "Webhook" and any(kind == earlier.type for earlier in found):
                self.errors.append(duplicate(f"{path}.type", kind))
                continue
            name = authorizer.get("name", "")
            self._name(name, found, f"{path}.name")
            found.append(Mode(kind, name, self._optional_webhook(authorizer, path)))
        return found

    def _is_one_of(self, value: str, choices: Sequence[str], path: str) -> bool:
        if value not in choices:
            self.errors.append(not_supported(path, value, choices) if value else required(path))
        return value in choices

    def _name(self, name: str, earlier: Sequence[Mode], path: str) -> None:
        if not name:
            self.errors.append(required(path))
        elif any(name == mode.name for mode in earlier):
            self.errors.append(duplicate(path, name))
        elif problems := names.dns1123_subdomain(name):
            self.errors.append(invalid(path, name, f"authorizer name is invalid: {', '.join(problems)}"))

    def _optional_webhook(self, authorizer: Object, path: str) -> WebhookSettings | None:
        is_webhook = authorizer["type"] == "Webhook"
        if is_webhook and "webhook" in authorizer:
            return self._webhook(authorizer["webhook"], path)
        if is_webhook:
            self.errors.append(required(f"{path}.webhook", "required when type=Webhook"))
        elif "webhook" in authorizer:
            self.errors.append(invalid(f"{path}.webhook", "non-null", "may only be specified when type=Webhook"))
        return None

    def _webhook(self, given: Object, path: str) -> WebhookSettings:
        timeout_s = given.get("timeout", 0.0)
        if not timeout_s:
            self.errors.append(required(f"{path}.timeout"))
        elif not 0 < timeout_s <= _TIMEOUT_S_MAX:
            self.errors.append(invalid(f"{path}.timeout", flags.format_duration(timeout_s), "must be > 0s and <= 30s"))
        for name in ("authorizedTTL", "unauthorizedTTL"):
            if given.get(name, 0.0) < 0:
                self.errors.append(invalid(f"{path}.{name}", flags.format_duration(given[name]), "must be > 0s"))
        version = given.get("subjectAccessReviewVersion", "")
        self._is_one_of(version, ("v1", "v1beta1"), f"{path}.subjectAccessReviewVersion")
        condition_version = given.get("matchConditionSubjectAccessReviewVersion")
        at = f"{path}.matchConditionSubjectAccessReviewVersion"
        if condition_version:
            self._is_one_of(condition_version, ("v1",), at)
        elif given.get("matchConditions"):
            self.errors.append(required(at, "required if match conditions are specified"))
        self._is_one_of(given.get("failurePolicy", ""), ("NoOpinion", "Deny"), f"{path}.failurePolicy")
        connection = given.get("connectionInfo", {})
        self.errors += _connection_errors(connection, f"{path}.connectionInfo")
        authorized_ttl_s = given.get("authorizedTTL") or _AUTHORIZED_TTL_S
        unauthorized_ttl_s = given.get("unauthorizedTTL") or _UNAUTHORIZED_TTL_S
        return WebhookSettings(
            kubeconfig=connection.get("kubeConfigFile", ""),
            version=version,
            authorized_ttl_s=authorized_ttl_s if given.get("cacheAuthorizedRequests", True) else 0.0,
            unauthorized_ttl_s=unauthorized_ttl_s if given.get("cacheUnauthorizedRequests", True) else 0.0,
            timeout_s=timeout_s,
            denies_on_error=given.get("failurePolicy") == "Deny",
            conditions=self._conditions(given.get("matchConditions", []), f"{path}.matchConditions"),
        )

    def _conditions(self, given: Sequence[Object], path: str) -> list[Condition]:
        if len(given) > _CONDITIONS_MAX:
            self.errors.append(too_many(path, len(given), _CONDITIONS_MAX))
            return []
        compiled: list[Condition] = []
        for index, condition in enumerate(given):
            at = f"{path}[{index}].expression"
            text = condition.get("expression", "")
            if not text.strip():
                self.errors.append(required(at))
            elif any(text == earlier.text for earlier in compiled):
                self.errors.append(duplicate(at, text))
            else:
                try:
                    compiled.append(match_conditions.compile_condition(text, self._has_selectors))
                except Unusable as error:
                    self.errors.append(field_error(at, text, str(error)))
        return compiled


def _connection_errors(connection: Object, path: str) -> list[FieldError]:
    kind = connection.get("type")
    file = connection.get("kubeConfigFile")
    at = f"{path}.kubeConfigFile"
    if not kind:
        return [required(f"{path}.type")]
    if kind not in _CONNECTION_TYPES:
        return [not_supported(f"{path}.type", field_errors.Struct(Type=kind, KubeConfigFile=file), _CONNECTION_TYPES)]
    if kind == "InClusterConfig":
        return [] if file is None else [invalid(at, file, "can only be set when type=KubeConfigFile")]
    if not file:
        return [required(at)]
    if not os.path.isabs(file):
        return [invalid(at, file, "must be an absolute path")]
    try:
        mode = os.stat(file).st_mode
    except (OSError, ValueError) as error:
        cause = getattr(error, "strerror", None) or "invalid argument"
        return [invalid(at, file, f"error loading file: stat {file}: {cause.lower()}")]
    return [] if stat.S_ISREG(mode) else [invalid(at, file, "must be a regular file")]
