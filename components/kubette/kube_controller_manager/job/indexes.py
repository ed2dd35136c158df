"""Pure: completion indexes of Indexed jobs, written as `0-3,5,7-9`."""

import re
from collections.abc import Iterable

from kubette.apimachinery import k8s, meta
from kubette.stdx import go_integers

ANNOTATION = "batch.kubernetes.io/job-completion-index"


def parse(text: str, completions: int) -> set[int]:
    """Read the indexes. As upstream, skip invalid ones, and those beyond the completions of a Job that has shrunk."""
    found: set[int] = set()
    for part in text.split(","):
        if span := re.fullmatch(r"([0-9]{1,18})(?:-([0-9]{1,18}))?", part):
            found.update(range(int(span[1]), min(int(span[2] or span[1]) + 1, completions)))
    return found


def show(indexes: Iterable[int]) -> str:
    """Format the indexes as upstream does, with a range for each run of three or more."""
    parts: list[str] = []
    run: list[int] = []
    for index in [*sorted(indexes), -1]:
        if run and index == run[-1] + 1:
            run.append(index)
            continue
        if run:
            parts.append(str(run[0]) if len(run) == 1 else f"{run[0]}{'-' if len(run) > 2 else ','}{run[-1]}")
        run = [index]
    return ",".join(parts)


def of(pod: k8s.Pod) -> int | None:
    index = go_integers.int_or_none(meta.annotations(pod).get(ANNOTATION, ""))
    return None if index is None or index < 0 else index


def missing(completions: int, succeeded: set[int], active: Iterable[int | None], count: int) -> list[int]:
    """Return the first `count` indexes that still need a pod."""
    busy = {i for i in active if i is not None} | succeeded
    found: list[int] = []
    for index in range(completions):
        if len(found) >= count:
            break
        if index not in busy:
            found.append(index)
    return found
