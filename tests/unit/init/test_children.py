"""Init reads what a child has sent while it still knows the child's unit."""

import subprocess
import sys

# This runs in a process of its own, because it reaps every child.
SCRIPT = """
import os
from kubette.init.children import Children

class Service:
    commands_left = 3

    def run_next_command(self):
        self.commands_left -= 1
        pid = os.fork() or os._exit(0)
        children.adopt(pid, self)
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        senders.append(pid)

    def exited(self, pid, code, status):
        if self.commands_left:
            self.run_next_command()

def read_messages():
    while senders:
        print("known" if children.owner_of_ancestor(senders.pop()) else "unknown")

senders = []
children = Children()
Service().run_next_command()
children.maybe_reap(read_messages)
read_messages()
"""


def test_the_messages_of_a_child_that_ends_while_others_are_reaped_keep_their_unit():
    printed = subprocess.check_output([sys.executable, "-c", SCRIPT], text=True)
    assert printed.split() == ["known"] * 3
