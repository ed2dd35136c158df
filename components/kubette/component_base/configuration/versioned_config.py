"""Pure: configuration files that have an apiVersion and a kind, decoded strictly as upstream decodes them.

Every error has upstream's message, followed by the file and the lines of the fields that it names.
"""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.component_base.cli import flags
from kubette.stdx import go_yaml, saved_text

DURATION = "duration"  # the shape of a text such as `1m30s`, which is decoded to seconds
_JSON_TYPES = {str: "string", bool: "bool", int: "number", float: "number", list: "array", dict: "object"}
_PATH_STEP = re.compile(r"\[(\d+)\]|([^.\[\]]+)")


class ConfigError(Exception):
    """The configuration cannot be used."""


@dataclass(frozen=True, slots=True)
class Struct:
    """A mapping with known fields. A field's shape is `str`, `bool`, `DURATION`, a Struct, or a list of one shape."""

    go_name: str
    fields: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Source:
    """A configuration file and its content. The path is empty for a configuration that was made from flags."""

    path: str = ""
    content: bytes = b""

    def error(self, message: str, fields: Iterable[str] = ()) -> ConfigError:
        """Return the error, with the location of the given fields (such as `jwt[0].issuer.url`) appended."""
        if not self.path:
            return ConfigError(message)
        lines = sorted({line for field in fields if (line := self._line_of(field))})
        if not lines:
            return ConfigError(f"{message} ({self.path})")
        noun = "line" if len(lines) == 1 else "lines"
        return ConfigError(f"{message} ({self.path}, {noun} {', '.join(map(str, lines))})")

    def _line_of(self, field: str) -> int:
        """Return the line of a field. For a missing field it is the line of the closest parent, or else 0."""
        import yaml

        try:
            documents = yaml.compose_all(saved_text.decode(self.content), yaml.SafeLoader)
            node: Any = next((one for one in documents if isinstance(one, yaml.MappingNode)), None)
        except (yaml.YAMLError, saved_text.TextError):
            return 0
        line = 0
        for index, name in _PATH_STEP.findall(field):
            if index and isinstance(node, yaml.SequenceNode) and int(index) < len(node.value):
                node = node.value[int(index)]
                line = node.start_mark.line + 1
            elif name and isinstance(node, yaml.MappingNode):
                entry = next((pair for pair in node.value if pair[0].value == name), None)
                if entry is None:
                    break
                line = entry[0].start_mark.line + 1
                node = entry[1]
        return line


def aggregate(messages: Sequence[object]) -> str:
    """Join errors as upstream does: one stands alone, and several are listed in brackets."""
    distinct = list(dict.fromkeys(map(str, messages)))
    return distinct[0] if len(distinct) == 1 else f"[{', '.join(distinct)}]"


def decode(source: Source, shape: Struct, api_versions: Collection[str]) -> dict[str, Any]:
    """Return the document without its null values. Its kind must be `shape.go_name`. Raises ConfigError."""
    try:
        document = go_yaml.load(source.content, strict=True)
    except go_yaml.YamlError as error:
        prefix = "strict decoding error: " if "unmarshal errors" in str(error) else ""
        raise source.error(f"{prefix}{error}") from None
    if document is None:
        document = {}
    if not isinstance(document, dict):
        raise source.error("couldn't get version/kind; json parse error: the document is not a mapping")
    kind = document.get("kind")
    api_version = document.get("apiVersion")
    if not kind:
        raise source.error("Object 'Kind' is missing")
    if not api_version:
        raise source.error("Object 'apiVersion' is missing")
    if kind != shape.go_name or not isinstance(api_version, str) or api_version not in api_versions:
        field = "kind" if kind != shape.go_name else "apiVersion"
        raise source.error(f'no kind "{kind}" is registered for version "{api_version}"', [field])
    decoder = _Decoder(source, go_package=api_version.rpartition("/")[2])
    whole = Struct(shape.go_name, {"kind": str, "apiVersion": str, **shape.fields})
    decoded: dict[str, Any] = decoder.decode(document, whole, "", whole)
    if decoder.unknown:
        listed = ", ".join(f'unknown field "{field}"' for field in decoder.unknown)
        raise source.error(f"strict decoding error: {listed}", decoder.unknown)
    return decoded


class _Decoder:
    def __init__(self, source: Source, go_package: str) -> None:
        self._source = source
        self._go_package = go_package
        self.unknown: list[str] = []

    def decode(self, value: Any, shape: Any, path: str, parent: Struct) -> Any:
        expected: Any = _python_type(shape)
        if value is None:  # Go decodes null in a list to the zero value
            value = expected()
        if type(value) is not expected:
            go_field = parent.go_name + "." + re.sub(r"\[\d+\]", "", path)
            raise self._source.error(
                f"json: cannot unmarshal {_JSON_TYPES[type(value)]} into Go struct field {go_field} "
                f"of type {self._go_type(shape)}",
                [path],
            )
        if isinstance(shape, Struct):
            return self._struct(value, shape, path)
        if isinstance(shape, list):
            return [self.decode(item, shape[0], f"{path}[{index}]", parent) for index, item in enumerate(value)]
        if shape == DURATION:
            try:
                return flags.parse_duration(value)
            except ValueError as error:
                raise self._source.error(str(error), [path]) from None
        return value

    def _struct(self, given: dict[str, Any], shape: Struct, path: str) -> dict[str, Any]:
        decoded = {}
        for name, value in sorted(given.items()):
            field = f"{path}.{name}" if path else name
            if name not in shape.fields:
                self.unknown.append(field)
            elif value is not None:
                decoded[name] = self.decode(value, shape.fields[name], field, shape)
        return decoded

    def _go_type(self, shape: Any) -> str:
        if isinstance(shape, Struct):
            return f"{self._go_package}.{shape.go_name}"
        if isinstance(shape, list):
            return f"[]{self._go_type(shape[0])}"
        return "bool" if shape is bool else "string"


def _python_type(shape: Any) -> type:
    if isinstance(shape, Struct):
        return dict
    if isinstance(shape, list):
        return list
    return bool if shape is bool else str
