"""An etcd that is restored under a running API server. Upstream's server must become stale in the same way."""

import asyncio
import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

import pytest

from harness.etcd import etcd_processes
from harness.etcd.etcd_processes import OURS, Member
from harness.kube_api import apiserver
from harness.processes.eventually import eventually
from harness.processes.ports import free_ports
from kubette.etcd_client import Client

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl")]

MAPS = "/api/v1/namespaces/default/configmaps"
GAP = 200  # revisions; far more than an idle API server writes during a test
AS_36 = {"KUBETTE_ETCD_VERSION": "3.6.5"}
SERVERS = ["ours", pytest.param("real", marks=pytest.mark.needs("kube-apiserver"))]


def call(server: apiserver.Server, path: str, body: dict[str, Any] | None = None, timeout_s: float = 20) -> IO[bytes]:
    headers = {"Authorization": f"Bearer {server.token}", "Content-Type": "application/json"}
    request = urllib.request.Request(server.url + path, json.dumps(body).encode() if body else None, headers)
    opened: IO[bytes] = urllib.request.urlopen(request, context=apiserver.unverified_tls(), timeout=timeout_s)
    return opened


def create(server: apiserver.Server, name: str) -> int:
    """The revision of the new ConfigMap."""
    made = json.load(call(server, MAPS, {"metadata": {"name": name}}))
    return int(made["metadata"]["resourceVersion"])


def names(server: apiserver.Server, query: str = "") -> set[str]:
    return {item["metadata"]["name"] for item in json.load(call(server, MAPS + query))["items"]} - {"kube-root-ca.crt"}


@contextmanager
def watching(server: apiserver.Server, since: int) -> Iterator[Iterator[dict[str, Any]]]:
    with call(server, f"{MAPS}?watch=1&resourceVersion={since}&timeoutSeconds=600", timeout_s=60) as stream:
        yield (json.loads(line) for line in stream)


def etcdctl(member: Member, *words: str) -> str:
    done = etcd_processes.run(OURS, ["--endpoints", member.url, *words])
    assert done.code == 0, done.stderr
    return done.stdout


def restore(snapshot: Path, into: Path, member: Member, *flags: str) -> None:
    """With the same name, address and token: the ids of the cluster and its member stay what they were, as on a cluster
    of kubeadm.
    """
    where = [
        f"--data-dir={into}",
        "--name=m0",
        f"--initial-cluster=m0={member.peer_url}",
        f"--initial-advertise-peer-urls={member.peer_url}",
    ]
    done = etcd_processes.run(OURS, ["snapshot", "restore", str(snapshot), *where, *flags], name="etcdutl")
    assert done.code == 0, done.stderr


def program_of(whose: str) -> list[str]:
    return apiserver.real() if whose == "real" else []


def exists(server: apiserver.Server, name: str) -> bool:
    try:
        call(server, f"{MAPS}/{name}").close()
    except urllib.error.HTTPError as error:
        if error.code != 404:
            raise
        return False
    return True


def advance(member: Member, count: int) -> None:
    """Write keys that are not the API server's."""

    async def write() -> None:
        async with Client([member.url]) as client:
            for _ in range(count):
                await client.put(b"/somebody/else", b"x")

    asyncio.run(write())


@contextmanager
def restored_under_server(
    directory: Path, whose: str, *flags: str
) -> Iterator[tuple[apiserver.Server, Member, Iterator[dict[str, Any]]]]:
    """The snapshot has `kept` and `deleted`, and lacks `lost`. The watch is from before the restore."""
    ports = free_ports(2)
    snapshot = directory / "snapshot.db"
    with (
        etcd_processes.serving(OURS, directory / "first", ports, variables=AS_36) as first,
        apiserver.running(directory / "api", etcd=first.url, program=program_of(whose)) as server,
    ):
        create(server, "kept")
        create(server, "deleted")
        etcdctl(first, "snapshot", "save", str(snapshot))
        etcdctl(first, "del", "/registry/configmaps/default/deleted")
        advance(first, GAP)
        seen = create(server, "lost")
        assert names(server) == {"kept", "lost"}
        with watching(server, seen) as events:
            first.stop()
            restore(snapshot, directory / "second", first, *flags)
            with etcd_processes.serving(OURS, directory / "second", ports, variables=AS_36) as second:
                eventually(lambda: exists(server, "deleted"), timeout_s=60)
                yield server, second, events


@pytest.mark.parametrize("whose", SERVERS)
def test_lists_and_watches_stay_stale_and_only_follow_what_comes_after_their_revision(
    tmp_path: Path, whose: str
) -> None:
    with restored_under_server(tmp_path, whose) as (server, member, events):
        create(server, "unseen")
        assert [exists(server, name) for name in ("lost", "unseen")] == [False, True]
        assert names(server) == {"kept", "lost"}
        assert call(server, "/readyz").read() == b"ok"
        advance(member, GAP + 50)
        create(server, "later")
        assert next(events)["object"]["metadata"]["name"] == "later"
        assert names(server) == {"kept", "lost", "later"}
        assert [exists(server, name) for name in ("lost", "unseen")] == [False, True]


@pytest.mark.parametrize("whose", SERVERS)
def test_a_bumped_and_compacted_revision_refills_the_caches(tmp_path: Path, whose: str) -> None:
    with restored_under_server(tmp_path, whose, "--bump-revision=1000000", "--mark-compacted") as (server, _, events):
        assert all(event["type"] == "ERROR" for event in events)
        eventually(lambda: names(server), lambda found: found == {"kept", "deleted"})


@pytest.mark.parametrize("whose", SERVERS)
def test_a_watch_from_a_revision_that_has_not_come_waits_for_it(tmp_path: Path, whose: str) -> None:
    with (
        etcd_processes.serving(OURS, tmp_path / "data", free_ports(2), variables=AS_36) as member,
        apiserver.running(tmp_path / "api", etcd=member.url, program=program_of(whose)) as server,
        watching(server, create(server, "first") + GAP) as events,
    ):
        create(server, "unseen")
        advance(member, GAP)
        create(server, "later")
        assert next(events)["object"]["metadata"]["name"] == "later"


def test_a_restart_of_etcd_leaves_nothing_stale(tmp_path: Path) -> None:
    ports = free_ports(2)
    with (
        etcd_processes.serving(OURS, tmp_path / "data", ports) as first,
        apiserver.running(tmp_path / "api", etcd=first.url) as server,
        watching(server, create(server, "before")) as events,
    ):
        first.stop()
        with etcd_processes.serving(OURS, tmp_path / "data", ports):
            eventually(lambda: create(server, "after"))
            assert next(events)["object"]["metadata"]["name"] == "after"
            assert names(server) == {"before", "after"}
