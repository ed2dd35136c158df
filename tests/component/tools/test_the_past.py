"""`kubette at`: the real kubectl, through our proxy, to an API server and an etcd that have gone on since."""

import asyncio
import json
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.session import judges
from kubette.client import kubeconfig, resources, rest
from kubette.cluster.errors import CommandError
from kubette.tools.at import server
from kubette.tools.at.past import Past, newest_revision

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]

MAPS = resources.CONFIGMAPS


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[apiserver.Server]:
    with apiserver.running(tmp_path_factory.mktemp("past"), etcd_program=apiserver.OURS) as found:
        yield found


@pytest.fixture
async def api(running: apiserver.Server) -> AsyncIterator[rest.Client]:
    async with rest.Client(kubeconfig.from_file(str(running.kubeconfig))) as client:
        yield client


@pytest.fixture
async def past(api: rest.Client) -> AsyncIterator[Past]:
    """There were a and b. Since then a was changed, b deleted, and c made."""
    for name in "ab":
        made = await api.create(
            MAPS, "default", {"metadata": {"name": name, "labels": {"is": name}}, "data": {"when": "then"}}
        )
    await api.patch(MAPS, "default", "a", {"data": {"when": "now"}})
    await api.delete(MAPS, "default", "b")
    await api.create(MAPS, "default", {"metadata": {"name": "c"}})
    yield await Past.at(api, int(made["metadata"]["resourceVersion"]))
    await api.delete_collection(MAPS, "default")


@pytest.fixture
async def command(past: Past, tmp_path: Path) -> AsyncIterator[list[str]]:
    async with server.serving(past, tmp_path) as config:
        (tmp_path / "kubeconfig").write_text(json.dumps(config))
        yield [judges.find("kubectl") or "", f"--kubeconfig={tmp_path}/kubeconfig", f"--cache-dir={tmp_path}/cache"]


async def kubectl(command: list[str], line: str) -> str:
    done = await asyncio.to_thread(
        subprocess.run, [*command, *line.split()], capture_output=True, text=True, timeout=60, check=False
    )
    return done.stdout + done.stderr


async def test_kubectl_prints_what_there_was(command: list[str]) -> None:
    assert [line.split()[:2] for line in (await kubectl(command, "get cm --chunk-size=1")).splitlines()] == [
        ["NAME", "DATA"],
        ["a", "1"],
        ["b", "1"],
    ]
    assert await kubectl(command, "get cm -l is=b -o name") == "configmap/b\n"
    assert (
        json.loads(await kubectl(command, "get cm a -o json")).items()
        >= {"kind": "ConfigMap", "data": {"when": "then"}}.items()
    )
    assert "then" in await kubectl(command, "describe cm b")
    assert await kubectl(command, "get cm c") == 'Error from server (NotFound): configmaps "c" not found\n'


async def test_a_watch_can_be_requested_with_pythons_spelling_of_true(command: list[str]) -> None:
    path = "/api/v1/namespaces/default/configmaps?watch=True"
    process = await asyncio.create_subprocess_exec(*command, "get", "--raw", path, stdout=subprocess.PIPE)
    try:
        assert json.loads(await asyncio.wait_for(process.stdout.readline(), 60)).get("type") == "ADDED"
    finally:
        process.kill()
        await process.communicate()


async def test_the_present_is_never_shown_as_the_past_nor_changed(command: list[str]) -> None:
    assert "have no history" in await kubectl(command, "get componentstatuses")
    assert "has no history" in await kubectl(command, "get --raw /metrics")
    assert "the past cannot be changed" in await kubectl(command, "delete cm a")
    assert "You must be logged in" in await kubectl(command, "get --raw /api/v1/configmaps --token=another")


@pytest.mark.parametrize(
    ("what", "events"), [("cm", "ADDED a,ADDED b,MODIFIED a,DELETED b,ADDED c"), ("cm/b", "ADDED b,DELETED b")]
)
async def test_a_watch_replays_what_came_after(command: list[str], what: str, events: str) -> None:
    process = await asyncio.create_subprocess_exec(
        *command, "get", what, "--watch", "--output-watch-events", "--no-headers", stdout=subprocess.PIPE
    )
    assert process.stdout is not None
    try:
        for event in events.split(","):
            assert (await asyncio.wait_for(process.stdout.readline(), 60)).decode().split()[:2] == event.split()
    finally:
        process.kill()
        await process.communicate()


async def test_python_reads_the_same(past: Past) -> None:
    assert [one["metadata"]["name"] for one in await past.list(MAPS, "default")] == ["a", "b"]
    assert (await past.get(MAPS, "default", "a"))["data"] == {"when": "then"}


async def test_revisions_that_there_are_not_are_named(api: rest.Client, past: Past, running: apiserver.Server) -> None:
    with pytest.raises(CommandError, match=r"revision 999999 is a future revision: the newest is \d+"):
        await Past.at(api, 999999)
    with pytest.raises(CommandError, match="they count from 1"):
        await Past.at(api, 0)
    await api.create(resources.LEASES, "default", {"metadata": {"name": "heartbeat"}})
    kept = await newest_revision(api) - 1
    async with rest.Client(kubeconfig.ClientConfig(running.etcd)) as etcd:
        await etcd.request("POST", "/v3/kv/compaction", body={"revision": kept, "physical": True})
    with pytest.raises(
        CommandError, match=f"revision {past.revision} has been compacted: the oldest that etcd still has is {kept}$"
    ):
        await Past.at(api, past.revision)
