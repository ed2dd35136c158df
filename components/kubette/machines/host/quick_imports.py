"""Makes imports cheaper. They take most of the time of a short command."""

import contextlib
import importlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from kubette.machines.errors import OwnershipError
from kubette.machines.host import user_cache
from kubette.stdx import dataclass_cache


def import_http() -> None:
    """Import aiohttp without the host's CA bundle. This must come before the first import of an API client.

    aiohttp would parse the bundle twice, for two default TLS contexts. That takes longer than the rest of its import,
    and our programs always pass a context of their own.
    """
    previous = os.environ.get("SSL_CERT_FILE")
    os.environ["SSL_CERT_FILE"] = os.devnull
    try:
        importlib.import_module("aiohttp")
    finally:
        if previous is None:
            del os.environ["SSL_CERT_FILE"]
        else:
            os.environ["SSL_CERT_FILE"] = previous


@contextlib.contextmanager
def cached_dataclasses(block: str, *, may_create: bool) -> Iterator[None]:
    """Use the user's cache of dataclasses, unless it is missing or somebody else could have written its code.

    A cache drops what its block does not use, so each block has its own file. All installations share the files.
    """
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError, OwnershipError):
            if directory := user_cache.directory("dataclasses"):
                if may_create:
                    user_cache.make(directory)
                fd = stack.enter_context(user_cache.opened(directory))
                file = Path(f"/proc/self/fd/{fd}/{block}.{sys.implementation.cache_tag}")
                stack.enter_context(dataclass_cache.in_use(file))
        yield
