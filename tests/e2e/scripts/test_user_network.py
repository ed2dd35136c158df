"""The workers of an ordinary user's parallel run have their own networks, and their clusters lose no user IDs."""

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

from harness.processes import users
from harness.session import user_network

pytestmark = [pytest.mark.root, pytest.mark.needs("useradd", "newuidmap")]

USER = "kubette-worker"
# It enters a user namespace as a cluster's supervisor does.
LOOK = """
import os, socket
from kubette.machines.isolation import namespaces
from kubette.stdx import id_maps

server = socket.create_server(("127.0.0.1", 0))
socket.create_connection(server.getsockname())
print(os.readlink("/proc/self/ns/net"))
print(os.geteuid())
namespaces.enter_user_namespace()
print(id_maps.read("uid_map"), id_maps.read("gid_map"))
"""


@pytest.fixture
def as_user() -> Iterator[tuple[str, ...]]:
    with users.temporary(USER):
        prefix = ("runuser", "-u", USER, "--", "env", "-C", "/")
        readable = ["test", "-r", user_network.__file__, "-a", "-x", sys.executable]
        if subprocess.run([*prefix, *readable], check=False).returncode:
            pytest.skip("another user cannot read this checkout")
        yield prefix


def look(*prefix: str) -> list[str]:
    return subprocess.check_output([*prefix, sys.executable, "-c", LOOK], text=True).splitlines()


@pytest.mark.parametrize("has_subordinate_ids", [True, False])
def test_only_the_network_differs(as_user: tuple[str, ...], has_subordinate_ids: bool) -> None:
    path = os.environ["PATH"] if has_subordinate_ids else "/nonexistent"  # Without newuidmap, there is only one ID.
    prefix = (*as_user, f"PATH={path}")
    usual_network, *usual_ids = look(*prefix)
    own_network, *own_ids = look(*prefix, sys.executable, "-P", user_network.__file__)
    assert own_network != usual_network
    assert own_ids == usual_ids
    assert ("length=65536" in own_ids[1]) == has_subordinate_ids
