"""Which exercises the learner has passed, which comes next, and in which variant. The record outlasts clusters."""

import dataclasses
import json
from collections.abc import Sequence

from kubette.machines import layout
from kubette.tools.lab import variants
from kubette.tools.lab.library import Source
from kubette.tools.lab.session import Session

DONE = "done"
DONE_WITH_SOLUTION = "done with help"
_DRAWS_MAX = 20


def passed() -> dict[str, str]:
    """Return the best result of each exercise, by its key."""
    try:
        lines = (layout.home() / layout.LAB_PROGRESS).read_bytes().splitlines()
    except FileNotFoundError:
        return {}
    results: dict[str, str] = {}
    for line in lines:
        try:
            entry = json.loads(line)
            if results.get(entry["exercise"]) != DONE:
                results[entry["exercise"]] = DONE_WITH_SOLUTION if entry["sawSolution"] else DONE
        except (ValueError, TypeError, KeyError):  # A full disk or a power cut may leave half a line.
            continue
    return results


def record(source: Source, has_seen_solution: bool) -> None:
    """Note a pass. Appending needs no lock between clusters, and the line feed in front ends any half line."""
    with (layout.home() / layout.LAB_PROGRESS).open("a") as file:
        file.write("\n" + json.dumps({"exercise": source.key, "sawSolution": has_seen_solution}))


def remaining(sources: Sequence[Source], session: Session | None, after: str = "") -> list[Source]:
    """Return the exercises that suit the cluster and are not done. Those up to the key `after` come last."""
    keys = [source.key for source in sources]
    if after in keys:
        position = keys.index(after)
        sources = [*sources[position + 1 :], *sources[:position]]
    done = passed()
    undone = [source for source in sources if source.key not in done]
    return [source for source in undone if session is None or not session.refusal(source.exercise())]


def varied(source: Source, seed: int, session: Session) -> Source:
    """Return the exercise in the variant of this seed. Seed 0 gives the course's variant.

    A variant may need a machine that the cluster lacks. Then the following seeds are tried, and at last the course's.
    The result has its choices filled in, so the record of an attempt or of an exam does not need the seed.
    """
    for tried in (*range(seed, seed + _DRAWS_MAX), 0):
        documents = [variants.resolve(source.name, document, tried) for document in source.documents]
        variant = dataclasses.replace(source, documents=documents)
        if not session.refusal(variant.exercise()):
            break
    return variant
