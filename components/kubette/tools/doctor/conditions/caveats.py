"""Pure: notes what works here and may fail on a real cluster, such as a stand-in for an image."""

from collections.abc import Iterator

from kubette.api import caveats
from kubette.apimachinery import meta
from kubette.client import resources
from kubette.tools.doctor.facts import Facts, Machine
from kubette.tools.doctor.finding import POWERED, Seen
from kubette.tools.doctor.parts import FILES, OBJECTS

_WHY = "this works here, and may fail on a real cluster"
_REMEDY = "look the reason up in docs/production.md before you rely on this"
_STAND_IN_REMEDY = "new pods run the real image once it is loaded or can be pulled; see kubette load --help"


@FILES.note("stand-in-image", "a pod runs a stand-in instead of its real image", POWERED)
def running(_: Facts, machine: Machine) -> Iterator[Seen]:
    for container in machine.containers:
        if container.stand_in and container.state == "CONTAINER_RUNNING":
            what = f"container {container.name} runs a stand-in from {container.stand_in}"
            yield Seen(f"pod {container.namespace}/{container.pod}", what, remedy=_STAND_IN_REMEDY)


def recorded(facts: Facts) -> list[caveats.Caveat]:
    return [caveats.of_event(event) for event in facts.all(resources.EVENTS) if caveats.LABEL in meta.labels(event)]


@OBJECTS.note("caveat", "something works here that may fail in production")
def _recorded(facts: Facts) -> Iterator[Seen]:
    noted = {(caveats.Reason.STAND_IN.value, seen.where) for seen in running(facts)}
    for caveat in caveats.merged(one for one in recorded(facts) if (one.reason, one.object) not in noted):
        yield Seen(caveat.object, f"{caveat.reason}: {caveat.message}", _WHY, _REMEDY)
