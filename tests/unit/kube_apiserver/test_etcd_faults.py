"""What clients see when etcd fails, is compacted, or is restored from a backup."""

import asyncio

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.custom_resources import MERGE
from harness.kube_api.memory_etcd import MemoryEtcd
from harness.processes.eventually import eventually_async
from kubette.etcd_api.errors import Code
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver import app
from kubette.kube_apiserver.storage import cacher, feed
from kubette.kube_apiserver.verbs import list as list_verb

MAPS = "/api/v1/namespaces/default/configmaps"


@pytest.fixture
def etcd():
    return MemoryEtcd()


@pytest.fixture
async def api(tmp_path, etcd):
    async with api_in_process.serving(tmp_path, etcd=etcd) as served:
        for name in "abc":
            await served("POST", MAPS, {"metadata": {"name": name}})
        await served("GET", MAPS)
        yield served


async def names(api, **query):
    return "".join(one["metadata"]["name"] for one in (await api("GET", MAPS, query=query)).body["items"])


async def test_a_failure_of_etcd_fails_every_request_but_those_that_accept_the_cache(api, etcd):
    for code, status, message in (
        (Code.DEADLINE_EXCEEDED, 504, "Timeout: request did not complete within the allotted timeout"),
        (Code.UNAVAILABLE, 500, "etcdserver: no"),
        (Code.RESOURCE_EXHAUSTED, 500, "etcdserver: no"),
    ):
        etcd.failure = EtcdError(code, "etcdserver: no", definite=True)
        answers = [
            await api("GET", MAPS),
            await api("GET", f"{MAPS}/a"),
            await api("POST", MAPS, {"metadata": {"name": "d"}}),
            await api("PATCH", f"{MAPS}/a", {"data": {"a": "b"}}, content_type=MERGE),
            await api("DELETE", f"{MAPS}/a"),
        ]
        assert {(answer.status, answer.body["message"]) for answer in answers} == {(status, message)}
    assert await names(api, resourceVersion="0") == "abc"
    assert (await api("GET", f"{MAPS}/a?resourceVersion=0")).status == 200
    assert (await api("GET", "/readyz/etcd-readiness")).status == 500
    assert "[-]etcd failed: reason withheld\n" in (await api("GET", "/livez")).body
    report = (await api("GET", "/livez?exclude=etcd&exclude=odd")).body
    assert [line for line in report.splitlines() if "etcd" in line or "warn" in line] == [
        "[+]etcd excluded: ok",
        'warn: some health checks cannot be excluded: no matches for "odd"',
    ]


@pytest.mark.parametrize(("written", "rest"), [(MAPS, "bcd"), ("/api/v1/namespaces", "bc")])
async def test_a_compacted_list_can_go_on_in_the_present(api, etcd, monkeypatch, written, rest):
    monkeypatch.setattr(list_verb, "SCAN_PAGE", 1)
    second_page = {"continue": (await api("GET", f"{MAPS}?limit=1")).body["metadata"]["continue"]}
    await api("POST", written, {"metadata": {"name": "d"}})
    await api("GET", written)
    assert await names(api, labelSelector="!a", **second_page) == "bc"
    etcd.compacted = etcd.revision
    expired = await api("GET", MAPS, query=second_page)
    assert (expired.status, expired.body["reason"]) == (410, "Expired")
    assert await names(api, **expired.body["metadata"]) == rest


@pytest.mark.parametrize("later_writes", [0, 1])
async def test_after_a_restore_lists_stay_stale_and_single_objects_do_not(api, etcd, later_writes):
    etcd.restore(etcd.revision - 1)
    for _ in range(later_writes):
        await etcd.put(b"other", b"")
    etcd.reconnect()
    await eventually_async(lambda: api("GET", f"{MAPS}/c"), lambda answer: answer.status == 404)
    assert await names(api, resourceVersion="0") == "abc"


async def test_a_read_waits_for_a_lost_watch_and_the_cache_outlives_the_loss(api, etcd, monkeypatch):
    resets = []
    api.app.feed.when_reset(lambda: resets.append(True))
    await api("DELETE", f"{MAPS}/c")
    await names(api)
    etcd.restore(etcd.revision)
    with monkeypatch.context() as patch:
        patch.setattr(feed, "WAIT_LIMIT_S", 0)
        assert [(await api("GET", path)).status for path in (MAPS, f"{MAPS}/a")] == [504, 504]
    asyncio.get_running_loop().call_soon(etcd.reconnect)
    assert await names(api) == "ab"
    assert not resets


async def test_a_value_that_is_no_object_fails_lists_until_it_is_gone(api, etcd):
    await etcd.put(b"/registry/configmaps/default/torn", b"garbage")
    assert "invalid character 'g'" in (await api("GET", MAPS)).body["message"]
    assert (await api("GET", f"{MAPS}/a")).status == 200
    await etcd.delete(b"/registry/configmaps/default/torn")
    assert await eventually_async(lambda: names(api)) == "abc"


async def test_writes_between_the_pages_of_the_first_list_are_not_lost(api, etcd, monkeypatch):
    secrets = "/api/v1/namespaces/default/secrets"
    for name in "abc":
        await api("POST", secrets, {"metadata": {"name": name}})
    read = etcd.range

    async def read_and_delete(key, *arguments, **options):
        found = await read(key, *arguments, **options)
        if key == b"/registry/secrets/":
            await etcd.delete(b"/registry/secrets/default/b")
            await api.app.feed.wait_for(etcd.revision)
        return found

    monkeypatch.setattr(cacher, "PAGE", 1)
    monkeypatch.setattr(etcd, "range", read_and_delete)
    assert [one["metadata"]["name"] for one in (await api("GET", secrets)).body["items"]] == ["a", "c"]


async def test_a_bug_fails_one_request_and_the_server_goes_on(api, etcd):
    etcd.failure = ZeroDivisionError()
    assert "caused apiserver to panic" in (await api("GET", MAPS)).body["message"]
    etcd.failure = None
    assert await names(api) == "abc"


@pytest.mark.more
async def test_a_server_that_has_long_missed_etcd_stops_only_when_etcd_is_back(api, etcd, monkeypatch):
    monkeypatch.setattr(app, "_LONG_OUTAGE_S", 0)
    etcd.failure = EtcdError(Code.UNAVAILABLE, "etcdserver: no", definite=True)
    assert "[-]etcd failed" in (await api("GET", "/livez")).body
    stopping = asyncio.create_task(api.app._withdraw())
    await api("GET", "/livez")
    assert not (await asyncio.wait([stopping], timeout=0.1))[0]
    etcd.failure = None
    await stopping
