"""What every component test lives under."""

from collections.abc import Iterator

import pytest


@pytest.fixture(scope="module", autouse=True)
def judges_collect_seldom() -> Iterator[None]:
    """Most judges are short-lived Go programs, and a kubectl spends a third of its time collecting garbage."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("GOGC", "400")
        yield
