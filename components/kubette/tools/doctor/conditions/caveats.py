"""Pure: lists the events which say that something works here and may fail on a real cluster."""

from collections.abc import Iterator

from kubette.api import caveats
from kubette.apimachinery import meta
from kubette.client import resources
from kubette.tools.doctor.conditions import stand_ins
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.finding import NOTE, Seen, _rule

_WHY = "this works here, and may fail on a real cluster"
_REMEDY = "look the reason up in docs/production.md before you rely on this"


def recorded(facts: Facts) -> list[caveats.Caveat]:
    return [caveats.of_event(event) for event in facts.all(resources.EVENTS) if caveats.LABEL in meta.labels(event)]


@_rule("caveat", NOTE, "something works here that may fail in production")
def _recorded(facts: Facts) -> Iterator[Seen]:
    noted = {(caveats.Reason.STAND_IN.value, seen.where) for seen in stand_ins.running(facts)}
    for caveat in caveats.merged(one for one in recorded(facts) if (one.reason, one.object) not in noted):
        yield Seen(caveat.object, f"{caveat.reason}: {caveat.message}", _WHY, _REMEDY)
