"""Pure: the `requestPolicy` of a device's capacity: which amounts of it one claim may get."""

from itertools import pairwise

from kubette.api.changes import Change
from kubette.api.validation.field_checks import NOT_NEGATIVE
from kubette.api.validation.rules import at_most, unique
from kubette.api.validation.walk import Field
from kubette.apimachinery import quantity
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.quantity import Quantity

_STRICTER_RANGES = Change(37)
_FRACTIONS = Change(38)  # DRAFractionalCapacityRange is on. Before, amounts were rounded up to whole units.
_UNIT_NANOS = 10**9
_MILLI_NANOS = 10**6
_VALUES_MAX = 10


def validate(capacity: Field, minor: int) -> Errors:
    policy = capacity["requestPolicy"]
    given = [name for name in ("validValues", "validRange") if policy[name].is_set]
    if len(given) > 1:
        return policy.forbidden(
            'exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time'
        )
    if not given:
        return []
    if not policy["default"].is_set:
        return policy["default"].required(f"required when {given[0]} is defined")
    check = _values if given[0] == "validValues" else _range
    return check(policy[given[0]], _amount(policy["default"]), _amount(capacity["value"]), minor)


def _amount(field: Field) -> Quantity:
    return quantity.parse(field.value)


def _values(values: Field, default: Quantity, whole: Quantity, minor: int) -> Errors:
    errors: Errors = []
    for before, one in pairwise(values):
        if _amount(one) < _amount(before):
            errors += one.invalid("values must be sorted in ascending order")
    for one in values:
        if _amount(one) > whole:
            errors += one.invalid(f"option is larger than capacity value: {whole}")
    amounts = [str(_amount(one) if _FRACTIONS.is_in(minor) else _amount(one).value) for one in values]
    errors += values.check(at_most(_VALUES_MAX)) or values.showing(amounts).check(unique())
    if default not in map(_amount, values):
        errors += values.showing(str(default)).invalid("default value is not valid according to the requestPolicy")
    return errors


def _range(bounds: Field, default: Quantity, whole: Quantity, minor: int) -> Errors:
    low = bounds["min"]
    high = bounds["max"]
    step = bounds["step"]
    if not low.is_set:
        return low.required("required when validRange is defined")
    least = _amount(low)
    blames_default = _STRICTER_RANGES.is_in(minor)
    # Whether it applies, the field that is blamed, the amount that is shown, and why.
    faults = [
        (least > whole, low, least, f"min is larger than capacity value: {whole}"),
        (default < least, bounds["default"] if blames_default else low, default, f"default is less than min: {least}"),
    ]
    on_steps = [default]
    if high.is_set:
        most = _amount(high)
        on_steps.append(most)
        faults += [
            (least > most, high, least, f"min is larger than max: {most}"),
            (most > whole, high, most, f"max is larger than capacity value: {whole}"),
            (
                default > most,
                bounds["default"] if blames_default else high,
                default,
                f"default is more than max: {most}",
            ),
        ]
    amounts = {"default": default} | {name: _amount(bounds[name]) for name in ("min", "max", "step") if bounds[name]}
    is_fine = _FRACTIONS.is_in(minor) and any(one.nanos % _UNIT_NANOS for one in amounts.values())
    too_fine = [name for name, one in amounts.items() if is_fine and one.nanos % _MILLI_NANOS]
    if too_fine:
        faults += [
            (True, bounds[name], amounts[name], "value cannot be represented as a milli value") for name in too_fine
        ]
    elif step.is_set and blames_default and amounts["step"].nanos <= 0:
        faults.append((True, step, amounts["step"], "must be greater than zero"))
    elif step.is_set and (size := _amount(step)):
        faults.append(
            (least + size > whole, step, size, f"one step {least + size} is larger than capacity value: {whole}")
        )
        why = f"value is not a multiple of a given step ({size}) from ({least})"
        negative = [name for name, one in amounts.items() if blames_default and not is_fine and one.nanos < 0]
        faults += [(True, bounds[name], amounts[name], NOT_NEGATIVE) for name in negative]
        for one in [] if negative else on_steps:
            rest = (one.nanos - least.nanos) % size.nanos if is_fine else (one.value - least.value) % size.value
            faults.append((rest != 0, step, one, why))
    elif step.is_set:
        # Upstream divides by it, and gives no response.
        faults.append((True, step, quantity.zero(), "must not be zero"))
    return [
        error for applies, field, shown, why in faults if applies for error in field.showing(str(shown)).invalid(why)
    ]
