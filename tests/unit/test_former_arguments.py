"""Functions and classes whose arguments have changed take both forms."""

import asyncio
import inspect
import os
import subprocess
import sys
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from kubette.etcd import bootstrap
from kubette.former import table
from kubette.init.job_queue import JobQueue
from kubette.init.manager import Manager
from kubette.init.unit_files.loader import Loader
from kubette.init.units import service_environment, unit_events, unit_graph
from kubette.init.units.service_runner import ServiceRunner
from kubette.init.units.service_streams import ServiceStreams
from kubette.init.units.sockets import Socket
from kubette.kube_apiserver.custom_schemas.decoding import Decoder
from kubette.kube_apiserver.extensions.custom_resources import conversion
from kubette.kubelet.agent import Agent
from kubette.kubelet.containers.images import ImageInfo
from kubette.machines.gateway.host_bindings import Destination
from kubette.runtime.image.image_catalogue import Host, Image
from kubette.runtime.streams import wire
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.testing import daemon
from kubette.tools.check import watch_checks
from kubette.tools.explore.recording import Recording, Request


def test_a_field_is_given_with_or_without_its_former_underscore():
    assert ImageInfo("a", 0, "", _needs_more_memory=True) == ImageInfo("a", 0, "", needs_more_memory=True)
    assert Destination("a", _excluded_nodes=frozenset("b")).excluded_nodes == {"b"}


def test_a_member_opens_without_the_servers_version():
    assert inspect.signature(bootstrap.open_member).bind("config", None)


def test_a_codec_without_schemas_takes_them_from_its_converter():
    schema = {"type": "object", "properties": {"size": {"type": "integer"}}}
    decoders = {"a.example/v1": Decoder(schema, conversion.Schema())}
    converter = conversion.Converter({"spec": {}}, decoders, None)
    codec = conversion.VersionCodec(converter, "a.example/v1", storage_version="a.example/v1")
    assert not codec.has_webhook
    assert "size" in codec.versions.live_fault({"metadata": {"name": "x"}, "size": "big"})
    assert conversion.VersionCodec(converter, "a.example/v1", "a.example/v1", {}).versions.schemas == {}


def test_the_tenth_argument_of_an_image_is_its_size_or_its_links():
    first = ("app", (), (), (), "", "", "SIGTERM", (), ())
    assert Image(*first, 7, True) == Image(*first, (), 7, True) == Image(*first, size=7, kubernetes=True)
    assert Image(*first, (("/a", "/b"),)).links == (("/a", "/b"),)


def test_a_host_says_whether_it_has_a_program_or_where():
    for host in (Host("sh".__eq__), Host(has="sh".__eq__), Host({"sh": "/opt/sh"}.get)):
        assert host.which("sh").endswith("/sh")
        assert host.has("sh")
        assert host.which("zsh") is None
    assert Host(which=lambda _: "/opt/sh", own_python="python").which("sh") == "/opt/sh"
    assert not Host().has("sh")


def test_a_websocket_protocol_is_chosen_with_and_without_a_preference():
    request = wire.Request(None, SimpleNamespace(method="GET", target="/", listed=lambda _: ["v4", "v5"]))
    assert asyncio.run(request.websocket_protocol(["v4"])) == "v4"
    assert asyncio.run(request.websocket_protocol(supported=["v4"])) == "v4"
    assert asyncio.run(request.websocket_protocol("v5", ["v4"])) == "v5"


@pytest.mark.parametrize("keyword", ["pytest_fd", "caller_fd"])
def test_the_keeper_takes_both_names_of_its_callers_descriptor(keyword):
    # Only a call whose arguments were accepted gets as far as using the directory.
    with pytest.raises(TypeError, match="NoneType"):
        daemon.main(None, "3", **{keyword: "4"})


def test_a_recording_is_paused_by_a_boolean_or_by_a_step():
    first = ((), [], [], [], [], {}, {}, set())
    assert Recording(*first, False, 1.0, 3.0) == Recording(began_at=1.0, ended_at=3.0)
    assert Recording(*first, True).is_paused
    assert Recording(is_paused=True).is_paused
    step = Request("scenario", "create", "pods", "web")
    assert Recording(*first, step, True) == Recording(held=step, has_given_up=True)


SEND_FROM_THE_BRIDGE = """
import random, select, socket, subprocess
from kubette.machines.isolation.network import BRIDGE
from kubette.tools.chaos import request, sides, wire, wire_filter

commands = f'''link add {BRIDGE} up arp off type bridge
address add 10.0.0.1/24 dev {BRIDGE}'''
subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
gateway = sides.ranges(["10.0.0.1"])
directions = sides.directions(gateway, sides.ranges(["10.0.0.2"]), one_way=False)
link = request.parse(["link", "cp1", "--delay=1ms"])
present = wire.Wire(1, link, directions, random.Random())
former = wire.Wire(2, link, directions, random.Random(), gateway)
while not select.select([former._tap], [], [], 0.05)[0]:  # The bridge sends nothing until a port is up.
    socket.socket(type=socket.SOCK_DGRAM).sendto(b"hello", ("10.0.0.2", 9))
assert former._tap.recvfrom(2000)[1][0] == BRIDGE
assert not select.select([present._tap], [], [], 0)[0] or present._tap.recvfrom(2000)[1][0] != BRIDGE
assert wire_filter.program(directions, gateway, 1, b"abc") != wire_filter.program(directions, b"abc")
"""


@pytest.mark.slow
@pytest.mark.needs("ip")
def test_a_wire_with_a_gateway_takes_what_the_bridge_sends():
    command = ["unshare", "--map-root-user", "--net", sys.executable, "-c", SEND_FROM_THE_BRIDGE]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 0, done.stderr


def test_an_agent_takes_its_parts_one_by_one():
    names = [
        "cri",
        "pods",
        "runner",
        "volumes",
        "objects",
        "inputs",
        "recorder",
        "clock",
        "release",
        "features",
        "node",
        "groups",
        "mirrors_changed",
    ]
    parts = {name: MagicMock() for name in names}
    keywords = {"scope": None, "client": None, "measures": MagicMock(), "resync_s": 1.0}
    for agent in (Agent(*parts.values(), **keywords), Agent(**parts, **keywords)):
        assert {name: getattr(agent, f"_{name}") for name in names} == parts
        assert agent.measures is keywords["measures"]


def test_a_broken_promise_of_a_watch_still_has_its_sentence():
    event = watch_checks.Event(2, b"a", b"1")
    record = watch_checks.Record(b"a", b"", [watch_checks.Segment(2, [watch_checks.Response((event, event), 2)])])
    assert list(watch_checks.broken({2: [event]}, record)) == [
        watch_checks.Broken("uniqueness", "b'a' at revision 2 twice", 2)
    ]


@pytest.fixture
def manager(tmp_path):
    (tmp_path / "a.target").write_text("[Unit]\nDefaultDependencies=no\n")
    (tmp_path / "a.service").write_text("[Service]\nExecStart=/bin/true\nEnvironment=A=1\nStandardInput=socket\n")
    (tmp_path / "a.socket").write_text(f"[Socket]\nListenFIFO={tmp_path}/fifo\n")
    journal = SimpleNamespace(manager=lambda *_: None, invocation_ids={})
    return Manager(SYSTEM_CLOCK, journal, Loader([tmp_path]), None, {})


def test_the_manager_still_has_what_has_moved_to_its_parts(manager):
    names = [name.removeprefix("Manager.") for name in table.NAMES["kubette.init.manager"] if "." in name]
    assert [name for name in names if not hasattr(manager, name)] == []
    manager.adopt(7, manager.unit("a.service").runner)
    assert manager.foreign_pids(runner=None) == {7}


async def test_a_job_queue_takes_the_manager(manager):
    transaction = unit_graph.plan(manager.graph(), "a.target", "start", manager.is_up)
    finished = asyncio.Event()
    JobQueue(manager=manager).install(transaction, automatic=False).finished.append(finished.set)
    await finished.wait()
    assert manager.units["a.target"].shown_active_state == "active"


async def test_a_runner_takes_the_manager_and_gives_an_environment(manager):
    loaded = manager.unit("a.service").loaded
    changed = []
    manager.listeners.append(lambda _, unit: changed.append(unit.name))
    runner = ServiceRunner(manager, "a.service", loaded, loaded.service)
    runner.handle(unit_events.StartRequested())  # It fails before the fork, because it has no socket.
    assert set(changed) == {"a.service"}
    variables = service_environment.of_command(runner, {"B": "2"}, unit_events.CONTROL, key="ExecStop")
    assert variables == {"A": "1", "B": "2", "INVOCATION_ID": runner.invocation_id, "SERVICE_RESULT": "resources"}


async def test_a_socket_and_the_streams_take_the_manager(manager, tmp_path):
    listener = Socket(host=manager, name="a.socket", spec=manager.unit("a.socket").loaded.socket)
    manager.sockets["a.socket"] = listener
    listener.start()
    assert listener.sub_state == "listening"
    streams = ServiceStreams(manager, runner=manager.unit("a.service").runner)
    opened = []
    stdin, _, _ = streams.open_for_child("true", opened)
    assert os.path.samestat(os.fstat(stdin), os.stat(tmp_path / "fifo"))
    streams.close()
    listener.stop()
    for descriptor in opened:
        os.close(descriptor)
