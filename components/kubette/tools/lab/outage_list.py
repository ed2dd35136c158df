"""The exercises that replay published outages. They belong neither to the course nor to its exams."""

import functools
from pathlib import Path

DIRECTORY = Path(__file__).with_name("outages")


@functools.cache
def names() -> tuple[str, ...]:
    return tuple(sorted(file.stem for file in DIRECTORY.glob("*.yaml")))
