"""A child never returns into its parent's code, and never goes on with its parent's random numbers."""

import subprocess
import sys

import pytest
from cryptography.hazmat.bindings.openssl.binding import Binding

from kubette.machines.errors import ClusterError
from kubette.machines.supervision import fresh_randomness

PRELUDE = """
import os, sys
from kubette.stdx import forking

def show(pid):
    print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"""
ENDINGS = """
try:
    for work in (lambda: None, lambda: 3, lambda: 1 / 0, sys.exit):
        show(forking.start(work, failure_code=7))
finally:
    print("cleaned")
"""
NO_SEED = """
import ssl
from kubette.machines.supervision import fresh_randomness

os.getpid = lambda: 1  # Each PID namespace has this ID.
fresh_randomness.after_every_fork()
show(forking.start(lambda: print("seeded")))
del ssl.RAND_add
show(forking.start(lambda: print("unseeded")))
os.close(2)
show(os.fork() or sys.exit(0))
"""


def run(source: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-uc", PRELUDE + source], capture_output=True, text=True, check=True)


def test_a_child_ends_with_its_work_and_leaves_the_clean_up_to_its_parent() -> None:
    assert run(ENDINGS).stdout.split() == ["0", "3", "7", "7", "cleaned"]


def test_a_child_that_cannot_seed_openssl_ends_before_its_work() -> None:
    done = run(NO_SEED)
    assert done.stdout.split() == ["seeded", "0", "1", "1"]
    assert "error: cannot seed OpenSSL after a fork" in done.stderr


def test_a_cryptography_that_cannot_be_seeded_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Binding, "lib", object())
    with pytest.raises(ClusterError, match="cannot generate keys safely"):
        fresh_randomness.after_every_fork()
