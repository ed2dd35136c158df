"""A mypy plugin that checks the names of optional fields.

mypy reports `pod["spce"]`, but it accepts `pod.get("spce")`, and it cannot follow `get_in`.
Nearly every field of an API object is optional, so those are the usual ways to read one.
"""

from collections.abc import Callable

from mypy.expandtype import expand_type
from mypy.nodes import Expression, StrExpr
from mypy.plugin import FunctionContext, MethodContext, MethodSigContext, Plugin
from mypy.plugins.default import typed_dict_get_callback
from mypy.typeops import make_simplified_union
from mypy.types import (
    AnyType,
    CallableType,
    Instance,
    NoneType,
    Type,
    TypedDictType,
    TypeOfAny,
    UnionType,
    get_proper_type,
)

_UNKNOWN = AnyType(TypeOfAny.special_form)
_WRITES = {f"kubette.client.rest.Client.{verb}" for verb in ("create", "update", "apply")}


def _field_type(owner: Type, key: Expression, context: FunctionContext | MethodContext) -> Type:
    """Return the type of `owner[key]`, and report a key that the owner cannot have."""
    owner = get_proper_type(owner)
    if isinstance(owner, UnionType):
        present = [item for item in owner.items if not isinstance(get_proper_type(item), NoneType)]
        return make_simplified_union([_field_type(item, key, context) for item in present])
    if isinstance(owner, Instance) and owner.type.fullname in ("builtins.dict", "typing.Mapping"):
        return owner.args[1]
    if not (isinstance(owner, TypedDictType) and isinstance(key, StrExpr)):
        return _UNKNOWN
    if key.value not in owner.items:
        context.api.msg.typeddict_key_not_found(owner, key.value, key)
    return owner.items.get(key.value, _UNKNOWN)


def _check_get(context: MethodContext) -> Type:
    if context.args and context.args[0]:
        _field_type(context.type, context.args[0][0], context)
    return typed_dict_get_callback(context)


def _check_get_in(context: FunctionContext) -> Type:
    _, outer, inner, deeper, default = context.args
    found = context.arg_types[0][0]
    for key in [*outer, *inner, *deeper]:
        found = _field_type(found, key, context)
    if isinstance(get_proper_type(found), AnyType):
        return found
    otherwise = context.api.get_expression_type(default[0], found) if default else NoneType()
    return make_simplified_union([found, otherwise])


def _signature_of_write(context: MethodSigContext) -> CallableType:
    """Take the kind from the resource alone. mypy would otherwise read a literal body as a plain dict, and give up."""
    signature = context.default_signature
    resource = get_proper_type(context.api.get_expression_type(context.args[0][0])) if context.args[0] else None
    if not (isinstance(resource, Instance) and resource.args):
        return signature
    return expand_type(signature, {signature.variables[0].id: resource.args[0]}).copy_modified(variables=[])


class FieldsPlugin(Plugin):
    def get_method_signature_hook(self, fullname: str) -> Callable[[MethodSigContext], CallableType] | None:
        return _signature_of_write if fullname in _WRITES else None

    def get_method_hook(self, fullname: str) -> Callable[[MethodContext], Type] | None:
        return _check_get if fullname == "typing.Mapping.get" else None

    def get_function_hook(self, fullname: str) -> Callable[[FunctionContext], Type] | None:
        return _check_get_in if fullname == "kubette.stdx.mappings.get_in" else None


def plugin(version: str) -> type[Plugin]:
    return FieldsPlugin
