"""The variants of kubette's exercises that together use every choice."""

import functools

from kubette.tools.lab import exercise, library, variants


@functools.cache
def of(name: str) -> list[exercise.Exercise]:
    """Return the variants in the order of their seeds. The first is the course's."""
    seeds = variants.covering_seeds(library.own(name).documents[0])
    return [exercise.parse(name, document(name, seed)) for seed in seeds]


def document(name: str, seed: int) -> dict[str, object]:
    return variants.resolve(name, library.own(name).documents[0], seed)
