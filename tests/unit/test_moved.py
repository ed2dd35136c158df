"""Modules and names that have moved keep working under their old names."""

import subprocess
import sys
from pathlib import Path

import pytest

import kubette
from kubette.stdx import moved

pytestmark = pytest.mark.slow

PACKAGES = sorted(path.parent.name for path in Path(kubette.__file__).parent.glob("*/moved.txt"))
# It runs in a new interpreter, because the order of imports matters: the old name must work when it comes first.
COMPARE = """
import importlib, pkgutil, sys
for old, new in zip(sys.argv[1::2], sys.argv[2::2]):
    if ":" in old:
        assert pkgutil.resolve_name(old) is pkgutil.resolve_name(new), old
        continue
    if not old.endswith(".*"):
        assert importlib.import_module(old) is importlib.import_module(new), old
    old, new = old.removesuffix(".*"), new.removesuffix(".*")
    for found in pkgutil.walk_packages(getattr(importlib.import_module(new), "__path__", []), new + "."):
        if not found.name.endswith(".__main__"):
            name = old + found.name.removeprefix(new)
            assert importlib.import_module(name) is importlib.import_module(found.name), name
"""


def python(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, *words], capture_output=True, text=True, check=False)


def test_every_old_name_is_the_same_object_as_its_new_name():
    words = []
    for package in PACKAGES:
        for old, new in moved.table(package).items():
            words += [old, new]
    assert "kubette.cli.chaos.*" in words
    assert python("-c", COMPARE, *words).stderr == ""


def test_old_modules_can_be_imported_from_their_old_packages():
    source = (
        "from kubette.cli.chaos import api, journal; from kubette.machines.way_out import carriers; print(api.__name__)"
    )
    assert python("-c", source).stdout == "kubette.tools.chaos.api\n"


def test_python_runs_a_module_by_its_old_name():
    """Without its arguments the tracer fails in its own code, which shows that it ran as the main module."""
    old = python("-m", "kubette.cli.chaos.tracer")
    new = python("-m", "kubette.tools.chaos.tracer")
    assert old.returncode == new.returncode != 0
    assert old.stderr.splitlines()[-1] == new.stderr.splitlines()[-1]


@pytest.mark.parametrize("name", ["kubette.nothing", "kubette.cli.nothing", "kubette.cli.chaos.nothing"])
def test_a_name_that_never_existed_is_still_not_found(name):
    assert f"No module named '{name}'" in python("-c", f"import {name}").stderr


def test_importing_kubette_does_not_load_the_tables():
    source = "import sys, kubette; print([name for name in sys.modules if name.startswith('kubette.')])"
    assert python("-c", source).stdout == "[]\n"
