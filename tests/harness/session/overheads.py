"""Cuts the work that pytest's plugins do besides the tests. With thousands of tests, a millisecond for each counts.

looptime has no setting for this, but the lock pins its release.
"""

import pickle
from collections.abc import Generator
from typing import Any

import pytest
from looptime._internal import plugin as looptime_plugin

_PACKED = "packed"


class Overheads:
    """The plugin. It runs in the main process and in each worker."""

    def pytest_configure(self) -> None:
        # looptime searches pytest-asyncio for its fixtures again whenever any fixture is set up.
        looptime_plugin._should_patch = _is_fixture_of_asyncio

    @pytest.hookimpl(wrapper=True)
    def pytest_report_to_serializable(self) -> Generator[None, dict[str, Any], dict[str, Any]]:
        """Send a worker's report as one string of bytes. execnet would encode each of its values in Python."""
        return {_PACKED: pickle.dumps((yield))}

    @pytest.hookimpl(wrapper=True)
    def pytest_report_from_serializable(self, data: dict[str, Any]) -> Generator[None, object, object]:
        data.update(pickle.loads(data.pop(_PACKED)))
        return (yield)


def _is_fixture_of_asyncio(fixture: pytest.FixtureDef[Any], request: pytest.FixtureRequest) -> bool:
    return fixture.func.__module__ == "pytest_asyncio.plugin" or fixture.argname == "event_loop_policy"
