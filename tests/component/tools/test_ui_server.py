"""`kubette ui` on a cluster that has never run: whom it lets in, what it says of bad input, how large it is; and the
page with a world that is made up.
"""

import gzip
import json
import os
import socket
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

import aiohttp
import pytest
from playwright.sync_api import WebSocketRoute, expect

from harness.clusters.cluster import Cluster
from harness.documents import page as pages
from kubette.api.releases import NEWEST_MINOR
from kubette.component_base import version
from kubette.machines import layout, spec
from kubette.tools.ui import actions, feed, server, summaries
from kubette.tools.ui.things import Node, Pod, Things

ZONE_LABEL = "topology.kubernetes.io/zone"


@pytest.fixture(scope="module")
def stopped(tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    cluster = Cluster("never", tmp_path_factory.mktemp("ui"))
    cluster_dir = layout.Layout(cluster.home / cluster.name)
    cluster_dir.root.mkdir(parents=True)
    cluster_dir.save(spec.plan(cluster.name, 1, 2, version.DEFAULT_VERSION))
    return cluster


@pytest.fixture(scope="module")
def url(stopped: Cluster) -> Iterator[str]:
    with pages.served(stopped) as served:
        yield served.url


def status_of(url: str, **headers: str) -> int:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            urllib.request.Request(url, headers=headers), timeout=30
        ) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        return error.code


def test_only_the_token_from_its_own_origin_and_host_is_let_in(url: str) -> None:
    origin, token, _ = url.rsplit("/", 2)
    assert (
        status_of(url)
        == status_of(url.rstrip("/"))
        == status_of(f"{url}main.js", Origin=origin)
        == status_of(url, Host="localhost:1")
        == 200
    )
    for path in ("/", "/main.js", "/world", f"/{token[:-1]}/", f"/{token}0/", "/%ff%C3%A4/"):
        assert status_of(origin + path) == 403, path
    for other in ("null", "http://other.example", "http://127.0.0.1:1", f"{origin}.other.example"):
        assert status_of(url, Origin=other) == 403, other
    for host in ("other.example", "127.0.0.1.other.example", "localhost@other.example"):
        assert status_of(url, Host=host) == 403, host
    for path in ("%2e%2e/server.py", "..%2fserver.py", "source/..%2fcli", "schema/..%2f..%2fapi"):
        assert status_of(url + path) == 404, path


async def test_a_socket_from_another_origin_is_refused(url: str) -> None:
    async with aiohttp.ClientSession() as session:
        for path in ("world", "run"):
            with pytest.raises(aiohttp.WSServerHandshakeError, match="403"):
                await session.ws_connect(url + path, origin="http://other.example")


async def test_a_stopped_cluster_is_shown_as_that_whatever_the_page_says(url: str) -> None:
    async with aiohttp.ClientSession() as session, session.ws_connect(f"{url}world") as world:
        things = (await world.receive_json())["things"]
        assert things["machine/node02"]["reason"] == "the cluster is stopped"
        for nonsense in ("{", "[]", "7", '{"at": "noon"}', '{"at": 1, "step": {}}', '{"at": 0}'):
            await world.send_str(nonsense)
        while "past" not in (news := await world.receive_json()):
            continue
        assert news["past"]["time"] == news["begins"]


@pytest.mark.parametrize(
    ("wish", "said"),
    [
        ({"action": "shell"}, 'unknown action "shell"'),
        ({"action": "uncordon", "values": {"name": "--all"}}, 'invalid name "--all"'),
        ({"action": "ssh", "values": {"machine": "node01"}, "size": "big"}, "malformed request"),
        ([], "malformed request"),
        ({"action": "ssh", "values": {"machine": "node01"}}, 'cluster "never" is not running'),
    ],
)
async def test_a_command_that_cannot_be_run_says_why(url: str, wish: Any, said: str) -> None:
    async with aiohttp.ClientSession() as session, session.ws_connect(f"{url}run") as run:
        await run.send_json(wish)
        *output, last = [message.data async for message in run]
    ending = json.loads(last)
    assert ending["code"] == 1
    assert said in b"".join(output).decode() + ending.get("error", "")


def test_a_port_that_is_taken_or_none_is_named(stopped: Cluster) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        assert (
            f"cannot listen on 127.0.0.1:{port}: address already in use" in stopped.run("ui", f"--port={port}").stderr
        )
    assert "--port must be between 0 and 65535" in stopped.run("ui", "--port=70000").stderr


def test_all_of_the_page_is_under_a_megabyte_compressed() -> None:
    assert sum(len(gzip.compress(path.read_bytes())) for path in server.PAGE.rglob("*") if path.is_file()) < 1_000_000


def made_up(nodes: int, pods: int) -> dict[str, Any]:
    """Every 400th node is not ready."""
    things = {}
    for number in range(nodes):
        ready = [{"type": "Ready", "status": str(number % 400 != 399)}]
        node = {
            "metadata": {"name": f"hollow-{number:04}", "labels": {ZONE_LABEL: f"zone-{number % 2}"}},
            "status": {"conditions": ready, "allocatable": {"cpu": "4", "pods": "110"}},
        }
        things[summaries.key("node", node)] = summaries.of(Node, node, NEWEST_MINOR)
    container = {"name": "web", "resources": {"requests": {"cpu": "100m"}}}
    for number in range(pods):
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        pod = {
            "metadata": {"name": f"web-{number}", "namespace": "default"},
            "spec": {"nodeName": f"hollow-{number % nodes:04}", "containers": [container]},
            "status": status,
        }
        things[summaries.key("pod", pod)] = summaries.of(Pod, pod, NEWEST_MINOR)
    return things | feed.derived(Things(things), 0.0)


@pytest.mark.needs("chromium")
def test_a_thousand_nodes_are_a_few_groups_in_which_each_is_found(url: str) -> None:
    hello = {"cluster": "large", "version": "v1", "lines": actions.lines("kubette", "")}
    news = {"hello": hello, "now": 2, "begins": 1, "revision": 1, "things": made_up(1000, 10_000)}

    def serve(route: WebSocketRoute) -> None:
        route.send(feed.encode(news).decode())

    with pages.chromium() as browser, pages.opened(browser, url) as page:
        page.route_web_socket("**/world", serve)
        page.reload()
        zone = page.get_by_role("region", name="Nodes of zone-1")
        expect(zone).to_contain_text("500 nodes, 5,000 pods")
        expect(zone.get_by_role("button").first).to_have_accessible_name("hollow-0399 NotReady, 10 pods")
        expect(zone.get_by_role("button", name="hollow-0001")).to_have_accessible_name(
            "hollow-0001: Ready, 10 pods, 25% full"
        )
        assert page.locator("*").count() < 600
        if folder := os.environ.get("KUBETTE_PICTURES"):
            page.screenshot(path=f"{folder}/large.png")
        page.get_by_role("searchbox").fill(" Zone-1  0399")
        expect(page.locator(".zone").get_by_role("button")).to_have_count(1)
        expect(zone).to_contain_text("500 nodes, 5,000 pods")
        page.get_by_role("searchbox").fill("zone-7")
        expect(page.locator(".picture")).to_contain_text("No pod, workload, node or zone matches “zone-7”.")
        page.get_by_role("searchbox").fill("web-7777")
        zone.get_by_role("button", name="hollow-0777").click()
        expect(page.get_by_role("region", name="Details")).to_contain_text("1 of 4")
        expect(page.get_by_role("region", name="Details").get_by_role("button", name="web-7777")).to_be_visible()
