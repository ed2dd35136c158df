"""With a single mapped ID, a container's changes of user and group succeed as far as its capabilities allow."""

import os
import subprocess
import sys

import pytest

from harness.processes.init_box import CAN_UNSHARE
from kubette.runtime.one_id import interception

# The tracer is a fake, which records the user, the group, and whether the move is to wait for an exec.
CONTAINER = """
import contextlib, os, signal, sys, threading
from kubette.runtime.one_id import agent, interception
from kubette.stdx import tracer_client

def ask(tracer, method, request, descriptors):
    with open("requests", "a") as requests:
        print(*request.values(), file=requests)
    if request["uid"] == 4001:
        raise OSError("tracing is forbidden")
    return {"has_switched": True}

def attempt(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        print(call.__name__, *arguments, error.strerror, flush=True)

tracer_client.connect = contextlib.nullcontext
tracer_client.ask = ask
agent.start("s/agent")
interception.install(interception.connect("s/agent"), sys.argv[1:])
attempt(os.chown, ".", 5, 5)
attempt(os.setgroups, [5])
attempt(os.seteuid, 5)
attempt(os.setgid, 5)
attempt(os.setuid, 0)
attempt(os.setuid, 4001)
attempt(os.setgid, 6)
threading.Thread(target=signal.pause, daemon=True).start()
attempt(os.setuid, 4002)
os.execv("/bin/cat", ["cat", "requests"])
"""


@pytest.mark.slow
@pytest.mark.skipif(not CAN_UNSHARE or os.uname().machine not in interception.CALLS, reason="no agent here")
def test_a_process_is_moved_to_its_new_user_at_once_or_if_it_has_threads_at_its_exec(tmp_path):
    command = ["unshare", "-r", sys.executable, "-c", CONTAINER, "SETUID", "SETGID"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert (done.stdout + done.stderr).splitlines() == [
        "chown . 5 5 Invalid argument",
        "setuid 4001 Operation not permitted",
        "4001 4001 False",
        "4002 6 True",
    ]
