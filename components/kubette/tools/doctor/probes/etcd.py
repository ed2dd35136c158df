"""Asks a machine's etcd who it is, who its peers are and whether it can read. This runs on the machine.

A member answers the first two questions from its own memory, so they work without a quorum too.
"""

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from kubette.apimachinery.objects import Object
from kubette.component_base.run import StartupError
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import Code
from kubette.etcd_client import Client, EtcdError
from kubette.machines.disk.outside_view import Disk
from kubette.tools.doctor import etcd_processes, etcd_view
from kubette.tools.doctor.facts import Etcd
from kubette.tools.doctor.failures import NO_RESPONSE
from kubette.tools.doctor.probes import etcd_peers

TIMEOUT_S = 2.0  # A member that is there responds in milliseconds.
READ_TIMEOUT_S = 4.0  # This outlasts an election.
# These keys are written when a cluster is set up, and by nobody else.
_ORIGINS = {
    "kubeadm": "configmaps/kube-system/kubeadm-config",
    "systemd": "clusterroles/system:kube-apiserver-to-kubelet",
}
_FAILURES = (EtcdError, StartupError, OSError, ValueError)


class _Way(NamedTuple):
    """One way to reach a member."""

    url: str
    ca: str
    cert: str
    key: str


def _client(way: _Way, timeout_s: float = TIMEOUT_S) -> Client:
    return Client([way.url], ca_file=way.ca, cert_file=way.cert, key_file=way.key, timeout_s=timeout_s, patience_s=0)


def ask(style: str, has_member: bool) -> Etcd | None:
    """Ask the machine's own member, or else the etcd that its API server uses. Return None if it has neither."""
    api_server = Disk(Path("/")).definition("kube-apiserver")
    files = [api_server.file(name) for name in ("etcd-cafile", "etcd-certfile", "etcd-keyfile")]
    ways = [_Way(url, *files) for url in api_server.flag("etcd-servers").split(",") if url]
    prefix = api_server.flag("etcd-prefix").rstrip("/") or "/registry"
    origin = f"{prefix}/{_ORIGINS[style]}"
    if not has_member:
        return replace(asyncio.run(_ask(ways, origin)), is_local=False) if ways else None
    local_ways = [way for way in ways if etcd_view.is_loopback(way.url)]
    process = _member(ways)
    if process is None:
        return asyncio.run(_ask(local_ways, origin))
    found = asyncio.run(_ask([*_ways_to(process), *local_ways], origin, process))
    return replace(found, data_dir=process.settings.get("data-dir", ""), settings=process.settings)


def _member(used: Sequence[_Way]) -> etcd_processes.Process | None:
    """Return the cluster's etcd. A learner may run another one for practice, which needs another port."""
    ports = tuple(f":{way.url.rpartition(':')[2]}" for way in used) or (":2379",)
    running = etcd_processes.running()
    return max(running, key=lambda process: any(url.endswith(ports) for url in process.client_urls()), default=None)


def _ways_to(process: etcd_processes.Process) -> Iterator[_Way]:
    # A serving certificate need not be good for a client, but a peer's always is.
    for kind in ("", "peer-"):
        pair = process.file(f"{kind}cert-file"), process.file(f"{kind}key-file")
        for url in process.client_urls():
            yield _Way(url, process.file("trusted-ca-file") or process.file("peer-trusted-ca-file"), *pair)


async def _ask(ways: Sequence[_Way], origin: str, process: etcd_processes.Process | None = None) -> Etcd:
    # The ways are tried at once, because each would wait for a member that hangs.
    results = await asyncio.gather(*map(_list_members, ways))
    for way, result in zip(ways, results, strict=True):
        if not isinstance(result, str):
            urls = [url for member in result.members for url in member.peerURLs if len(result.members) > 1]
            found, peers = await asyncio.gather(_examine(way, result, origin), etcd_peers.ask(process, urls))
            return replace(found, peers=peers)
    peers = await etcd_peers.ask(process, process.initial_peer_urls() if process else [])
    # The flags lack the members that were added later.
    members = [member for answer in peers.values() for member in answer.get("members", ())]
    peers |= await etcd_peers.ask(process, [url for each in members for url in each["peerURLs"] if url not in peers])
    return Etcd(error=str(results[0]) if results else "no etcd process is running", peers=peers)


async def _list_members(way: _Way) -> pb.MemberListResponse | str:
    try:
        async with _client(way) as client:
            return await client.member_list(linearizable=False)
    except _FAILURES as error:
        return _describe(error)


async def _examine(way: _Way, listed: pb.MemberListResponse, origin: str) -> Etcd:
    others = [member for member in listed.members if listed.header.member_id != member.ID]
    urls = [way.url, *(url for member in others for url in member.clientURLs[:1])]
    # The read comes first, so that the statuses show the outcome of an election.
    lacks, read_error = await _read(way, origin)
    results = await asyncio.gather(*(_status(way._replace(url=url)) for url in urls))
    statuses = [result for result in results if not isinstance(result, str)]
    alarms = {line for status in statuses for line in status["Status"]["errors"] if "alarm:" in line}
    return Etcd(
        members=tuple(map(_as_object, listed.members)),
        statuses=tuple(statuses),
        alarms=tuple(sorted(alarms)),
        lacks=lacks,
        member_id=listed.header.member_id,
        cluster_id=listed.header.cluster_id,
        read_error=read_error,
        unreached={url: result for url, result in zip(urls, results, strict=True) if isinstance(result, str)},
    )


async def _read(way: _Way, key: str) -> tuple[str, str]:
    """Make a read that needs the quorum. Return the key if it is missing, and the error if the read has failed."""
    try:
        async with _client(way, READ_TIMEOUT_S) as client:
            response = await client.range(key.encode(), keys_only=True)
    except EtcdError as error:
        # With etcd's own authentication, our certificate may belong to no user. That says nothing about the quorum.
        is_outage = error.code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED)
        return "", _describe(error) if is_outage else ""
    return "" if response.kvs else key, ""


async def _status(way: _Way) -> Object | str:
    try:
        async with _client(way) as client:
            status = await client.status()
    except _FAILURES as error:
        return _describe(error)
    header = {name: getattr(status.header, name) for name in ("member_id", "cluster_id", "revision")}
    fields = {name: getattr(status, name) for name in ("version", "leader", "dbSize")}
    return {"Endpoint": way.url, "Status": {"header": header, "errors": list(status.errors), **fields}}


def _as_object(member: pb.Member) -> Object:
    urls = {"peerURLs": list(member.peerURLs), "clientURLs": list(member.clientURLs)}
    return {"ID": member.ID, "name": member.name, "isLearner": member.isLearner, **urls}


def _describe(error: Exception) -> str:
    is_timeout = isinstance(error, EtcdError) and error.code is Code.DEADLINE_EXCEEDED
    return NO_RESPONSE if is_timeout or str(error).endswith(("i/o timeout", "deadline exceeded")) else str(error)
