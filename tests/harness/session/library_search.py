"""Keeps a worker able to load shared libraries by name, and fails a test that takes that away.

glibc's loader remembers for the whole process which of its directories are missing, and that its cache is. So if one
thread looks for a library below another root, no later test of that worker finds any. A mere lookup of a host or a
user can do that, because it loads the modules that /etc/nsswitch.conf names.
"""

import _ctypes
import shutil
from collections.abc import Generator
from pathlib import Path

import pytest

_CACHE = Path("/etc/ld.so.cache")
_UNUSED_LIBRARY = "libanl.so.1"  # It comes with glibc, and nothing keeps it loaded.


def prepare_root(root: Path) -> None:
    """Make it harmless that a thread looks for libraries below this root. Call it before the thread enters."""
    _can_load("libthat-no-host-has.so")  # The loader tries each directory, and never again asks whether it exists.
    if _CACHE.exists():
        (root / "etc").mkdir(parents=True, exist_ok=True)
        shutil.copy(_CACHE, root / "etc")


def works() -> bool:
    return _can_load(_UNUSED_LIBRARY)


def _can_load(name: str) -> bool:
    try:
        _ctypes.dlclose(_ctypes.dlopen(name))
    except OSError:
        return False
    return True


class Guard:
    """The plugin. It blames only the first test, because nothing can repair the loader."""

    def __init__(self) -> None:
        self._has_worked = works()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self) -> Generator[None, None, None]:
        yield
        if self._has_worked and not works():
            self._has_worked = False
            advice = "if the test changes a thread's root, call library_search.prepare_root first"
            pytest.fail(f"this process can no longer load shared libraries; {advice}", pytrace=False)
