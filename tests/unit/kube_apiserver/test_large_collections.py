"""What saves a server with many objects and many requests its time changes no answer."""

import json

import aiohttp
import pytest
from aiohttp import web

from harness.kube_api import api_in_process
from kubette.apimachinery import selectors
from kubette.component_base.http import http_server
from kubette.kube_apiserver.storage.record import Record
from kubette.kube_apiserver.verbs import watch
from kubette.kube_apiserver.verbs.selection import Selection

CORE = "/api/v1/namespaces/default"
POD = {"containers": [{"name": "c", "image": "i"}]}


@pytest.fixture
async def api(tmp_path):
    async with api_in_process.serving(tmp_path) as server:
        yield server


@pytest.fixture
async def watched(api):
    """The stream of a watch of ConfigMaps."""
    async with (
        http_server.running(
            web.ServerRunner(web.Server(api.app.server.handle, handler_cancellation=True)), "127.0.0.1", 0, None
        ) as port,
        aiohttp.ClientSession(headers={"Authorization": f"Bearer {api_in_process.TOKEN}"}) as session,
        session.get(f"http://127.0.0.1:{port}{CORE}/configmaps?watch=true") as response,
    ):
        yield response.content


def test_a_record_without_the_wanted_value_is_not_parsed():
    selection = Selection("", selectors.parse_label_selector("app=web"), selectors.FieldSelector(), dict)
    records = [Record("a", 1, b"no JSON"), Record("b", 2, b'{"metadata":{"labels":{"app":"web"}}}')]
    assert [record.key for record in selection.candidates(records) if selection.matches(record)] == ["b"]


@pytest.mark.parametrize(
    ("query", "names"),
    [
        ({"fieldSelector": "spec.nodeName=n1"}, ["a"]),
        ({"fieldSelector": "spec.nodeName!=n1"}, ["b", "n1"]),
        ({"fieldSelector": "spec.nodeName="}, ["n1"]),
        ({"fieldSelector": "spec.hostNetwork=false"}, ["a", "n1"]),
        ({"fieldSelector": "spec.hostNetwork=true"}, ["b"]),
        ({"labelSelector": "app in (web,db)"}, ["a", "b"]),
        ({"labelSelector": "app notin (web)"}, ["b", "n1"]),
        ({"labelSelector": "app=web", "fieldSelector": "spec.nodeName=n10"}, []),
    ],
)
async def test_selectors_find_what_they_name_also_where_it_is_not_written(api, query, names):
    await api(
        "POST", f"{CORE}/pods", {"metadata": {"name": "a", "labels": {"app": "web"}}, "spec": {**POD, "nodeName": "n1"}}
    )
    await api(
        "POST",
        f"{CORE}/pods",
        {"metadata": {"name": "b", "labels": {"app": "db"}}, "spec": {**POD, "nodeName": "n10", "hostNetwork": True}},
    )
    await api("POST", f"{CORE}/pods", {"metadata": {"name": "n1"}, "spec": POD})
    assert [pod["metadata"]["name"] for pod in (await api("GET", f"{CORE}/pods", query=query)).body["items"]] == names


async def test_a_list_does_not_parse_what_cannot_match(api, monkeypatch):
    for name in ("web", "db"):
        await api("POST", f"{CORE}/configmaps", {"metadata": {"name": name, "labels": {"app": f"the-{name}"}}})
    await api("GET", f"{CORE}/configmaps")
    parsed, parse = [], Record.object
    monkeypatch.setattr(Record, "object", lambda record: parsed.append(record.name) or parse(record))
    await api("GET", f"{CORE}/configmaps", query={"labelSelector": "app=the-web"})
    assert parsed == ["web"]


async def test_a_value_that_json_spells_otherwise_is_found(api):
    event = {"metadata": {"name": "e"}, "involvedObject": {"namespace": "default"}, "reason": 'said "no"'}
    assert (await api("POST", f"{CORE}/events", event)).status == 201
    assert len((await api("GET", f"{CORE}/events", query={"fieldSelector": 'reason=said "no"'})).body["items"]) == 1


async def test_a_server_with_little_to_do_sends_each_change_at_once(api, watched, monkeypatch):
    monkeypatch.setattr(watch, "COLLECT_S", 3600)
    for number in range(watch.BUSY_FROM_REQUESTS + 2):
        assert (await api("GET", f"{CORE}/configmaps/missing")).status == 404
        await api("POST", f"{CORE}/configmaps", {"metadata": {"name": f"m{number}"}})
        assert json.loads(await watched.readline())["object"]["metadata"]["name"] == f"m{number}"


async def test_a_busy_server_sends_all_changes_in_fewer_writes(api, watched, monkeypatch):
    monkeypatch.setattr(watch, "COLLECT_S", 0.2)
    api.app.core.requests_under_way += watch.BUSY_FROM_REQUESTS
    names, text, writes = [f"m{number}" for number in range(20)], b"", 0
    for name in names:
        await api("POST", f"{CORE}/configmaps", {"metadata": {"name": name}})
        await api("GET", f"{CORE}/configmaps/{name}")  # the cache has it: a watcher could have been told
    while text.count(b"\n") < len(names):
        piece, is_end_of_chunk = await watched.readchunk()
        text, writes = text + piece, writes + is_end_of_chunk
    assert [json.loads(line)["object"]["metadata"]["name"] for line in text.splitlines()] == names
    assert writes < len(names) - 1
