"""Ways to change files, each with what a power cut leaves. This file also runs by itself, on a machine.

Each case begins in a directory with the synced files of `BEFORE`. Its outcome lists the entries that differ from those
afterwards. None stands for a missing entry, and "/" for a directory.
"""

import ctypes
import mmap
import os
import sys
from pathlib import Path

BEFORE = {"old": "0123456789", "other": "abc", "full": "/", "full/inner": "in", "empty": "/", "long": "x" * 9000}
_MOVED = {"old": None, "a": "0123456789"}
CASES = {
    "append": ("write('old', 'more', os.O_APPEND)", {}),
    "append-synced": ("os.fsync(write('old', 'more', os.O_APPEND))", {"old": "0123456789more"}),
    "append-after-sync": (
        "f = write('old', 'a', os.O_APPEND); os.fdatasync(f); os.write(f, b'b')",
        {"old": "0123456789a"},
    ),
    "overwrite": ("write('old', 'ab')", {}),
    "overwrite-after-sync": ("f = write('old', 'ab'); os.fdatasync(f); os.pwrite(f, b'cd', 1)", {"old": "ab23456789"}),
    "across-pages": ("os.pwrite(write('long'), b'y' * 6000, 4000)", {}),
    "vectors": ("f = write('long'); os.writev(f, [b'y', b'z' * 5000]); os.pwritev(f, [b'y', b'z'], 8191)", {}),
    "position": ("f = write('long'); os.lseek(f, 8500, 0); os.write(f, b'y')", {}),
    "sendfile": ("os.sendfile(write('old'), write('other'), 0, 3)", {}),
    "copy-range": ("os.copy_file_range(write('other'), write('long'), 3, 0, 8500)", {}),
    "synced-by-another-process": ("write('old', 'ab'); os.system('sync old')", {"old": "ab23456789"}),
    "synced-by-another-name": (
        "write('old', 'ab'); os.link('old', 'b'); sync('b')",
        {"old": "ab23456789", "b": "ab23456789"},
    ),
    "another-file-synced": ("write('old', 'ab'); os.fsync(write('other', 'x'))", {"other": "xbc"}),
    "o-sync": ("write('new', 'a', os.O_SYNC)", {"new": "a"}),
    "o-dsync": ("write('old', 'ab', os.O_DSYNC)", {"old": "ab23456789"}),
    "rwf-dsync": ("os.pwritev(write('old'), [b'ab'], 0, os.RWF_DSYNC)", {"old": "ab23456789"}),
    "msync": ("m = mmap.mmap(write('new', 'ab'), 2); m[:1] = b'c'; m.flush()", {"new": "cb"}),
    "rewrite": ("write('long', 'a', os.O_TRUNC)", {}),
    "truncate": ("os.truncate('long', 4096); os.ftruncate(write('old'), 99)", {}),
    "truncate-synced": ("os.truncate('old', 2); sync('old')", {"old": "01"}),
    "allocate": ("os.posix_fallocate(write('old'), 0, 9999)", {}),
    "create": ("write('new', 'a')", {}),
    "create-synced": ("os.fsync(write('new', 'a'))", {"new": "a"}),
    "create-name-synced": ("write('new', 'a'); sync('.')", {"new": ""}),
    "tree": ("os.makedirs('a/b'); write('a/b/c', 'a')", {}),
    "tree-synced": ("os.makedirs('a/b'); os.fsync(write('a/b/c', 'a'))", {"a": "/", "a/b": "/", "a/b/c": "a"}),
    "links": ("os.symlink('old', 'a'); os.link('old', 'b'); os.mkfifo('c')", {}),
    "through-link": ("os.symlink(os.path.abspath('full'), 'a'); os.unlink('a/inner')", {}),
    "delete": ("os.system('rm -r old full empty')", {}),
    "delete-synced": ("os.unlink('old'); sync('.')", {"old": None}),
    "delete-and-create": ("write('old', 'ab'); os.unlink('old'); write('old', 'c')", {}),
    "failed-calls": ("os.system('(rmdir full; mkdir old; mv -T old full) 2>&-')", {}),
    "rename": ("os.rename('old', 'empty/new')", {}),
    "rename-synced": ("os.rename('old', 'empty/new'); sync('empty')", {"old": None, "empty/new": "0123456789"}),
    "rename-directory": ("os.rename('full', 'empty'); write('empty/inner', 'x')", {}),
    "rename-directory-synced-below": (
        "os.rename('full', 'a'); os.fsync(write('a/b', 'x'))",
        {"full": None, "full/inner": None, "a": "/", "a/inner": "in", "a/b": "x"},
    ),
    "exchange": ("ctypes.CDLL(None).renameat2(-100, b'old', -100, b'full', 2)", {}),
    "replace": ("write('new', 'a'); os.rename('new', 'old')", {}),
    "replace-file-synced": ("os.fsync(write('new', 'a')); os.rename('new', 'old')", {"new": "a"}),
    "replace-name-synced": ("write('new', 'a'); os.rename('new', 'old'); sync('.')", {"old": "a"}),
    "replace-both-synced": ("os.fsync(write('new', 'a')); os.rename('new', 'old'); sync('.')", {"old": "a"}),
    "mode": ("os.chmod('old', 0o755)", {}),
    "mode-synced": ("os.chmod('old', 0o755); sync('old')", {"old": "executable 0123456789"}),
    "earlier-name": ("os.mkdir('full/a'); os.fsync(write('empty/b', 'x'))", {"full/a": "/", "empty/b": "x"}),
    "unchanged-file-synced": ("os.mkdir('a'); sync('old')", {}),
    "overwrite-synced-without-names": ("os.mkdir('a'); os.fdatasync(write('old', 'ab'))", {"old": "ab23456789"}),
    "rename-then-fdatasync": ("os.rename('old', 'a'); os.fdatasync(write('a'))", {}),
    "size-without-data": ("f = write('new'); os.ftruncate(f, 3); os.write(f, b'ab'); sync('.')", {"new": "\0\0\0"}),
    "append-without-data": ("write('other', 'de', os.O_APPEND); sync('.')", {"other": "abc\0\0"}),
    "rewrite-name-synced": ("os.close(write('long', 'a', os.O_TRUNC)); sync('.')", {"long": "a"}),
    "lost-name": ("f = write('old'); os.link('old', 'a'); os.unlink('old'); sync('.'); os.write(f, b'x')", _MOVED),
    "through-proc": ("write(f'/proc/self/fd/{write(\"old\")}', 'a', os.O_TRUNC)", {}),
}


def write(path, text="", flags=0):
    fd = os.open(path, os.O_RDWR | os.O_CREAT | flags, 0o644)
    os.write(fd, text.encode())
    return fd


def sync(path):
    os.fsync(os.open(path, os.O_RDONLY))


def prepare(folder):
    folder.mkdir(parents=True)
    for name, content in BEFORE.items():
        if content == "/":
            (folder / name).mkdir()
        else:
            (folder / name).write_text(content)


def play(folder, case=None):
    os.chdir(folder)
    exec(CASES[case or folder.name][0], {"os": os, "mmap": mmap, "ctypes": ctypes, "write": write, "sync": sync})


def outcome(folder):
    found = dict.fromkeys(BEFORE)
    for path in folder.rglob("*"):
        found[str(path.relative_to(folder))] = _content(path)
    return {name: content for name, content in found.items() if content != BEFORE.get(name)}


def _content(path):
    if not path.is_file():
        return "/"
    return ("executable " if path.stat().st_mode & 0o100 else "") + path.read_text()


if __name__ == "__main__":
    action, top, *chosen = sys.argv[1:]
    print({case: globals()[action](Path(top, case)) for case in chosen or CASES})
