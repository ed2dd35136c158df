"""Pure: configuration files that have an apiVersion and a kind, decoded strictly as upstream decodes them.

Every error has upstream's message, followed by the file and the lines of the fields that it names.
"""

import itertools
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from kubette.component_base.cli import flags
from kubette.component_base.configuration import config_shape
from kubette.component_base.configuration.config_shape import Between, Dialect, Flaw, Problem, ShapeError, Struct
from kubette.stdx import go_yaml, unusable_text

DURATION = flags.parse_duration  # This is the shape of a text such as `1m30s`, which is decoded to seconds.
INT32 = Between(-(2**31), 2**31 - 1)
INT64 = Between(-(2**63), 2**63 - 1)
_GO_TYPES = {bool: "bool", float: "float64", INT32: "int32", INT64: "int64", dict: "struct"}
_JSON_TYPES = {str: "string", bool: "bool", int: "number", float: "number", list: "array", dict: "object"}
_LOCATED_MAX = 100  # Each field takes a search, and a wrong file may have a million.
_PATH_STEP = re.compile(r"\[(\d+)\]|([^.\[\]]+)")


class ConfigError(Exception):
    """The configuration cannot be used."""


@dataclass(frozen=True, slots=True)
class Source:
    """A configuration file and its content. The path is empty for a configuration that was made from flags."""

    path: str = ""
    content: bytes = b""

    def error(self, message: str, fields: Iterable[str] = ()) -> ConfigError:
        """Return the error, with the location of the given fields (such as `jwt[0].issuer.url`) appended."""
        if not self.path:
            return ConfigError(message)
        located = list(itertools.islice(fields, _LOCATED_MAX))
        root = go_yaml.first_mapping_node(self.content) if located else None
        lines = sorted({line for field in located if (line := self._line_of(root, field))})
        if not lines:
            return ConfigError(f"{message} ({self.path})")
        noun = "line" if len(lines) == 1 else "lines"
        return ConfigError(f"{message} ({self.path}, {noun} {', '.join(map(str, lines))})")

    @staticmethod
    def _line_of(node: Any, field: str) -> int:
        """Return the line of a field. For a missing field it is the line of the closest parent, or else 0."""
        import yaml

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
    try:
        decoded, unknown = unmarshal(document, shape, api_version.rpartition("/")[2])
    except ShapeError as error:
        raise source.error(str(error), error.fields) from None
    if unknown:
        raise source.error(strict_decoding_error(unknown), unknown)
    if problem := unusable_text.nul_problem(decoded):
        raise source.error(problem)
    return decoded


def unmarshal(document: object, shape: Struct, go_package: str) -> tuple[dict[str, Any], list[str]]:
    """Return what Go's decoder makes of a document, and the paths of its unknown fields. Raises ShapeError."""
    whole = Struct(shape.go_name, {"kind": str, "apiVersion": str, **shape.fields})
    decoded, problems = config_shape.check(document, whole, dialect=Dialect.GO)
    problems.sort(key=lambda problem: problem.place.path)  # Upstream's conversion from YAML sorts the keys.
    for problem in problems:
        if problem.flaw is not Flaw.UNKNOWN:
            raise ShapeError(_in_gos_words(problem, go_package), problem.place.path)
    return decoded, [problem.place.path for problem in problems]


def strict_decoding_error(unknown: Iterable[str]) -> str:
    return "strict decoding error: " + ", ".join(f'unknown field "{field}"' for field in unknown)


def _in_gos_words(problem: Problem, go_package: str) -> str:
    found = _JSON_TYPES.get(type(problem.value), "value")
    if found == "number" and isinstance(problem.shape, Between):
        found = f"number {problem.value}"
    elif problem.flaw is Flaw.VALUE:
        return problem.cause
    field = ".".join([problem.place.struct, *problem.place.fields])
    return f"json: cannot unmarshal {found} into Go struct field {field} of type {_go_type(problem.shape, go_package)}"


def _go_type(shape: object, package: str) -> str:
    match shape:
        case config_shape.Adapted():
            return _go_type(shape.shape, package)
        case Struct():
            return f"{package}.{shape.go_name}"
        case list():
            return f"[]{_go_type(shape[0], package)}"
        case dict():
            return f"map[string]{_go_type(shape[str], package)}" if str in shape else "struct"
    return _GO_TYPES.get(shape, "string")
