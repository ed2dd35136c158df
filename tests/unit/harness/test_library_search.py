"""A test that looks for a shared library below another root must not break the later tests of its worker."""

import os
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.root, pytest.mark.slow]

CONFTEST = """
from harness.session import library_search

def pytest_configure(config):
    config.pluginmanager.register(library_search.Guard())
"""
TESTS = """
import ctypes, os, pytest
from concurrent.futures import ThreadPoolExecutor
from harness.session import library_search
from kubette.kernel import syscalls

def look_below(root):
    syscalls.unshare(0x200)  # CLONE_FS
    os.chroot(root)
    with pytest.raises(OSError):
        ctypes.CDLL("libnss_other.so.2")

def test_prepared(tmp_path):
    library_search.prepare_root(tmp_path)
    ThreadPoolExecutor().submit(look_below, tmp_path).result()

def test_careless(tmp_path):
    ThreadPoolExecutor().submit(look_below, tmp_path).result()

def test_later():
    pass
"""


@pytest.mark.parametrize(("first", "blamed"), [("prepared", []), ("careless", ["test_it.py::test_careless"])])
def test_only_a_test_that_breaks_the_search_for_libraries_is_blamed(tmp_path, first, blamed):
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_it.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", f"--basetemp={tmp_path}/roots", "-k", f"{first} or later"]
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
    assert "2 passed" in done.stdout
    assert [line.split()[1] for line in done.stdout.splitlines() if line.startswith("ERROR ")] == blamed
