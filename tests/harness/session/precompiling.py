"""Lets the workers of a parallel run share the compilation of the test files.

Every worker imports all files in the same order. So in a fresh clone, each would rewrite every assertion for itself.
pytest has no public way to compile a file without importing it, but the lock pins its release.
"""

from collections.abc import Sequence
from pathlib import Path

import pytest
from _pytest.assertion import rewrite


def compile_own_share(config: pytest.Config, files: Sequence[Path]) -> None:
    worker = int(config.workerinput["workerid"].removeprefix("gw"))
    for file in files[worker :: config.workerinput["workercount"]]:
        cached = rewrite.get_cache_dir(file) / f"{file.stem}{rewrite.PYC_TAIL}"
        if cached.exists() or not rewrite.try_makedirs(cached.parent):
            continue
        try:
            source_hash, code = rewrite._rewrite_test(file, config)
        except SyntaxError:
            continue  # The collection reports it.
        rewrite._write_pyc(config.stash[rewrite.assertstate_key], code, source_hash, cached)
