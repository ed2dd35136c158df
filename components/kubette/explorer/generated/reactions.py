"""Pure: chooses few scenarios in which the operator makes each of its distinct writes."""

import collections
from collections.abc import Iterable, Mapping

from kubette.explorer.decisions.planning import REPEATS_IN_STEP_MAX
from kubette.explorer.decisions.recording import Request
from kubette.explorer.generated import causes, signs
from kubette.explorer.generated.scenario import Scenario

Reaction = frozenset[tuple[str, int]]
"""The writes of one step, each with the number of its repetition."""


def reaction(requests: Iterable[Request]) -> Reaction:
    counts = collections.Counter[str]()
    found = set()
    for request in requests:
        if request.has_written:
            name = "*" if signs.has_digest(request.name) else causes.general(request.name)
            write = f"{request.verb} {request.resource} {name}"
            counts[write] += 1
            found.add((write, 1 if request.resource.endswith("/status") else min(counts[write], REPEATS_IN_STEP_MAX)))
    return frozenset(found)


def best(reactions: Mapping[Scenario, Reaction], chosen: Iterable[Scenario]) -> Scenario | None:
    """Return the scenario with the most writes that none of the `chosen` ones has."""
    covered = frozenset[tuple[str, int]]().union(*(reactions.get(each, ()) for each in chosen))

    def rank(scenario: Scenario) -> tuple[bool, int, int, str]:
        return (
            is_about_metadata(scenario),
            -len(reactions[scenario] - covered),
            len(scenario.steps[0] or ()),
            str(scenario),
        )

    return min((each for each in reactions if reactions[each] - covered), key=rank, default=None)


def is_about_metadata(scenario: Scenario) -> bool:
    """Return whether a scenario changes only labels or annotations.

    A new label makes an operator write many objects, but none of these writes depends on another.
    """
    edits = set(scenario.steps[0] or ()) ^ set(scenario.steps[-1] or ())
    return all(str(edit.path[-2:][0]).lower().endswith(("labels", "annotations")) for edit in edits)
