"""Who has a port of the host."""

import os
import socket
import subprocess
import sys

import pytest

from kubette.machines.host.port_holder import holder


def test_a_program_is_named_with_its_number() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert holder(server.getsockname()[1], "TCP").endswith(f"(pid {os.getpid()})")
        assert holder(server.getsockname()[1], "UDP") == "another process"


@pytest.mark.slow
def test_another_cluster_is_named() -> None:
    script = """
import socket
from kubette.component_base import run
run.set_title("kubette: gateway first", [])
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("127.0.0.1", 0))
print(server.getsockname()[1], flush=True)
input()
"""
    with subprocess.Popen(
        [sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as gateway:
        assert gateway.stdout is not None
        port = int(gateway.stdout.readline())
        assert holder(port, "UDP") == 'cluster "first"'
        gateway.communicate("\n")
