"""A child never returns into its parent's code, and never goes on with its parent's random numbers."""

import subprocess
import sys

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

fresh_randomness.after_every_fork()
show(forking.start(lambda: print("seeded")))
del ssl.RAND_bytes
show(forking.start(lambda: print("unseeded")))
os.close(2)
show(os.fork() or sys.exit(0))
"""
# As on a machine: PID 1 draws, and then starts containers whose first processes are PID 1 too.
CONTAINERS = """
import ssl
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from kubette.machines.isolation import namespaces
from kubette.machines.supervision import fresh_randomness

def draw():
    # OpenSSL has one generator for public values, such as padding, and another for keys.
    print(recipient.encrypt(b"", padding.PKCS1v15()).hex())
    print(ec.generate_private_key(ec.SECP256R1()).private_numbers().private_value)
    print(ssl.RAND_bytes(16).hex())

def as_pid_1(work, flags=0):
    def go_between():
        namespaces.unshare(namespaces.CLONE_NEWPID | flags)
        return forking.wait(forking.start(work))
    assert forking.wait(forking.start(go_between)) == 0

def machine():
    draw()
    as_pid_1(draw)
    as_pid_1(draw)

recipient = rsa.generate_private_key(65537, 1024).public_key()
fresh_randomness.after_every_fork()
as_pid_1(machine, namespaces.CLONE_NEWUSER if os.geteuid() else 0)
"""


def run(source: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, "-uc", PRELUDE + source], capture_output=True, text=True, check=True)


def test_a_child_ends_with_its_work_and_leaves_the_clean_up_to_its_parent() -> None:
    assert run(ENDINGS).stdout.split() == ["0", "3", "7", "7", "cleaned"]


def test_a_child_that_cannot_seed_openssl_ends_before_its_work() -> None:
    done = run(NO_SEED)
    assert done.stdout.split() == ["seeded", "0", "1", "1"]
    assert "error: cannot seed OpenSSL after a fork" in done.stderr


def test_processes_with_the_same_id_draw_different_numbers() -> None:
    numbers = run(CONTAINERS).stdout.split()
    assert len(set(numbers)) == len(numbers) == 9


GARBAGE = """
import gc

class Channel:
    def __del__(self):
        print("closed in the", "parent" if os.getpid() == parent else "child", flush=True)

parent = os.getpid()
gc.disable()
channel = Channel()
channel.itself = channel
del channel
forking.wait(forking.start(gc.collect))
gc.collect()
"""


def test_a_child_does_not_finalize_its_parents_garbage() -> None:
    done = subprocess.run([sys.executable, "-c", PRELUDE + GARBAGE], capture_output=True, text=True, check=True)
    assert done.stdout == "closed in the parent\n"
