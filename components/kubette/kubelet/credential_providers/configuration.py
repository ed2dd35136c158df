"""Reads and validates the CredentialProviderConfig."""

import hashlib
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubette.apimachinery import names
from kubette.apimachinery.field_errors import FieldError, duplicate, forbidden, invalid, not_supported, required
from kubette.apimachinery.objects import Object
from kubette.component_base.cli import flags
from kubette.component_base.configuration import config_file, versioned_config
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.configuration.config_shape import Struct
from kubette.component_base.configuration.versioned_config import DURATION, ConfigError, Source
from kubette.stdx import go_urls, system_errors

_VERSIONS = ("v1", "v1alpha1", "v1beta1")
_PLUGIN_API_VERSIONS = [f"credentialprovider.kubelet.k8s.io/{one}" for one in _VERSIONS]
_CACHE_TYPES = ("ServiceAccount", "Token")
_TOKENS_SINCE = 33
_CACHE_TYPE_SINCE = 34
_DIRECTORY_SINCE = 34


@dataclass(frozen=True, slots=True)
class TokenAttributes:
    """The settings for passing a token of the pod's service account to the plugin."""

    audience: str
    requires_service_account: bool
    caches_by_token: bool
    required_annotations: Sequence[str]
    optional_annotations: Sequence[str]


@dataclass(frozen=True, slots=True)
class Provider:
    name: str
    api_version: str
    match_images: Sequence[str]
    default_cache_s: float
    command: Sequence[str]
    environment: Mapping[str, str]
    token: TokenAttributes | None


@dataclass(frozen=True, slots=True)
class Configuration:
    providers: Sequence[Provider]
    digest: str


def load(path: str, bin_dir: str, minor: int, allows_tokens: bool) -> Configuration:
    """Read the providers from a file or a directory. Raises ConfigError."""
    if not os.path.exists(bin_dir):
        raise ConfigError(f"plugin binary directory {bin_dir} did not exist")
    providers: list[Provider] = []
    digest = hashlib.sha256()
    for file in _files(path, minor):
        try:
            source = Source(file, config_file.read_bytes(file))
        except ConfigFileError as error:
            raise ConfigError(f'unable to read file "{file}": {error}') from error
        digest.update(len(source.content).to_bytes(8, "big") + source.content)
        for index, given in enumerate(_decode(source, minor)):
            at = f"providers[{index}]"
            _validate(given, source, at, minor, allows_tokens)
            provider = _provider(given, bin_dir)
            if any(provider.name == earlier.name for earlier in providers):
                message = f'duplicate provider name "{provider.name}" found in configuration file(s)'
                raise source.error(message, [f"{at}.name"])
            if problem := _binary_problem(provider.command[0]):
                raise source.error(problem, [f"{at}.name"])
            providers.append(provider)
    if not providers:
        problem = str(required("providers", "at least 1 item in plugins is required"))
        raise Source(path).error(f"failed to validate credential provider config: {problem}")
    return Configuration(providers, f"sha256:{digest.hexdigest()}")


def _files(path: str, minor: int) -> list[str]:
    if not path:
        raise ConfigError("credential provider config path is empty")
    try:
        os.stat(path)
        if not os.path.isdir(path) or minor < _DIRECTORY_SINCE:
            return [path]
        entries = [entry for entry in Path(path).iterdir() if not entry.is_dir()]
    except OSError as error:
        raise ConfigError(f'unable to access path "{path}": stat {path}: {system_errors.cause(error)}') from error
    files = sorted(str(entry) for entry in entries if entry.suffix in (".json", ".yaml", ".yml"))
    if not files:
        raise ConfigError(f'no configuration files found in directory "{path}"')
    return files


def _decode(source: Source, minor: int) -> list[Object]:
    provider: dict[str, Any] = {
        "name": str,
        "matchImages": [str],
        "defaultCacheDuration": DURATION,
        "apiVersion": str,
        "args": [str],
        "env": [Struct("ExecEnvVar", {"name": str, "value": str})],
    }
    token: dict[str, Any] = {
        "serviceAccountTokenAudience": str,
        "requireServiceAccount": bool,
        "requiredServiceAccountAnnotationKeys": [str],
        "optionalServiceAccountAnnotationKeys": [str],
    }
    if minor >= _CACHE_TYPE_SINCE:
        token["cacheType"] = str
    if minor >= _TOKENS_SINCE:
        provider["tokenAttributes"] = Struct("ServiceAccountTokenAttributes", token)
    shape = Struct("CredentialProviderConfig", {"providers": [Struct("CredentialProvider", provider)]})
    try:
        document = versioned_config.decode(source, shape, [f"kubelet.config.k8s.io/{one}" for one in _VERSIONS])
    except ConfigError as error:
        raise ConfigError(f'error decoding config "{source.path}": {error}') from error
    return list(document.get("providers", []))


def _validate(given: Object, source: Source, at: str, minor: int, allows_tokens: bool) -> None:
    errors = _provider_errors(given)
    if "tokenAttributes" in given:
        errors += _token_errors(given, minor, allows_tokens)
    if errors:
        # Upstream's messages do not say which provider they mean. The line does.
        fields = [error.field.replace("providers", at, 1) for error in errors]
        message = f"failed to validate credential provider config: {versioned_config.aggregate(errors)}"
        raise source.error(message, fields)


def _provider_errors(given: Object) -> list[FieldError]:
    errors = []
    name = given.get("name", "")
    if "/" in name:
        errors.append(invalid("providers.name", name, "provider name cannot contain '/'"))
    if " " in name:
        errors.append(invalid("providers.name", name, "provider name cannot contain spaces"))
    if name in (".", ".."):
        errors.append(invalid("providers.name", name, f"provider name cannot be '{name}'"))
    api_version = given.get("apiVersion")
    if not api_version:
        errors.append(required("providers.apiVersion"))
    elif api_version not in _PLUGIN_API_VERSIONS:
        errors.append(not_supported("providers.apiVersion", api_version, _PLUGIN_API_VERSIONS))
    if not given.get("matchImages"):
        errors.append(required("providers.matchImages", "at least 1 item in matchImages is required"))
    for pattern in given.get("matchImages", ()):
        try:
            go_urls.parse(f"https://{pattern}")
        except ValueError as error:
            errors.append(invalid("providers.matchImages", pattern, f"match image is invalid: {error}"))
    if "defaultCacheDuration" not in given:
        errors.append(required("providers.defaultCacheDuration"))
    elif given["defaultCacheDuration"] < 0:
        shown = flags.format_duration(given["defaultCacheDuration"])
        errors.append(invalid("providers.defaultCacheDuration", shown, "must be greater than or equal to 0"))
    return errors


def _token_errors(provider: Object, minor: int, allows_tokens: bool) -> list[FieldError]:
    given = provider["tokenAttributes"]
    path = "providers.tokenAttributes"
    errors = []
    if not allows_tokens:
        gate = "KubeletServiceAccountTokenForCredentialProviders"
        errors.append(forbidden(path, f"tokenAttributes is not supported when {gate} feature gate is disabled"))
    if not given.get("serviceAccountTokenAudience"):
        errors.append(required(f"{path}.serviceAccountTokenAudience"))
    if "requireServiceAccount" not in given:
        errors.append(required(f"{path}.requireServiceAccount"))
    if provider.get("apiVersion") != _PLUGIN_API_VERSIONS[0]:
        errors.append(forbidden(path, f"tokenAttributes is only supported for {_PLUGIN_API_VERSIONS[0]} API version"))
    needed = given.get("requiredServiceAccountAnnotationKeys", [])
    optional = given.get("optionalServiceAccountAnnotationKeys", [])
    if needed and given.get("requireServiceAccount") is False:
        detail = "requireServiceAccount cannot be false when requiredServiceAccountAnnotationKeys is set"
        errors.append(forbidden(f"{path}.requiredServiceAccountAnnotationKeys", detail))
    errors += _annotation_errors(needed, f"{path}.requiredServiceAccountAnnotationKeys")
    errors += _annotation_errors(optional, f"{path}.optionalServiceAccountAnnotationKeys")
    if both := sorted(set(needed) & set(optional)):
        errors.append(invalid(path, both, "annotation keys cannot be both required and optional"))
    cache_type = given.get("cacheType")
    if not cache_type and minor >= _CACHE_TYPE_SINCE:
        detail = "cacheType is required to be set when tokenAttributes is specified. Supported values are: "
        errors.append(required(f"{path}.cacheType", detail + ", ".join(_CACHE_TYPES)))
    elif cache_type and cache_type not in _CACHE_TYPES:
        errors.append(not_supported(f"{path}.cacheType", cache_type, _CACHE_TYPES))
    return errors


def _annotation_errors(keys: Sequence[str], path: str) -> list[FieldError]:
    errors = []
    for index, key in enumerate(keys):
        errors += [invalid(path, key, problem) for problem in names.qualified_name(key.lower())]
        if key in keys[:index]:
            errors.append(duplicate(path, key))
    return errors


def _binary_problem(path: str) -> str:
    if not os.path.exists(path):
        return f"plugin binary executable {path} did not exist"
    if os.path.isdir(path):
        return f"error inspecting binary executable {path}: is a directory"
    return "" if os.access(path, os.X_OK) else f"error inspecting binary executable {path}: permission denied"


def _provider(given: Object, bin_dir: str) -> Provider:
    token = None
    if attributes := given.get("tokenAttributes"):
        token = TokenAttributes(
            audience=attributes["serviceAccountTokenAudience"],
            requires_service_account=attributes["requireServiceAccount"],
            caches_by_token=attributes.get("cacheType") == "Token",
            required_annotations=attributes.get("requiredServiceAccountAnnotationKeys", []),
            optional_annotations=attributes.get("optionalServiceAccountAnnotationKeys", []),
        )
    name = given.get("name", "")
    return Provider(
        name=name,
        api_version=given["apiVersion"],
        match_images=given["matchImages"],
        default_cache_s=given["defaultCacheDuration"],
        command=[os.path.join(bin_dir, name), *given.get("args", ())],
        environment={variable.get("name", ""): variable.get("value", "") for variable in given.get("env", ())},
        token=token,
    )
