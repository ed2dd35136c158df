"""Pure: the counters that the partitions of one device share, and what each partition consumes of them.

In earlier releases both are in one slice, which limits their totals and contains the references. In later ones they are
in separate slices, and each list has a limit.
"""

from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.shared.rules import LABEL, at_most, each, entries, required, struct, unique
from kubette.kube_apiserver.kinds.shared.walk import Field

APART_SINCE_MINOR = 35
_COUNTERS_MAX = 32
_CONSUMED_IN_A_SLICE_MAX = 1024
_NAMES = required(entries(LABEL))
_FEW_NAMES = required(entries(LABEL), at_most(_COUNTERS_MAX))


def shared(spec: Field, minor: int) -> Errors:
    sets = spec["sharedCounters"]
    if minor >= APART_SINCE_MINOR:
        return sets.check(each(struct(name=required(LABEL), counters=_FEW_NAMES), at_most(8), unique("name")))
    consumed = sum(_total(device["consumesCounters"]) for device in spec["devices"])
    errors = _limited(spec["devices"].showing(consumed), "counters in devices", _CONSUMED_IN_A_SLICE_MAX)
    errors += _limited(sets.showing(_total(sets)), "shared counters", _COUNTERS_MAX)
    return errors + sets.check(each(struct(name=required(LABEL), counters=_NAMES), unique("name")))


def consumed(device: Field, spec: Field, minor: int) -> Errors:
    uses = device["consumesCounters"]
    if not uses:
        return []
    if minor >= APART_SINCE_MINOR:
        return uses.check(
            each(struct(counterSet=required(LABEL), counters=_FEW_NAMES), at_most(2), unique("counterSet"))
        )
    errors = uses.check(each(struct(counterSet=required(LABEL), counters=_NAMES), unique("counterSet")))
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


def _total(holders: Field) -> int:
    return sum(len(one["counters"].value or ()) for one in holders)


def _limited(total: Field, what: str, limit: int) -> Errors:
    return total.invalid(f"the total number of {what} must not exceed {limit}") if total.value > limit else []
