"""Pure: whether an expression can select devices (resource.k8s.io's CELDeviceSelector)."""

from kubette.api.cel import types
from kubette.api.cel.checker import Environment, usable_minor
from kubette.api.cel.estimate import worst_cost
from kubette.api.cel.evaluation import COST_MAX
from kubette.api.cel.program import Program, Unusable, field_error
from kubette.api.cel.types import Type
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.field_errors import FieldError, forbidden, invalid, too_long

_BYTES_MAX = 10 * 1024
_CONSUMABLE_CAPACITY_SINCE = 36
_ATTRIBUTE = Type("any", size_max=64)
_DOMAIN = Type("string", size_max=63)


def _by_domain_and_name(value: Type) -> Type:
    return types.map_of(_DOMAIN, types.map_of(Type("string", size_max=32), value, 32), 32)


def check_expression(expression: str, path: str, stored: bool = False, minor: int = NEWEST_MINOR) -> list[FieldError]:
    if len(expression.encode()) > _BYTES_MAX:
        return [too_long(path, _BYTES_MAX)]
    fields = {
        "driver": _DOMAIN,
        "attributes": _by_domain_and_name(_ATTRIBUTE),
        "capacity": _by_domain_and_name(Type("kubernetes.Quantity")),
    }
    if stored or minor >= _CONSUMABLE_CAPACITY_SINCE:
        fields["allowMultipleAllocations"] = Type("bool", size_max=1)
    device = types.object_of("kubernetes.DRADevice", fields)
    try:
        program = Program(expression, Environment({"device": device}, usable_minor(minor, stored), has_bind=True))
    except Unusable as error:
        return [field_error(path, expression, str(error))]
    if program.type not in (types.BOOL, _ATTRIBUTE):
        return [invalid(path, expression, f"must evaluate to bool or the unknown type, not {program.type.full_name}")]
    return (
        [forbidden(path, "too complex, exceeds cost limit")]
        if worst_cost(program.checked, device, "device") > COST_MAX
        else []
    )
