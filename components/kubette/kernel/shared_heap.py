"""Prepares the heap of a process for being shared with the children that it forks.

A child gets its own copy of each 4 KB page that it writes to, even if it changes only one reference count. So the
parent removes whatever would make its children write to scattered places.
"""

import gc
import sys

from kubette.kernel import libc

_PAGE_BYTES = 4096
# glibc keeps a separate list of free blocks for each size up to 1,032 bytes. Large blocks come first, so that a large
# hole takes few calls to fill.
_BLOCK_SIZES = (4 * _PAGE_BYTES, _PAGE_BYTES, *range(1032, 23, -16))
_FILLED_BYTES_MAX = 8 << 20


def seal() -> None:
    """Call this last before forking. Nothing that exists by then is ever examined by the garbage collector again."""
    gc.freeze()
    if sys.version_info < (3, 12) and hasattr(sys, "_clear_type_cache"):
        # Each entry of the method cache holds a reference to a name. A child that replaces the entry would write to the
        # page of that name. Later versions do not count references to such names.
        sys._clear_type_cache()  # noqa: SLF001
    _fill_holes()


def _fill_holes() -> None:
    """Allocate the free blocks in the middle of malloc's heap, and never free them.

    Imports leave thousands of small holes. A child would put its own data into them and copy a page for each.
    """
    library = libc.library()
    if not hasattr(library, "malloc_trim"):  # The C library is not glibc.
        return
    # After trimming, the unused end of the heap begins within its last two pages.
    library.malloc_trim(0)
    end = library.sbrk(0) - 2 * _PAGE_BYTES
    filled_bytes = 0
    for size in _BLOCK_SIZES:
        # malloc takes a block from the end only when no hole fits. The blocks of a preloaded allocator lie beyond it.
        while filled_bytes < _FILLED_BYTES_MAX and 0 < library.malloc(size) < end:
            filled_bytes += size
