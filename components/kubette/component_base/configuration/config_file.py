"""Reads every file that a user gives to a program: configurations, policies, manifests and token lists.

Byte order marks, encodings, line endings and empty documents make no difference. An error names the file, the line and
the cause. Duplicate keys and documents after the first one are treated as in upstream's components, and are reported.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from kubette.component_base import logs
from kubette.stdx import go_yaml, input_files, look_alikes, nesting, saved_text, system_errors, unusable_text

log = logs.logger(__name__)
Result = TypeVar("Result")

_TYPE_META = r'struct { APIVersion string "json:\"apiVersion,omitempty\""; Kind string "json:\"kind,omitempty\"" }'


class ConfigFileError(Exception):
    """A file cannot be read or parsed. The message names the file, and `cause` is for callers that name it too."""

    def __init__(self, path: str | Path, cause: str, is_unreadable: bool = False) -> None:
        super().__init__(cause if is_unreadable else f"{path}: {cause}")
        self.cause = cause
        self.is_unreadable = is_unreadable


def read_bytes(path: str | Path) -> bytes:
    """Return a file's content, within the limit on its size. Raises ConfigFileError."""
    try:
        return input_files.read(path)
    except OSError as error:
        call = "read" if isinstance(error, IsADirectoryError) else "open"
        raise ConfigFileError(path, f"{call} {path}: {system_errors.cause(error)}", is_unreadable=True) from error


def read_text(path: str | Path) -> str:
    """Return a file's text, in whichever encoding it was saved. Raises ConfigFileError."""
    try:
        return saved_text.decode(read_bytes(path))
    except saved_text.TextError as error:
        raise ConfigFileError(path, str(error)) from error


def read_document(path: str | Path, strict: bool = False) -> Any:
    """Return a YAML or JSON file's document, or None. `strict` refuses repeated keys. Raises ConfigFileError."""
    return _without_nul(parse_document(read_bytes(path), path, strict), path)


def read_object(path: str | Path, kind: str, api_version: str, strict: bool = False) -> dict[str, Any]:
    """Return a file's document, which must be of this kind. Raises ConfigFileError with the cause in Go's words."""
    content = read_bytes(path)
    document = as_mapping(_without_nul(parse_document(content, path, strict), path), path)
    for key, label in (("kind", "Kind"), ("apiVersion", "apiVersion")):
        if not document.get(key):
            raise ConfigFileError(path, f"Object '{label}' is missing in '{saved_text.decode_leniently(content)}'")
    check_kind(document, path, kind, api_version)
    return document


def _without_nul(document: object, path: str | Path) -> object:
    if problem := unusable_text.nul_problem(document):
        raise ConfigFileError(path, problem)
    return document


def as_mapping(document: object, path: str | Path) -> dict[str, Any]:
    """Return an empty mapping for an empty file. Raises ConfigFileError for any other document but a mapping."""
    if document is None or isinstance(document, dict):
        return document or {}
    found = {str: "string", list: "array", bool: "bool"}.get(type(document), "number")
    problem = f"json: cannot unmarshal {found} into Go value of type {_TYPE_META}"
    raise ConfigFileError(path, f"couldn't get version/kind; json parse error: {problem}")


def check_kind(document: dict[str, Any], path: str | Path, kind: str, api_version: str) -> None:
    """Raise ConfigFileError if the document names another kind or version."""
    named_kind = document.get("kind") or kind
    named_version = document.get("apiVersion") or api_version
    if (named_kind, named_version) != (kind, api_version):
        raise ConfigFileError(path, f'no kind "{named_kind}" is registered for version "{named_version}"')


def parse_document(content: bytes | str, path: str | Path, strict: bool = False) -> Any:
    """Do the same as `read_document` for content that has already been read."""
    found = go_yaml.documents(content)
    try:
        first = next(found, None)
    except go_yaml.YamlError as error:
        mark = getattr(error.__cause__, "problem_mark", None)
        words = str(error)
        # Go's parsers omit the line number for the first line.
        if mark is not None and mark.line == 0 and ": line " not in words:
            words = words.replace("yaml: ", "yaml: line 1: ", 1)
        raise ConfigFileError(path, words) from error
    if first is None:
        return None
    if nesting.is_too_deep(first.value):
        raise ConfigFileError(path, f"the document is {nesting.TOO_DEEP}")
    if first.repeated:
        problem = "strict decoding error: yaml: unmarshal errors:\n  " + "\n  ".join(first.repeated)
        if strict:
            raise ConfigFileError(path, problem)
        log.info("Using lenient decoding as strict decoding failed", path=str(path), err=problem)
    try:
        if (second := next(found, None)) is not None:
            log.warning("Only the first document of the file is used", path=str(path), next_document_line=second.line)
    except go_yaml.YamlError as error:
        log.warning("Only the first document of the file is used", path=str(path), err=error)
    return first.value


def interpret(content: bytes, path: str | Path, meaning: Callable[[Any], Result]) -> Result:
    """Parse one of kubette's own files strictly, and return the meaning of its document. Raises ConfigFileError.

    `meaning` raises ValueError for a wrong document. It must have no effects, because it is then called again to find
    out whether an invisible character is the cause.
    """
    try:
        return meaning(parse_document(content, path, strict=True))
    except (ConfigFileError, ValueError) as error:
        cause = error.cause if isinstance(error, ConfigFileError) else str(error)
        cause = look_alikes.explain(cause, content, lambda text: meaning(go_yaml.load(text, strict=True)))
        # Go's parser gives each repeated key a line, but kubette prints an error's cause on one.
        raise ConfigFileError(path, cause.replace("\n  ", " ")) from error
