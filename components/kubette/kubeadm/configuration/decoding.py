"""Pure: checks the fields of one document of kubeadm or the kubelet (upstream: util/config/strict).

A value of a wrong type is always an error. An unknown or repeated field is one only for `config validate` and
`config migrate`. All other commands warn of it and go on.
"""

from collections.abc import Callable, Sequence
from typing import Any

from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.kubeadm.configuration import schemas
from kubette.kubeadm.configuration.config import ConfigError
from kubette.program_options.kubelet import config_fields
from kubette.stdx.mappings import get_dotted

Warn = Callable[[str], None]

# Upstream applies this field, so it would be wrong to go on without it.
_UNSUPPORTED = "].valueFrom"


def identity(document: dict[str, Any]) -> str:
    """Return a document's kind as Go prints it."""
    group, _, version = document["apiVersion"].rpartition("/")
    return f'schema.GroupVersionKind{{Group:"{group}", Version:"{version}", Kind:"{document["kind"]}"}}'


def decode(document: dict[str, Any], warn: Warn | None, repeated: Sequence[str] = (), minor: int = 0) -> dict[str, Any]:
    """Return the document without its unknown fields. Raises ConfigError, and without `warn` also for such a field.

    A KubeletConfiguration, and the fields that only later releases know, are checked only if `minor` is given.
    """

    def complain(cause: object) -> None:
        text = f"error unmarshaling configuration {identity(document)}: {cause}"
        if warn is None:
            raise ConfigError(text) from None
        warn(text)

    try:
        decoded, unknown = _unmarshal(document, minor)
    except ShapeError as error:
        complain(error)
        raise ConfigError(str(error)) from None
    for path in unknown:
        if path.endswith(_UNSUPPORTED):
            raise ConfigError(f'cannot use the field "{path}": kubette does not support it')
    if repeated:
        complain("\n  ".join(["strict decoding error: yaml: unmarshal errors:", *repeated]))
    if unknown:
        complain(versioned_config.strict_decoding_error(unknown))
    return decoded


def _unmarshal(document: dict[str, Any], minor: int) -> tuple[dict[str, Any], list[str]]:
    if document["kind"] in schemas.KINDS:
        decoded, unknown = schemas.unmarshal(document, document["apiVersion"].rpartition("/")[2], document["kind"])
        for path, since in schemas.LATER_FIELDS.items():
            parent, _, name = path.rpartition(".")
            owner = get_dotted(decoded, parent)
            if 0 < minor < since and isinstance(owner, dict) and name in owner:
                del owner[name]
                unknown.append(path)
        return decoded, unknown
    if document["kind"] == "KubeletConfiguration" and minor:
        return config_fields.decode(document, minor)
    return document, []
