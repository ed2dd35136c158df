"""A failed system call is reported in the words that its caller's users know, and small programs stay small."""

import errno
import subprocess
import sys

import pytest

from kubette.kernel import libc, mount_entries, syscalls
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


def test_a_path_in_the_mount_table_may_have_any_character() -> None:
    name = "été\x0b\x85\u2028\udcff - a\\040\t\n"
    field = "été\x0b\x85\u2028\udcff\\040-\\040a\\134040\\011\\012"
    line = f"7 1 0:5 /{field} /mnt/{field} ro,nodev shared:1 master:2 - overlay  rw,upperdir=/a\\054b,unc=\\host\n"
    options = ("rw", "upperdir=/a,b", "unc=\\host")
    expected = (7, "0:5", f"/{name}", f"/mnt/{name}", ("ro", "nodev"), "overlay", "", options)
    assert list(mount_entries.parse(line * 2)) == [expected, expected]


@pytest.mark.needs("unshare")
def test_mounts_below_a_path_that_is_not_ascii_become_read_only_and_can_be_unmounted(tmp_path) -> None:
    source = r"""
import os
from kubette.kernel import syscalls
from kubette.kubeadm.host import unmounting

top = os.path.abspath("données")
inner = [f"{top}/été", f"{top}/été/a b", f"{top}/\udcff\u2028"]
for path in (top, *inner, f"{top}-beside"):
    os.mkdir(path)
    syscalls.mount("none", path, "tmpfs")
syscalls.remount_readonly_recursively(top)
print([os.access(path, os.W_OK) for path in (top, *inner, f"{top}-beside")])
unmounting.unmount_below(top, ["UMOUNT_NOFOLLOW"])
print([os.path.ismount(path) for path in (top, *inner, f"{top}-beside")])
"""
    command = ["unshare", "--map-root-user", "--mount", sys.executable, "-X", "utf8", "-c", source]
    printed = subprocess.check_output(command, cwd=tmp_path, text=True).splitlines()
    assert printed == ["[False, False, False, False, True]", "[True, False, False, False, True]"]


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
