"""The file of --admission-control-config-file: an AdmissionConfiguration with a document for each plugin that has
something to configure.

A document is either inline or in a separate file. Each plugin reads its own with `decode`, which behaves like
upstream's strict decoder.
"""

from collections.abc import Callable
from pathlib import Path

from kubette.apimachinery import codec, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.component_base import version
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.component_base.run import StartupError
from kubette.stdx import input_files, system_errors, unusable_text

TEXT = Schema("string")
TEXTS = Schema("array", items=TEXT)
_STRICT_SINCE_MINOR = 32
_KINDS = frozenset(("apiserver.config.k8s.io/v1", "apiserver.k8s.io/v1alpha1"))
_PLUGIN = Schema(
    "object",
    "AdmissionPluginConfiguration",
    "v1",
    properties={"name": TEXT, "path": TEXT, "configuration": Schema("any-object")},
)
_TYPE = {"apiVersion": TEXT, "kind": TEXT}
_DOCUMENT = Schema(
    "object", "AdmissionConfiguration", "v1", properties={**_TYPE, "plugins": Schema("array", items=_PLUGIN)}
)


def document(name: str, **fields: Schema) -> Schema:
    """Return the schema of a configuration document with this kind and these fields."""
    return Schema("object", name, "v1", properties={**_TYPE, **fields})


def refuses_unknown_fields() -> bool:
    """Return whether this release is strict about the file itself, and about the document of ResourceQuota."""
    return version.minor() >= _STRICT_SINCE_MINOR


def decode(found: object, schema: Schema, api_versions: frozenset[str], is_strict: bool = True) -> Object:
    """Return a copy of the document, checked against the schema. Raises ShapeError."""
    given = found if isinstance(found, dict) else {}
    for field, label in (("kind", "Kind"), ("apiVersion", "apiVersion")):
        if not given.get(field):
            raise ShapeError(f"Object '{label}' is missing in '{codec.encode(found).decode() if found else ''}'")
    if str(given["apiVersion"]) not in api_versions or given["kind"] != schema.name:
        raise ShapeError(f'no kind "{given["kind"]}" is registered for version "{given["apiVersion"]}"')
    given = dict(validation.copy(given))
    try:
        unknown = validation.conform(given, schema)
    except validation.DecodeError as error:
        raise ShapeError(str(error)) from None
    if unknown and is_strict:
        raise ShapeError(validation.strict_decoding_error(validation.strict_errors(unknown)))
    if problem := unusable_text.nul_problem(given):
        raise ShapeError(problem)
    return given


def read(path: str, content_of: Callable[[Path], bytes] = input_files.read) -> dict[str, object]:
    """Return each plugin's configuration by the plugin's name. The path may be empty. Raises StartupError."""
    if not path:
        return {}
    try:
        given = decode(codec.decode_yaml(content_of(Path(path))), _DOCUMENT, _KINDS, refuses_unknown_fields())
    except OSError as error:
        why = system_errors.cause(error)
        raise _unreadable(
            f'unable to read admission control configuration from "{path}" [open {path}: {why}]'
        ) from error
    except (codec.CodecError, ShapeError) as error:
        raise _unreadable(f"{error}: from file {path}") from error
    documents: dict[str, object] = {}
    for plugin in given.get("plugins") or ():
        name = plugin.get("name", "")
        beside = plugin.get("path")
        if plugin.get("configuration") is not None:
            documents.setdefault(name, plugin["configuration"])
        elif beside:
            documents.setdefault(name, _read_beside(Path(path).parent / beside, content_of))
    return documents


def _read_beside(path: Path, content_of: Callable[[Path], bytes]) -> object:
    try:
        return codec.decode_yaml(content_of(path))
    except OSError as error:
        raise StartupError(
            f"Couldn't open admission plugin configuration {path}: {system_errors.cause(error)}"
        ) from error
    except codec.CodecError as error:
        raise _unreadable(f"{error}: from file {path}") from error


def unusable(plugin: str, why: object) -> StartupError:
    return StartupError(f'failed to apply admission: couldn\'t init admission plugin "{plugin}": {why}')


def _unreadable(why: str) -> StartupError:
    return StartupError(f"failed to apply admission: failed to read plugin config: {why}")
