"""Pure: the counters that the partitions of one device share, and what each partition consumes of them.

In earlier releases both are in one slice, which limits their totals and contains the references. In later ones they are
in separate slices, and each list has a limit.
"""

from functools import partial

from kubette.api.validation.rules import LABEL, Rule, at_most, each, required, struct, unique
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.resource import devices, limited

APART_SINCE_MINOR = 35
_COUNTERS_MAX = 32
_CONSUMED_IN_A_SLICE_MAX = 1024


def shared(spec: Field, minor: int) -> Errors:
    sets = spec["sharedCounters"]
    one_set = struct(name=required(LABEL), counters=partial(_counters, minor, _offered))
    if minor >= APART_SINCE_MINOR:
        return sets.check(limited.unique_items(minor, 8, one_set, "name"))
    consumed = sum(_total(device["consumesCounters"]) for device in spec["devices"])
    errors = _limited(spec["devices"].showing(consumed), "counters in devices", _CONSUMED_IN_A_SLICE_MAX)
    errors += _limited(sets.showing(_total(sets)), "shared counters", _COUNTERS_MAX)
    return errors + sets.check(each(one_set, unique("name")))


def consumed(device: Field, spec: Field, minor: int) -> Errors:
    uses = device["consumesCounters"]
    if not uses:
        return []
    one_use = struct(counterSet=required(LABEL), counters=partial(_counters, minor, _needed))
    if minor >= APART_SINCE_MINOR:
        return uses.check(limited.unique_items(minor, 2, one_use, "counterSet"))
    errors = uses.check(each(one_use, unique("counterSet")))
    errors += _limited(device.showing(_total(uses)), "counters", _COUNTERS_MAX)
    known = {one.get("name", ""): one.get("counters", {}) for one in spec["sharedCounters"].value or ()}
    for use in uses:
        name = use["counterSet"].otherwise("")
        if name.value not in known:
            errors += name.invalid("must reference a counterSet defined in the ResourceSlice sharedCounters")
            continue
        for counter in sorted(use["counters"].otherwise({}).value.keys() - known[name.value].keys()):
            errors += (
                use["counters"]
                .showing(counter)
                .invalid("must reference a counter defined in the ResourceSlice sharedCounters")
            )
    return errors


def _counters(minor: int, of_value: Rule, value: dict[str, object] | None, path: str) -> Errors:
    counters = Field(value, path)
    if not counters:
        return counters.required()
    too_many = counters.check(at_most(_COUNTERS_MAX)) if minor >= APART_SINCE_MINOR else []
    of_values = [of_value] if devices.STRICTER_RULES.is_in(minor) else []
    return too_many or counters.check(limited.entries(minor, names.LABEL_LENGTH_MAX, LABEL, *of_values))


def _offered(counter: k8s.Counter, path: str) -> Errors:
    return Field(counter, path)["value"].check(devices.amount)


def _needed(counter: k8s.Counter, path: str) -> Errors:
    given = list(counter.keys() & {"value"})
    return field_errors.one_of_union(path, given, ("value", "valueFrom")) + _offered(counter, path)


def _total(holders: Field) -> int:
    return sum(len(one["counters"].value or ()) for one in holders)


def _limited(total: Field, what: str, limit: int) -> Errors:
    return total.invalid(f"the total number of {what} must not exceed {limit}") if total.value > limit else []
