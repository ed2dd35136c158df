"""The last moments of PID 1."""

import subprocess
import sys

import pytest

# A child ends after asyncio has closed its wake-up socket, and before it has removed the handler.
SCRIPT = """
import asyncio, os, signal
from kubette.init import __main__ as init

async def run(ready):
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGCHLD, print)
    loop.remove_signal_handler = signal.raise_signal
    return 0

os.getpid = lambda: 1
init._run = run
print(init.main([]))
"""


@pytest.mark.slow
def test_a_child_that_ends_while_the_loop_closes_leaves_no_traceback():
    done = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True, timeout=60)
    assert (done.stdout, done.stderr) == ("0\n", "")
