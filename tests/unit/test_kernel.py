"""A failed system call is reported in the words that its caller's users know, and small programs stay small."""

import errno
import subprocess
import sys

import pytest

from kubette.kernel import libc, syscalls
from kubette.machines.isolation import namespaces


def test_each_layer_words_a_failure_in_its_own_way() -> None:
    with pytest.raises(OSError, match=r"\] setns: [a-z]"):
        syscalls.setns(-1)
    with pytest.raises(OSError, match=r"\] setns: [A-Z]"):
        namespaces.setns(-1, 0)
    with pytest.raises(OSError, match=r"\] [A-Z][a-z ]+: '/a'"), syscalls.errors_about("/a"):
        syscalls.setns(-1)


def test_a_function_that_the_c_library_lacks_fails_like_an_unknown_call() -> None:
    with pytest.raises(OSError) as failure:
        libc.call("no_such_function")
    assert failure.value.errno == errno.ENOSYS


def test_the_exec_helper_imports_nothing_that_slows_a_fork() -> None:
    # The helper cannot do without ctypes, which itself imports threading on Python 3.14.
    before = "import ctypes, sys; old = set(sys.modules)"
    source = f"{before}; import kubette.runtime.exec_helper; print(*set(sys.modules) - old)"
    imported = subprocess.check_output([sys.executable, "-c", source], text=True).split()
    assert {"asyncio", "logging", "random", "ssl", "threading"}.isdisjoint(imported)


@pytest.mark.parametrize(
    "library",
    ["", "malloc_trim=int, sbrk=lambda _: 1 << 30, malloc=lambda _: 0"],
    ids=["not glibc", "out of memory"],
)
def test_a_heap_whose_holes_cannot_be_filled_is_still_frozen(library):
    source = (
        "import gc, sys, types; from kubette.kernel import libc, shared_heap; vars(sys).pop('_clear_type_cache', 0);"
        f"libc.library = lambda: types.SimpleNamespace({library}); shared_heap.seal(); print(gc.get_freeze_count() > 0)"
    )
    assert subprocess.check_output([sys.executable, "-c", source], text=True) == "True\n"
