"""Pure: the `requestPolicy` of a device's capacity: which amounts of it one claim may get."""

from itertools import pairwise

from kubette.apimachinery import quantity
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.quantity import Quantity
from kubette.kube_apiserver.kinds.shared.rules import at_most, unique
from kubette.kube_apiserver.kinds.shared.walk import Field

_VALUES_MAX = 10


def validate(capacity: Field) -> Errors:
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
    return check(policy[given[0]], _amount(policy["default"]), _amount(capacity["value"]))


def _amount(field: Field) -> Quantity:
    return quantity.parse(field.value)


def _values(values: Field, default: Quantity, whole: Quantity) -> Errors:
    errors: Errors = []
    for before, one in pairwise(values):
        if _amount(one) < _amount(before):
            errors += one.invalid("values must be sorted in ascending order")
    for one in values:
        if _amount(one) > whole:
            errors += one.invalid(f"option is larger than capacity value: {whole}")
    # Upstream tells amounts apart by their whole units only.
    errors += values.check(at_most(_VALUES_MAX)) or values.showing([str(_amount(one).value) for one in values]).check(
        unique()
    )
    if default not in map(_amount, values):
        errors += values.showing(str(default)).invalid("default value is not valid according to the requestPolicy")
    return errors


def _range(bounds: Field, default: Quantity, whole: Quantity) -> Errors:
    low = bounds["min"]
    high = bounds["max"]
    step = bounds["step"]
    if not low.is_set:
        return low.required("required when validRange is defined")
    least = _amount(low)
    # Whether it applies, the field that is blamed, the amount that is shown, and why.
    faults = [
        (least > whole, low, least, f"min is larger than capacity value: {whole}"),
        (default < least, low, default, f"default is less than min: {least}"),
    ]
    on_steps = [default]
    if high.is_set:
        most = _amount(high)
        on_steps.append(most)
        faults += [
            (least > most, high, least, f"min is larger than max: {most}"),
            (most > whole, high, most, f"max is larger than capacity value: {whole}"),
            (default > most, high, default, f"default is more than max: {most}"),
        ]
    if step.is_set and (size := _amount(step)):
        faults.append(
            (least + size > whole, step, size, f"one step {least + size} is larger than capacity value: {whole}")
        )
        why = f"value is not a multiple of a given step ({size}) from ({least})"
        faults += [((one.value - least.value) % size.value != 0, step, one, why) for one in on_steps]
    elif step.is_set:
        # Upstream divides by it, and gives no response.
        faults.append((True, step, quantity.zero(), "must not be zero"))
    return [
        error for applies, field, shown, why in faults if applies for error in field.showing(str(shown)).invalid(why)
    ]
