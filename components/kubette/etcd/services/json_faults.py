"""Pure: describes why a JSON document does not fit its message type, in the words of Go's protojson.

protojson also names the position in the text. Python's own messages describe Python's internals instead.
"""

import json
from typing import Any

from google.protobuf import json_format, message_factory

_KINDS = {
    1: "double",
    3: "int64",
    4: "uint64",
    5: "int32",
    8: "bool",
    9: "string",
    12: "bytes",
    13: "uint32",
    14: "enum",
}


def fault(document: Any, descriptor: Any) -> str:
    """Return the error message for the first invalid value. If each is valid alone, report a oneof conflict."""
    if not isinstance(document, dict):
        return f"proto: syntax error: unexpected token {json.dumps(document)}"
    known = {name: field for field in descriptor.fields for name in (field.name, field.json_name)}
    for name, value in document.items():
        field = known.get(name)
        if field is not None and not _is_right({name: value}, descriptor):
            return _of_field(field, value)
    return f"proto: error parsing {json.dumps(document)}: a oneof is already set"


def _of_field(field: Any, value: Any) -> str:
    if field.is_repeated:
        if not isinstance(value, list):
            return f"proto: syntax error: unexpected token {json.dumps(value)}"
        value = next((each for each in value if not _is_right({field.name: [each]}, field.containing_type)), value)
    if field.message_type is not None:
        return fault(value, field.message_type)
    return f"proto: invalid value for {_KINDS[field.type]} field {field.json_name}: {json.dumps(value)}"


def _is_right(document: dict[str, Any], descriptor: Any) -> bool:
    try:
        json_format.ParseDict(document, message_factory.GetMessageClass(descriptor)(), ignore_unknown_fields=True)
    except (json_format.ParseError, ValueError, RecursionError):
        return False
    return True
