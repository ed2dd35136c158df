"""Reads the file of `kubette up --config`, which is kubette's or kind's, and describes ours as a JSON Schema.

Our file holds the fields of `ClusterConfig`, with their names in camel case.
"""

import contextlib
import os
import re
import warnings
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from kubette.cluster import copy_settings, kind_config, machine_config, release_setting, setting_types
from kubette.cluster.config import ClusterConfig
from kubette.cluster.errors import CommandError, ConfigError
from kubette.cluster.upstream import source as upstream_source
from kubette.kernel import descriptors
from kubette.machines import spec
from kubette.stdx import input_files, system_errors

API_VERSION = "kubette.io/v1alpha1"
KIND = "Cluster"
STANDARD_INPUT = "-"
_DESCRIPTOR = re.compile(r"/(?:dev|proc/self)/fd/([0-9]{1,6})")
Result = TypeVar("Result")


def read(path: str, name: str | None = None, warn: kind_config.Warn = warnings.warn) -> dict[str, Any]:
    """Return the settings of a file, for `ClusterConfig.from_dict`. `name` replaces the file's. Raises ConfigError."""
    path = os.path.expanduser(path)
    directory = "" if path == STANDARD_INPUT else os.path.dirname(path)

    def with_warnings(document: object) -> tuple[dict[str, Any], list[str]]:
        found: list[str] = []
        settings = _settings(_as_mapping(document), name, directory, found.append)
        ClusterConfig.from_dict(settings)
        return settings, found

    settings, found = _interpreted(path, with_warnings)
    for warning in found:
        warn(warning)
    return settings


def load(path: str) -> dict[Any, Any]:
    """Return the document in a file, without looking at its fields. Raises ConfigError."""
    return _interpreted(os.path.expanduser(path), _as_mapping)


@contextlib.contextmanager
def naming_look_alikes(path: str) -> Iterator[None]:
    """Let an error in the block name an invisible character that it has from the file, which has been read before."""
    try:
        yield
    except CommandError as error:
        from kubette.stdx import look_alikes

        path = "/dev/stdin" if path == STANDARD_INPUT else os.path.expanduser(path)
        if os.path.isfile(path):  # A named pipe cannot be read again.
            with contextlib.suppress(OSError):  # The first error matters more.
                error.args = (look_alikes.explain_quoted(str(error), input_files.read(path), "the configuration"),)
        raise


def _interpreted(path: str, meaning: Callable[[object], Result]) -> Result:
    from kubette.component_base.configuration import config_file

    source = _source(path)
    try:
        inherited = _DESCRIPTOR.fullmatch("/dev/fd/0" if path in (STANDARD_INPUT, "/dev/stdin") else path)
        content = _read_and_keep(int(inherited[1]), source) if inherited else config_file.read_bytes(path)
        return config_file.interpret(content, source, meaning)
    except config_file.ConfigFileError as error:
        raise ConfigError(str(error)) from None


def _as_mapping(document: object) -> dict[Any, Any]:
    if not isinstance(document, dict):
        raise ConfigError("the file is empty" if document is None else "expected a mapping of settings")
    return document


def _source(path: str) -> str:
    return "standard input" if path == STANDARD_INPUT else path


def _read_and_keep(descriptor: int, source: str) -> bytes:
    """Read a pipe, and put a file with its content in its place: `own_python` may begin the command again."""
    try:
        with open(descriptor, "rb", closefd=False) as file:
            content = input_files.read_from(file, source)
    except OSError as error:
        raise ConfigError(f"cannot read {source}: {system_errors.cause(error)}") from None
    with open(descriptors.memory_file("config"), "w+b") as copy:
        copy.write(content)
        copy.seek(0)
        os.dup2(copy.fileno(), descriptor)
    return content


def _settings(document: dict[Any, Any], name: str | None, directory: str, warn: kind_config.Warn) -> dict[str, Any]:
    api_version = document.get("apiVersion", API_VERSION)
    if api_version not in (API_VERSION, kind_config.API_VERSION):
        raise ConfigError(f'unknown apiVersion "{api_version}"; it must be {API_VERSION} or {kind_config.API_VERSION}')
    if document.get("kind", KIND) != KIND:
        raise ConfigError(f'unknown kind "{document["kind"]}"; it must be {KIND}')
    if api_version == kind_config.API_VERSION:
        return kind_config.settings(document, name or str(document.get("name") or spec.DEFAULT_NAME), warn)
    given = _without_nulls({key: value for key, value in document.items() if key not in ("apiVersion", "kind")})
    if "kubernetesVersion" in given:
        given["kubernetesVersion"] = release_setting.as_text(given["kubernetesVersion"])
    if "from" in given:
        given["from"] = copy_settings.as_list(given["from"])
    settings = setting_types.checked_fields(ClusterConfig, given, spell=setting_types.camel_case)
    _anchor_paths(settings, directory)
    return settings if name is None else {**settings, "name": name}


def _without_nulls(document: dict[Any, Any]) -> dict[Any, Any]:
    """Drop the keys without a value, which remain when a user comments out their lines."""
    result = {key: value for key, value in document.items() if value is not None}
    if isinstance(result.get("machines"), list):
        result["machines"] = [_without_nulls(one) if isinstance(one, dict) else one for one in result["machines"]]
    return result


def _anchor_paths(settings: dict[str, Any], directory: str) -> None:
    """Resolve relative paths against the file's directory, so that the file means the same from anywhere."""
    for owner in (settings, *settings.get("machines", ())):
        if "mounts" in owner:
            owner["mounts"] = machine_config.normalized_mounts(owner["mounts"], directory)
    if settings.get("upstream"):
        settings["upstream"] = upstream_source.normalized(settings["upstream"], directory)
    if settings.get("from_"):
        settings["from_"] = copy_settings.normalized(settings["from_"], directory)
    if settings.get("hollow_config"):
        path = os.path.expanduser(settings["hollow_config"])
        settings["hollow_config"] = os.path.abspath(os.path.join(directory, path))


def document(config: ClusterConfig) -> dict[str, Any]:
    """Return the content of a file with this configuration."""
    settings = config.to_dict()
    if config.machines:
        settings["machines"] = [_camel_cased({"role": "worker", **machine}) for machine in settings["machines"]]
    return {"apiVersion": API_VERSION, "kind": KIND, **_camel_cased(settings)}


def _camel_cased(settings: dict[str, object]) -> dict[str, object]:
    return {setting_types.camel_case(name): value for name, value in settings.items()}


def json_schema() -> dict[str, Any]:
    """Return the JSON Schema of our file."""
    schema = setting_types.json_schema(ClusterConfig)
    schema["properties"] = {"apiVersion": {"const": API_VERSION}, "kind": {"const": KIND}, **schema["properties"]}
    return {"$schema": "http://json-schema.org/draft-07/schema#", "title": "A kubette cluster", **schema}
