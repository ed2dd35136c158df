"""Pure: an object with the change that a mutation has computed: `[JSONPatch{…}]` or `Object{…}`."""

import base64
import math
from collections.abc import Iterator
from typing import Any

from kubette.api.cel.library.times import Timestamp, duration_text
from kubette.api.cel.schemas import REQUEST_BYTES_MAX
from kubette.api.cel.values import Constructed, Duration, Optional, type_of
from kubette.apimachinery import patch, status, typed, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema


class MutationError(Exception):
    """A mutation has failed. The policy's failure policy decides what happens."""


def with_json_patch(obj: Object, operations: Any, schema: Schema) -> Object:
    """Apply a JSON patch. A failed `test` leaves the object unchanged. Raises MutationError, or InternalError if the
    result does not fit its kind.
    """
    if not isinstance(operations, list) or not all(isinstance(one, Constructed) for one in operations):
        raise MutationError("type mismatch: JSONPatchType.expression should evaluate to array of JSONPatch")
    plain = [{"op": "", "path": "", **one} for one in _Json().of(operations)]
    for operation in operations:
        if isinstance(value := operation.get("value"), Constructed):
            _check_type_names(value)
    try:
        unfitted = patch.json_patch(obj, plain)
    except patch.PatchTestFailed:
        return obj
    except patch.PatchError as error:
        raise MutationError(f"JSON Patch: {error}") from None
    patched: Object = validation.overflowed(unfitted, schema)  # Go writes the double 3.0 as 3.
    try:
        unknown = validation.conform(patched, schema) if schema.conform is None and schema.properties else []
    except validation.DecodeError as error:
        raise status.internal(str(error)) from None
    if unknown:
        raise status.internal(validation.strict_decoding_error(validation.strict_errors(unknown)))
    return patched


def with_configuration(obj: Object, configuration: Any, schema: Schema) -> Object:
    """Merge a configuration like server-side apply, but without recording owners. Raises MutationError."""
    if not isinstance(configuration, Constructed):
        raise MutationError(f"unsupported return type from ApplyConfiguration expression: {type_of(configuration)}")
    plain = _Json().of(configuration)
    _check_type_names(configuration)
    if errors := typed.errors(plain, schema):
        listed = "errors:" + "".join(f"\n  {error}" for error in errors) if errors[1:] else errors[0]
        raise MutationError(f"error applying patch: failed to convert patch object to typed object: {listed}")
    if atomic := ", ".join(_atomic_paths(plain, schema, "")):
        raise MutationError(
            f"error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: {atomic}"
        )
    try:
        merged: Object = typed.merge(validation.copy(obj), plain, schema)
    except typed.TypedError as error:
        raise MutationError(
            f"error applying patch: failed to convert original object to typed object: {error}"
        ) from None
    return merged


def _check_type_names(made: Constructed) -> None:
    if misnamed := "\n".join(_misnamed(made, made.cel_type)):
        raise MutationError(f"type mismatch: {misnamed}")


def _misnamed(value: Any, expected: str) -> Iterator[str]:
    if isinstance(value, Constructed):
        if value.cel_type != expected:
            yield (
                f'unexpected type name "{value.cel_type}", expected "{expected}", which matches field name path from '
                "root Object type"
            )
        for name, one in value.items():
            yield from _misnamed(one, f"{expected}.{name}")
    elif isinstance(value, list | dict):
        for one in value.values() if isinstance(value, dict) else value:
            yield from _misnamed(one, expected)


def _atomic_paths(value: Any, schema: Schema, path: str) -> Iterator[str]:
    """Yield the paths of atomic values. A policy would replace these whole, and drop what the client wrote there."""
    if isinstance(value, dict):
        if schema.map_type == "atomic":
            yield path
        for name, one in value.items():
            if name in schema.properties:
                yield from _atomic_paths(one, schema.properties[name], f"{path}.{name}")
    elif isinstance(value, list) and schema.items:
        if schema.list_type == "atomic":
            yield path
        for at, one in enumerate(value):
            yield from _atomic_paths(one, schema.items, f"{path}[{at}]")


class _Json:
    """Converts CEL values to JSON, up to the size of a request, since repeated references can make the output huge."""

    def __init__(self) -> None:
        self._room = REQUEST_BYTES_MAX

    def of(self, value: Any) -> Any:
        self._room -= 2 + (len(value) if isinstance(value, str | bytes) else 0)
        if self._room < 0:
            raise MutationError(f"the patch is larger than {REQUEST_BYTES_MAX} bytes")
        match value:
            case None | bool() | str():
                return value
            case int():
                return int(value)
            case float() if math.isfinite(value):
                return int(value) if value.is_integer() and abs(value) < 2**53 else value
            case list():
                return [self.of(item) for item in value]
            case dict() if all(isinstance(key, str) for key in value):
                return {self.of(key): self.of(one) for key, one in value.items()}
            case bytes():
                return base64.b64encode(value).decode()
            case Timestamp():
                return str(value)
            case Duration():
                return duration_text(value)
            case Optional():
                return self.of(value.value)
        raise MutationError(f"expression evaluated to a type that could not marshal to JSON: {type_of(value)}")
