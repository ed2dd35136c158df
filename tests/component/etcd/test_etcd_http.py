"""The client port's HTTP/1.1, compared with the real etcd: the JSON gateway and the v2 API, by hand and by the real
etcdctl.
"""

import asyncio
import http.client
import json
import random
import re
import socket
import sys
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_calls import Calls
from harness.etcd.etcd_cluster import Cluster
from harness.etcd.etcd_pair import Member, masked, member, pair
from harness.etcd.etcd_processes import OURS, REAL
from harness.processes.eventually import eventually
from harness.processes.ports import free_ports

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "etcdctl")]

Pair = tuple[Member, Member]


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    with pair(tmp_path_factory.mktemp("pair")) as both:
        yield both


def test_the_json_gateway_streams(servers: Pair) -> None:
    for body in (
        b'{"create_request":{"key":"d2F0Y2hlZA=="}}',
        b'{"create_request":{"key":"d2F0Y2hlZA==","start_revision":"1"}}',
    ):
        seen = []
        for each in servers:
            with urllib.request.urlopen(f"{each.url}/v3/watch", body, timeout=20) as answer:
                lines = [answer.readline().decode()]  # the watch is there: it is told what is written from here on
                each.http("POST", "/v3/kv/put", '{"key":"d2F0Y2hlZA==","value":"MQ=="}')
                lines.append(answer.readline().decode())
            seen.append([sorted(json.loads(masked(line).replace(":N", ":0"))["result"]) for line in lines])
        assert seen[0] == seen[1]
    assert len({masked(each.first_lines("/v3/lease/keepalive", '{"ID":"7"}', 1)[0]) for each in servers}) == 1


# On one connection, so that an answer with a byte too many or too few would be noticed at the next.
PATHS = (
    "/",
    "/version",
    "/version/",
    "/health",
    "/metrics",
    "/members",
    "/v2",
    "/v2/keys/none",
    "/v2/stats/none",
    "/v3beta/kv/range",
    "/livez/none",
)


def test_each_path_has_its_methods_as_with_the_real_one(servers: Pair) -> None:
    seen = []
    for each in servers:
        connection = http.client.HTTPConnection(each.url.removeprefix("http://"), timeout=20)
        found = {}
        for path in PATHS:
            for method in ("HEAD", "GET", "PATCH"):
                connection.request(method, path)
                answer = connection.getresponse()
                answer.read()
                found[method, path] = (answer.status, answer.headers.get("Content-Type"), answer.headers.get("Allow"))
        connection.close()
        seen.append(found)
    assert seen[0] == seen[1]


def test_the_gateway_has_both_hashes(servers: Pair) -> None:
    """Each by its own path since 3.6; before, one path stood for both."""
    ours = servers[0]
    assert _post(ours, "maintenance/hash", {}).keys() == {"header", "hash"}
    assert _post(ours, "maintenance/hashkv", {}).keys() == {"header", "hash", "compact_revision", "hash_revision"}


async def test_the_v2_api_tells_how_the_members_do(tmp_path: Path) -> None:
    """The same facts by the same names; only rates are left out while nothing happens."""

    def told(cluster: Cluster, index: int, which: str) -> Any:
        with urllib.request.urlopen(f"{cluster.url(index)}/v2/stats/{which}", timeout=20) as answer:
            return json.load(answer)

    def names(document: Any) -> Any:
        return (
            {key: names(value) for key, value in document.items() if "Rate" not in key}
            if isinstance(document, dict)
            else None
        )

    seen = []
    one_leader = "--election-timeout=2000"  # who leads is asked for what only a leader knows, on a busy machine too
    for kind in (OURS, REAL):
        directory = tmp_path / kind
        directory.mkdir()
        async with Cluster(directory, 2, "--enable-v2", one_leader, kinds=[kind] * 2) as cluster:
            leader = await cluster.wait_leader()
            async with Calls(cluster.url(leader)) as calls:
                await calls.put(b"k", b"v")
            mine, others = [await asyncio.to_thread(told, cluster, index, "self") for index in (leader, 1 - leader)]
            (follower,) = (await asyncio.to_thread(told, cluster, leader, "leader"))["followers"].values()
        assert mine["sendAppendRequestCnt"] > 0
        assert others["recvAppendRequestCnt"] > 0
        assert follower["counts"]["success"] > 0
        assert 0 < follower["latency"]["minimum"] <= follower["latency"]["average"] <= follower["latency"]["maximum"]
        seen.append((names(mine), names(others), names(follower)))
    assert seen[0] == seen[1]


_V2_PATHS = ("/r", "/r/a", "/r/b", "/r/d", "/r/d/x", "/r/d/y", "/r/d/e/f", "/r/_h", "/r/d/_h", "/r/a/z")
# What a request may say, how often, and with which values.
_V2_READ = {"recursive": (0.3, "true", "false"), "quorum": (0.2, "true", "x")}
_V2_DELETE = {
    "recursive": (0.4, "true", "false"),
    "dir": (0.4, "true", "false"),
    "prevValue": (0.2, "1", ""),
    "prevIndex": (0.1, "5", "x", "0"),
}
_V2_WRITE = {
    "value": (0.85, "1", "2", "", "é"),
    "dir": (0.15, "true", "false"),
    "ttl": (0.12, "1000", "", "x"),
    "prevExist": (0.2, "true", "false"),
    "prevValue": (0.15, "1", "2", ""),
    "prevIndex": (0.07, "5", "9", "x"),
    "refresh": (0.05, "true", "false"),
    "noValueOnSuccess": (0.05, "true"),
}


def test_random_requests_of_the_v2_api_leave_both_alike(servers: Pair) -> None:
    rng = random.Random(2)
    for number in range(1000):
        method = rng.choice(("GET", "PUT", "PUT", "POST", "DELETE"))
        table = {"GET": _V2_READ, "DELETE": _V2_DELETE}.get(method, _V2_WRITE)
        asked = urllib.parse.urlencode(
            {name: rng.choice(values) for name, (chance, *values) in table.items() if rng.random() < chance}
        )
        path = f"/v2/keys{rng.choice(_V2_PATHS)}"
        line, form = (path, asked) if table is _V2_WRITE else (f"{path}?{asked}&sorted=true", "")
        everything = ("GET", "/v2/keys/r?recursive=true&sorted=true", "")
        for request in ((method, line, form), *((everything,) if method != "GET" else ())):
            ours, theirs = (each.http(*request, form=True) for each in servers)
            # A second may begin between the two answers.
            said = [(each.status, re.sub(r'"ttl":\d+', '"ttl":S', masked(each.body))) for each in (ours, theirs)]
            assert said[0] == said[1], (number, method, line, form, request)


V2_COMMANDS = (
    "set key1 value1",
    "get key1",
    "get nokey",
    "-o extended get key1",
    "-o json get key1",
    "mkdir dir",
    "mkdir dir",
    "mk new 1",
    "mk new 1",
    "update new 2",
    "update no 1",
    "set --swap-with-value 2 new 3",
    "set --swap-with-value 2 new 3",
    "rm new",
    "rm dir",
    "rmdir dir",
    "set /x/y/z 1",
    "ls --sort -r -p /",
    "rm x --dir",
    "rm x -r",
    # It is not to end while later tests compare what the stores have counted.
    "setdir --ttl 5000 sd",
    "updatedir --ttl 6000 sd",
    "cluster-health",
    "member list",
    "member remove 1234",
    "member update 99 http://127.0.0.1:1",
)


def test_etcdctl_of_the_v2_api_works_as_typed(servers: Pair) -> None:
    for command in V2_COMMANDS:
        ours, theirs = (
            each.etcdctl("--timeout=30s", "--total-timeout=30s", *command.split(), api=2) for each in servers
        )
        assert (ours[0], masked(ours[1])) == (theirs[0], masked(theirs[1])), command


def test_a_v2_watcher_gets_what_happens_after_it_came(servers: Pair) -> None:
    seen = []
    with ThreadPoolExecutor(1) as beside:
        for each in servers:
            watching = beside.submit(each.etcdctl, "watch", "-r", "w", api=2)
            # Nobody tells when it has come: it is written until it has been seen.
            eventually(
                lambda: (each.etcdctl("set", "w/x", "1", api=2), watching.done())[1],
                timeout_s=60,
                what="the watcher has its event",
            )
            seen.append(watching.result())
    assert seen[0] == seen[1]


def test_a_v2_key_expires_on_its_own(servers: Pair) -> None:
    ours = servers[0]
    made = json.loads(ours.http("PUT", "/v2/keys/brief", "value=x&ttl=1", form=True).body)["node"]["modifiedIndex"]
    # it may have ended already
    event = json.loads(ours.http("GET", f"/v2/keys/brief?wait=true&waitIndex={made + 1}").body)
    assert (event["action"], event["prevNode"]["value"]) == ("expire", "x")
    assert ours.http("GET", "/v2/keys/brief").status == 404


def test_the_v2_store_survives_restart_and_compaction_of_the_log(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "kubette.etcd"]
    with member(tmp_path / "m", command, "--snapshot-count=20") as first:
        for number in range(50):
            first.http("PUT", f"/v2/keys/k{number % 7}", f"value={number}", form=True)
        eventually(lambda: list((tmp_path / "m/member/snap").glob("*.snap")), what="a snapshot")
        before = first.http("GET", "/v2/keys?recursive=true&sorted=true")
    with member(tmp_path / "m", command, "--snapshot-count=20") as second:
        after = second.http("GET", "/v2/keys?recursive=true&sorted=true")
    assert after.body == before.body


def _post(each: Member, path: str, document: dict[str, object]) -> dict[str, Any]:
    answer: dict[str, Any] = json.loads(each.http("POST", f"/v3/{path}", json.dumps(document)).body)
    return answer


def test_a_lock_is_held_by_one_and_passed_on(servers: Pair) -> None:
    seen = []
    for each in servers:
        for lease in (101, 102):
            _post(each, "lease/grant", {"ID": lease, "TTL": 60})
        first = _post(each, "lock/lock", {"name": "bG9jaw==", "lease": 101})
        began = time.monotonic()
        threading.Timer(0.4, _post, (each, "lock/unlock", {"key": first["key"]})).start()
        second = _post(each, "lock/lock", {"name": "bG9jaw==", "lease": 102})
        assert time.monotonic() - began > 0.3, "the second did not wait for the first"
        gone = _post(each, "lock/lock", {"name": "bG9jaw==", "lease": 999})
        seen.append((first["key"], second["key"], gone["message"]))  # the real one's code is lost on its inner way
    assert seen[0] == seen[1]


def test_an_election_has_one_leader_who_may_speak_and_resign(servers: Pair) -> None:
    seen = []
    for each in servers:
        _post(each, "lease/grant", {"ID": 201, "TTL": 60})
        nobody = _post(each, "election/leader", {"name": "dm90ZQ=="})
        won = _post(each, "election/campaign", {"name": "dm90ZQ==", "lease": 201, "value": "YQ=="})["leader"]
        leader = _post(each, "election/leader", {"name": "dm90ZQ=="})["kv"]
        _post(each, "election/proclaim", {"leader": won, "value": "Yg=="})
        spoken = _post(each, "election/leader", {"name": "dm90ZQ=="})["kv"]
        observed = json.loads(each.first_lines("/v3/election/observe", '{"name":"dm90ZQ=="}', 1)[0])["result"]["kv"]
        _post(each, "election/resign", {"leader": won})
        late = _post(each, "election/proclaim", {"leader": won, "value": "Yw=="})
        seen.append(
            (
                nobody["message"],
                won["key"],
                leader["value"],
                spoken["value"],
                spoken["version"],
                observed["value"],
                late["code"],
                late["message"],
            )
        )
    assert seen[0] == seen[1]
    assert seen[0][0] == "election: no leader"


async def test_health_and_reflection_answer_grpc_clients(servers: Pair) -> None:
    import grpc.aio

    from kubette.etcd_api import health_pb2, reflection_pb2

    for each in servers:
        async with grpc.aio.insecure_channel(each.url.removeprefix("http://")) as channel:
            check = channel.unary_unary("/grpc.health.v1.Health/Check", None, health_pb2.HealthCheckResponse.FromString)
            assert (await check(b"")).status == health_pb2.HealthCheckResponse.SERVING
            with pytest.raises(grpc.aio.AioRpcError) as caught:
                await check(health_pb2.HealthCheckRequest(service="none").SerializeToString())
            assert caught.value.code() == grpc.StatusCode.NOT_FOUND
            watch = channel.unary_stream(
                "/grpc.health.v1.Health/Watch", None, health_pb2.HealthCheckResponse.FromString
            )
            for service, status in (
                ("", health_pb2.HealthCheckResponse.SERVING),
                ("none", health_pb2.HealthCheckResponse.SERVICE_UNKNOWN),
            ):
                call = watch(health_pb2.HealthCheckRequest(service=service).SerializeToString())
                assert (await call.read()).status == status
                call.cancel()
    async with grpc.aio.insecure_channel(servers[0].url.removeprefix("http://")) as channel:
        info = channel.stream_stream("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", None, None)
        requests = [
            reflection_pb2.ServerReflectionRequest(list_services="*"),
            reflection_pb2.ServerReflectionRequest(file_containing_symbol="etcdserverpb.KV"),
            reflection_pb2.ServerReflectionRequest(file_by_filename="none"),
        ]
        answers = [
            reflection_pb2.ServerReflectionResponse.FromString(each)
            async for each in info(iter(each.SerializeToString() for each in requests))
        ]
        assert "etcdserverpb.KV" in [service.name for service in answers[0].list_services_response.service]
        assert len(answers[1].file_descriptor_response.file_descriptor_proto) == 3
        assert answers[2].error_response.error_code == 5


def test_a_downgrade_is_judged(servers: Pair) -> None:
    ours = servers[0]
    major, minor = (int(part) for part in json.loads(ours.http("GET", "/version").body)["etcdcluster"].split(".")[:2])
    for action, target, said in (
        ("VALIDATE", f"{major}.{minor - 1}.0", None),
        ("VALIDATE", f"{major}.{minor - 2}.0", "etcdserver: invalid downgrade target version"),
        ("VALIDATE", "three", "etcdserver: wrong downgrade target version format"),
        ("ENABLE", f"{major}.{minor}.0", "etcdserver: invalid downgrade target version"),
        ("CANCEL", "", "etcdserver: no inflight downgrade job"),
    ):
        assert _post(ours, "maintenance/downgrade", {"action": action, "version": target}).get("message") == said


@pytest.mark.flag("enable-v2", "enable-grpc-gateway")
def test_the_v2_api_and_the_gateway_can_be_off(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "kubette.etcd"]
    with member(tmp_path / "m", command, "--enable-v2=false", "--enable-grpc-gateway=false") as server:
        assert server.http("GET", "/v2/keys").status == 404
        assert server.http("POST", "/v3/kv/range", '{"key":"AA=="}').status in (404, 405)
        assert server.etcdctl("put", "k", "v")[0] == 0


@pytest.mark.parametrize("kind", [etcd.REAL, etcd.OURS])
def test_a_client_waits_until_the_member_has_told_the_cluster_who_it_is(kind: str, tmp_path: Path) -> None:
    """It is let in at once, and answered when there is a majority: then its own name and client URLs are known."""
    ports = free_ports(4)
    initial = f"--initial-cluster=m0=http://127.0.0.1:{ports[1]},m1=http://127.0.0.1:{ports[3]}"
    first = etcd.Member(kind, tmp_path / "m0", ports[0], ports[1], initial, "--enable-v2")
    members = [first]
    try:
        first.wait_listening()  # one of two: there is no leader
        with socket.create_connection(("127.0.0.1", ports[0]), timeout=60) as client:
            client.sendall(b"GET /v2/members HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n")
            members.append(etcd.Member(kind, tmp_path / "m1", ports[2], ports[3], initial, "--enable-v2", name="m1"))
            answer = b"".join(iter(lambda: client.recv(1 << 16), b""))
        found = json.loads(answer.partition(b"\r\n\r\n")[2])["members"]
        assert [each["clientURLs"] for each in found if each["name"] == "m0"] == [[first.url]]
    finally:
        for each in members:
            each.stop()
