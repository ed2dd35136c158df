"""Pure: whether an expression can select devices (resource.k8s.io's CELDeviceSelector)."""

from kubette.api.cel import devices, types
from kubette.api.cel.checker import Environment, usable_minor
from kubette.api.cel.estimate import worst_cost
from kubette.api.cel.evaluation import COST_MAX
from kubette.api.cel.program import Program, Unusable, field_error
from kubette.api.changes import Change
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.field_errors import FieldError, forbidden, invalid, too_long

_LIST_ATTRIBUTES = Change(38)  # DRAListTypeAttributes is on.
_BYTES_MAX = 10 * 1024
_CONSUMABLE_CAPACITY_SINCE = 36


def check_expression(expression: str, path: str, stored: bool = False, minor: int = NEWEST_MINOR) -> list[FieldError]:
    if len(expression.encode()) > _BYTES_MAX:
        return [too_long(path, _BYTES_MAX)]
    attribute = devices.ATTRIBUTE_OR_LIST if _LIST_ATTRIBUTES.is_in(minor) else devices.ATTRIBUTE
    device = devices.device_type(stored or minor >= _CONSUMABLE_CAPACITY_SINCE, attribute)
    try:
        program = Program(expression, Environment({"device": device}, usable_minor(minor, stored), has_bind=True))
    except Unusable as error:
        return [field_error(path, expression, str(error))]
    if program.type not in (types.BOOL, attribute):
        return [invalid(path, expression, f"must evaluate to bool or the unknown type, not {program.type.full_name}")]
    return (
        [forbidden(path, "too complex, exceeds cost limit")]
        if worst_cost(program.checked, device, "device", minor) > COST_MAX
        else []
    )
