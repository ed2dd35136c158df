"""A child keeps the files that it opens, whatever its parent has left to the garbage collector."""

import subprocess
import sys

PROGRAM = """
import gc, os, socket
from kubette.stdx import forking

gc.disable()
forgotten = [socket.socket()]
forgotten.append(forgotten)
number = forgotten[0].fileno()
del forgotten
forking.close_all_but({0, 1, 2})
os.dup2(0, number)
gc.collect()
os.fstat(number)
"""


def test_the_parents_garbage_does_not_close_a_file_of_the_child():
    done = subprocess.run([sys.executable, "-c", PROGRAM], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
