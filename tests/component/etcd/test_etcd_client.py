"""The client's own HTTP/2, against the real etcd and ours, with TLS and without."""

import asyncio
import os
import signal
import socket
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.processes.eventually import eventually_async
from harness.processes.ports import free_port
from harness.tls import pki
from kubette.etcd_client import Client, EtcdError, channels, connection

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd")]

IP_MINTTL = 21

Member = tuple[Client, subprocess.Popen[bytes]]


@pytest.fixture(params=["real http", "real https", "ours https"])
async def member(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Member]:
    whose, scheme = request.param.split()
    authority, url = pki.Authority(tmp_path, "ca"), f"{scheme}://127.0.0.1:{free_port()}"
    pair = authority.issue("etcd", addresses=["127.0.0.1"])
    flags = [
        f"--data-dir={tmp_path}/data",
        f"--listen-client-urls={url}",
        f"--advertise-client-urls={url}",
        "--max-concurrent-streams=20",
    ]
    flags += [f"--listen-peer-urls=http://127.0.0.1:{free_port()}"]
    if scheme == "https":
        flags += [
            f"--cert-file={pair.cert}",
            f"--key-file={pair.key}",
            f"--trusted-ca-file={authority.cert}",
            "--client-cert-auth",
        ]
    with subprocess.Popen([*(apiserver.OURS if whose == "ours" else apiserver.real("etcd")), *flags]) as process:  # noqa: ASYNC220
        try:
            endpoints = [f"http://127.0.0.1:{free_port()}", url]  # nobody listens at the first
            async with Client(
                endpoints, ca_file=authority.cert, cert_file=pair.cert, key_file=pair.key, timeout_s=60, patience_s=60
            ) as client:
                await client.range(b"up")
                yield client, process
        finally:
            process.kill()


async def test_many_calls_large_messages_refusals_and_a_death(member: Member) -> None:
    client, process = member
    large = bytes(range(256)) * 4096
    values = [b"small"] * 100 + [large] * (connection.WINDOW // len(large) + 2)
    async with client.watch(b"k", b"l", start_revision=1) as watcher:
        await client.put(b"k", b"first")
        seen = list((await anext(watcher)).events)
        await asyncio.gather(*(client.put(b"k%03d" % number, value) for number, value in enumerate(values)))
        assert [pair.value for pair in (await client.range(b"k0", b"l")).kvs] == values
        while len(seen) <= len(values):
            seen += (await anext(watcher)).events
    assert [event.kv.mod_revision for event in seen] == list(range(2, len(values) + 3))
    with pytest.raises(EtcdError, match="larger than max") as refused:
        await client.put(b"huge", large * 5)
    assert refused.value.definite
    assert (await client.range(b"huge")).count == 0

    process.send_signal(signal.SIGSTOP)
    asyncio.get_running_loop().call_soon(process.kill)
    with pytest.raises(EtcdError) as lost:
        await client.put(b"k", b"perhaps")
    assert not lost.value.definite
    with pytest.raises(EtcdError) as absent:
        await client.range(b"k", patience_s=0)
    assert absent.value.never_sent


@pytest.mark.parametrize("member", ["real http"], indirect=True)
async def test_a_server_that_does_not_answer_a_ping_is_left(member: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    client, process = member
    await client.close()
    monkeypatch.setattr(channels, "KEEPALIVE", connection.Keepalive(0.2, 0.5))
    await client.range(b"again")
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)  # noqa: ASYNC222
    with pytest.raises(EtcdError, match="keepalive ping failed"):
        await client.put(b"k", b"v")


@pytest.mark.parametrize("member", ["real http"], indirect=True)
async def test_calls_time_out_whether_they_are_sent_or_wait_for_a_stream(member: Member) -> None:
    client, process = member
    used = client._channels._channels[client._channels.current]._connection
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)  # noqa: ASYNC222

    async def failure(timeout_s: float) -> str:
        with pytest.raises(EtcdError) as failed:
            await client._channels.unary(client._channels.current, "/etcdserverpb.KV/Range", b"", timeout_s)
        return failed.value.message

    async with asyncio.timeout(10):
        # The member allows twenty streams, so the last call is never sent.
        sent = asyncio.gather(*(failure(0.2) for _ in range(20)))
        assert await asyncio.create_task(failure(0.01)) == "context deadline exceeded"
        assert len(used._calls) == 20
        assert set(await sent) == {"context deadline exceeded"}
    assert (used._calls, used._timers) == ({}, {})


@pytest.mark.parametrize("member", ["real http"], indirect=True)
async def test_a_silent_member_holds_up_only_the_calls_that_were_sent_to_it(member: Member, monkeypatch) -> None:
    url = (await member[0].member_list()).members[0].clientURLs[0]
    monkeypatch.setattr(channels, "DIAL_TIMEOUT_S", 3600)
    monkeypatch.setattr(channels, "KEEPALIVE", connection.Keepalive(3600, 2))
    with socket.create_server(("127.0.0.1", 0)) as mute:
        endpoints = [f"http://127.0.0.1:{mute.getsockname()[1]}", url, url]
        async with asyncio.timeout(30), Client(endpoints, timeout_s=3600) as client:
            await client.put(b"k", b"past the mute one")
            used = client._channels._channels[client._channels.current]._connection
            used._tcp_socket().setsockopt(socket.SOL_IP, IP_MINTTL, 255)  # Nothing arrives any more.
            lost = asyncio.create_task(client.put(b"k", b"lost"))
            await eventually_async(lambda: used.is_stalled() or lost.done())
            await client.put(b"k", b"past the dead one")
            with pytest.raises(EtcdError, match="error reading from server"):
                await lost


@pytest.mark.parametrize("member", ["real http"], indirect=True)
async def test_a_write_that_was_never_written_to_its_lost_connection_is_made_once(member: Member) -> None:
    client, _ = member
    used = client._channels._channels[client._channels.current]._connection
    asyncio.get_running_loop().call_soon(used._transport.abort)
    await client.put(b"k", b"v")
    assert (await client.range(b"k")).kvs[0].version == 1
