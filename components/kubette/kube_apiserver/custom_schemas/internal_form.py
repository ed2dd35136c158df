"""Pure: formats parts of a definition for error messages. Upstream prints its internal structs there, with every field
under its Go name.
"""

from typing import Any

from kubette.apimachinery.field_errors import Struct
from kubette.apimachinery.objects import Object

# The fields in order. Behind each is what it shows when it is not set: `=` an empty text, `?` false, `#` 0, otherwise
# null.
_ZEROS = {"=": "", "?": False, "#": 0}
_SCHEMA = """
    id= $schema= $ref description= type= nullable? format= title= default maximum exclusiveMaximum? minimum \
exclusiveMinimum? maxLength minLength pattern=
    maxItems minItems uniqueItems? multipleOf enum maxProperties minProperties required items allOf oneOf anyOf not \
properties additionalProperties
    patternProperties dependencies additionalItems definitions externalDocs example \
x-kubernetes-preserve-unknown-fields x-kubernetes-embedded-resource?
    x-kubernetes-int-or-string? x-kubernetes-list-map-keys x-kubernetes-list-type x-kubernetes-map-type \
x-kubernetes-validations
"""
_VERSION = (
    "name= served? storage? deprecated? deprecationWarning schema subresources additionalPrinterColumns "
    "selectableFields"
)
_STRUCTS = {
    **dict.fromkeys(("openAPIV3Schema", "allOf", "oneOf", "anyOf", "not"), _SCHEMA),
    "additionalPrinterColumns": "name= type= format= description= priority# jsonPath=",
    "externalDocs": "description= url=",
    "scale": "specReplicasPath= statusReplicasPath= labelSelectorPath",
    "schema": "openAPIV3Schema",
    "selectableFields": "jsonPath=",
    "subresources": "status scale",
    "x-kubernetes-validations": "rule= message= messageExpression= reason fieldPath= optionalOldSelf",
}
_ABBREVIATIONS = {"id": "ID", "url": "URL", "jsonPath": "JSONPath"}


def field_name(keyword: str) -> str:
    words = keyword.removeprefix("$").replace("kubernetes-", "").split("-")
    return _ABBREVIATIONS.get(keyword) or "".join(word[:1].upper() + word[1:] for word in words)


def schema(node: Object) -> Struct:
    return _struct(node, _SCHEMA)


def versions(entries: list[Object]) -> list[Struct]:
    return [_struct(entry, _VERSION) for entry in entries]


def _struct(obj: Object, fields: str) -> Struct:
    zeros = {field.rstrip("=?#"): _ZEROS.get(field[-1]) for field in fields.split()}
    return Struct(
        {field_name(name): zero if obj.get(name) is None else _field(name, obj[name]) for name, zero in zeros.items()}
    )


def _field(name: str, value: Any) -> Any:
    if name in _STRUCTS:
        return (
            [_struct(one, _STRUCTS[name]) for one in value]
            if isinstance(value, list)
            else _struct(value, _STRUCTS[name])
        )
    if name in ("properties", "patternProperties", "definitions"):
        return {key: schema(value[key]) for key in sorted(value)}
    if name == "items":
        is_one = isinstance(value, dict)
        return Struct(
            Schema=schema(value) if is_one else None, JSONSchemas=None if is_one else list(map(schema, value)) or None
        )
    if name in ("additionalProperties", "additionalItems"):
        return Struct(Allows=value is not False, Schema=schema(value) if isinstance(value, dict) else None)
    return value
