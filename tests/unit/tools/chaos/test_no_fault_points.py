"""Faults come from outside: no component has a place at which one could be armed."""

import re
from pathlib import Path

import pytest

import kubette

SOURCE = Path(kubette.__file__).parent


@pytest.mark.slow
@pytest.mark.more  # scripts/lint runs this file.
def test_no_component_knows_of_faults():
    """What makes them is the command line's, which the layers keep every component from importing."""
    components = [
        path
        for path in SOURCE.rglob("*.py")
        if path.relative_to(SOURCE).parts[0]
        not in ("cli", "testing", "explorer", "library", "tools", "cluster", "__init__.py")
    ]
    assert len(components) > 500
    arming = re.compile(r"fail_?point|fault_?point|gofail|tools\.chaos|keeper\.sock", re.IGNORECASE)
    assert [str(path) for path in components if arming.search(path.read_text())] == []
