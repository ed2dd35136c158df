"""Finds the bytes of a file that a system call may change. An extent that is too large only costs memory."""

import os

from kubette.machines.tracing import task_files

_END = 1 << 63
WHOLE_FILE = range(_END)
_NO_OLD_BYTES = range(0)
_CURRENT_POSITION = (1 << 64) - 1
_VECTORS_MAX = 1024
_RWF_APPEND = 0x10
_RWF_NOAPPEND = 0x20
_FALLOC_FL_PUNCH_OR_ZERO = 0x02 | 0x10 | 0x80
_FALLOC_FL_COLLAPSE_OR_INSERT = 0x08 | 0x20


def of_write(task: int, name: str, arguments: list[int], flags: int, descriptor: task_files.Descriptor) -> range:
    if flags & _RWF_APPEND or (descriptor.flags & os.O_APPEND and not flags & _RWF_NOAPPEND):
        return _NO_OLD_BYTES
    start = descriptor.position
    if name.startswith("pwrite") and arguments[3] != _CURRENT_POSITION:
        start = arguments[3]
    match name:
        case "writev" | "pwritev" | "pwritev2":
            addresses_and_sizes = task_files.words_at(task, arguments[1], 2 * min(arguments[2], _VECTORS_MAX))
            size = sum(addresses_and_sizes[1::2])
        case "sendfile":
            size = arguments[3]
        case "splice" | "copy_file_range":
            size = arguments[4]
            if arguments[3]:
                (start,) = task_files.words_at(task, arguments[3], 1)
        case _:
            size = arguments[2]
    return range(start, start + size)


def of_clone(task: int, arguments: list[int]) -> range:
    """Return what FICLONERANGE replaces. A size of 0 stands for the rest of the source."""
    _, _, size, start = task_files.words_at(task, arguments[2], 4)
    return range(start, start + size if size else _END)


def of_truncation(arguments: list[int]) -> range:
    return range(arguments[1], _END)


def of_allocation(arguments: list[int]) -> range:
    _, mode, start, size, *_ = arguments
    if mode & _FALLOC_FL_COLLAPSE_OR_INSERT:
        return range(start, _END)
    return range(start, start + size) if mode & _FALLOC_FL_PUNCH_OR_ZERO else _NO_OLD_BYTES
