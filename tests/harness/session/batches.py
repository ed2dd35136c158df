"""Reads what a test needs from its markers and fixtures.

A *batch* is the tests of one file in one style of cluster. They run on one worker, in their order, and a part
has all of them or none. The marker `batch` divides a file further.
"""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.session import sizes
from harness.session.sizes import Size
from kubette.stdx import files


class Needs(NamedTuple):
    batch: str
    size: Size
    starts_clusters: bool = False
    shared_style: str | None = None  # The style of the shared cluster, if the test uses it.
    is_online: bool = False


def needs_of(test: pytest.Item) -> Needs:
    markers = {marker.name for marker in test.iter_markers()}
    if test.config.getoption("long") and "is_long" in getattr(test, "fixturenames", ()):
        markers.add("long")  # The test then waits for upstream's real grace periods.
    judges = [name for marker in test.iter_markers("needs") for name in marker.args]
    return Needs(
        batch=_batch_of(test),
        size=sizes.size_of(test.nodeid, markers, judges, is_root=os.geteuid() == 0),
        starts_clusters="e2e" in markers,
        shared_style=shared_style_of(test),
        is_online="online" in markers and os.geteuid() != 0,  # Root reaches the computer's network from any worker.
    )


def style_of(test: pytest.Item) -> str | None:
    """Return the style of cluster in which an end-to-end test runs, if it has one."""
    if not hasattr(test, "callspec") or not test.get_closest_marker("e2e"):
        return None
    return test.callspec.params.get("style")


def shared_style_of(test: pytest.Item) -> str | None:
    return style_of(test) if "shared_cluster" in getattr(test, "fixturenames", ()) else None


def _batch_of(test: pytest.Item) -> str:
    words = [sizes.file_of(test.nodeid)]
    if style := style_of(test):
        words.append(style)
    if marker := test.get_closest_marker("batch"):
        words.append(str(marker.args[0]) if marker.args else test.name)
    return "::".join(words)


def save(path: Path, plan: Mapping[str, Needs]) -> None:
    """Hand the needs of all tests to the main process, to which pytest-xdist gives only their names."""
    files.write_atomic(path, json.dumps(plan), durable=False)


def load(path: Path) -> dict[str, Needs]:
    plan = {}
    for nodeid, (batch, size, *others) in json.loads(path.read_text()).items():
        plan[nodeid] = Needs(batch, Size(size), *others)
    return plan
