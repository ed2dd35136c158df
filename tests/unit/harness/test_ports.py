"""Test runs that share a network do not get each other's ports."""

import subprocess
import sys

from harness.processes import ports

OTHER_RUN = "import runpy, sys; print(*runpy.run_path(sys.argv[1])['free_ports'](1000))"


def test_another_process_gets_no_port_whose_server_has_yet_to_start() -> None:
    ours = ports.free_port()
    theirs = subprocess.check_output([sys.executable, "-c", OTHER_RUN, ports.__file__], text=True)
    assert str(ours) not in theirs.split()
