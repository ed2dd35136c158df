"""The gateway's ports on the host, for a user who may not open low ports. They are opened in a network of their own."""

import json
import subprocess
import sys

import pytest

from kubette.cluster import surroundings

pytestmark = [pytest.mark.root, pytest.mark.needs("unshare", "ip")]

PROGRAM = """
import asyncio, concurrent.futures, json
from kubette.machines.gateway import host_bindings
from kubette.machines.gateway.host_bindings import Binding, Destination
from kubette.machines.gateway.host_listeners import HostListeners
from kubette.stdx import tasks

async def main():
    own = Destination(host_bindings.LOAD_BALANCER_PORT, 30080, service="default/web")
    wanted = {
        Binding("0.0.0.0", 80, "TCP"): Destination(host_bindings.SHARED_PORT, 30080, service="default/web"),
        Binding("127.56.43.1", 80, "TCP"): own,
        Binding("127.56.43.1", 443, "TCP"): own,
        Binding("127.56.43.1", 8443, "TCP"): own,
        Binding("127.56.43.2", 443, "TCP"): own,
    }
    async with tasks.Scope() as scope:
        listeners = HostListeners(scope, concurrent.futures.ThreadPoolExecutor(1), lambda _: [])
        await listeners.synchronize(wanted)
        print(json.dumps([listener.to_json() for listener in listeners.all()]))
        await listeners.close()

asyncio.run(main())
"""


def test_a_low_port_is_served_by_a_high_one_that_the_status_names() -> None:
    # A new user namespace has no rights in the network around it, like an ordinary user's gateway.
    script = 'ip link set lo up && exec unshare --user "$0" -c "$1"'
    command = ["unshare", "--net", "sh", "-c", script, sys.executable, PROGRAM]
    ports = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=60).stdout)
    assert [port["openPort"] for port in ports] == [8080, 8080, 18443, 8443, 8443]
    complaint = next(surroundings.complaints({"gateway": {"ports": ports}}))
    assert complaint.startswith("port 80/TCP of Service default/web cannot be opened on the host: only root")
    assert complaint.endswith("use 127.56.43.1:8080 instead")
