"""The real etcd confirms the dialogues that tests/unit/etcd/test_dialogues.py expects of ours."""

import contextlib

import pytest

from harness.etcd import dialogue, etcd_processes
from harness.processes.eventually import eventually
from harness.processes.ports import free_ports

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd")]


@pytest.mark.parametrize("name", dialogue.names("common"))
def test_the_real_etcd_responds_as_in_the_dialogue(tmp_path, name):
    ports = free_ports(2)
    client = dialogue.Client(*(f"http://127.0.0.1:{port}" for port in ports))
    for run in dialogue.read(name):
        real = etcd_processes.serving(etcd_processes.REAL, tmp_path / "m0", ports, "--bcrypt-cost=4", *run.flags)
        with real, contextlib.closing(client):
            # Deciding the cluster's version is a write, which moves the v2 store's index.
            eventually(lambda: client.say("GET /version"), lambda said: "not_decided" not in said)
            client.play(run)
