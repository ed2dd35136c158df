"""Compares etcd's members with each other, and each API server's cache with etcd, always at a single revision."""

import asyncio
import zlib
from collections.abc import Mapping
from typing import TypeVar

from kubette.api import kinds
from kubette.apimachinery import meta
from kubette.client import discovery, rest
from kubette.client.resources import CUSTOMRESOURCEDEFINITIONS, Resource
from kubette.etcd_api.kv_pb2 import KeyValue
from kubette.etcd_client import Client, EtcdError, prefix_end
from kubette.tools.check.sight import Sight, count

DIFFERENCES_SHOWN = 3
PAGE = 5000

T = TypeVar("T")
Keys = dict[str, int]  # maps each key to the revision that last wrote it


async def hashes(members: Mapping[str, Client]) -> Sight:
    """Compare the HashKV results of all members."""
    sight = Sight()
    # A linearizable read brings a member up to date, so all members have the oldest revision among the responses.
    reached = await asyncio.gather(
        *(member.range(b"\0", limit=1, keys_only=True) for member in members.values()), return_exceptions=True
    )
    revisions = {
        name: answer.header.revision
        for name, answer in _answers(dict(zip(members, reached, strict=True)), sight).items()
    }
    revision = min(revisions.values(), default=0)
    hashed = await asyncio.gather(*(members[name].hash_kv(revision) for name in revisions), return_exceptions=True)
    found = _answers(dict(zip(revisions, hashed, strict=True)), sight)
    sight.seen = f"{count(len(found), 'member')} at revision {revision}" if found else ""
    if len({answer.compact_revision for answer in found.values()}) > 1:
        sight.unseen.append("the members have compacted to different revisions")
    elif len({answer.hash for answer in found.values()}) > 1:
        lines = [f"{name}: hash {answer.hash} at revision {revision}" for name, answer in found.items()]
        sight.wrong["the members' hashes differ"] = [
            *lines,
            *await _different_pairs({name: members[name] for name in found}, revision),
        ]
    return sight


def _answers(outcomes: Mapping[str, T | BaseException], sight: Sight) -> dict[str, T]:
    for name, outcome in outcomes.items():
        if isinstance(outcome, EtcdError):
            sight.unseen.append(f"etcd on {name}: {outcome}")
        elif isinstance(outcome, BaseException):
            raise outcome
    return {name: outcome for name, outcome in outcomes.items() if not isinstance(outcome, BaseException)}


async def _different_pairs(members: Mapping[str, Client], revision: int) -> list[str]:
    """Describe the keys in which the members differ at this revision."""
    held: dict[str, dict[bytes, str]] = {}
    try:
        for name, member in members.items():
            pairs = await _pairs(member, b"\0", b"\0", revision, keys_only=False)
            held[name] = {
                each.key: (
                    f"has revision {each.mod_revision}, {len(each.value)} bytes with CRC {zlib.crc32(each.value):08x}"
                )
                for each in pairs
            }
    except EtcdError as error:
        return [f"cannot compare their keys: {error}"]
    keys = []
    for key in sorted(set[bytes]().union(*held.values())):
        versions = {each.get(key) for each in held.values()}
        if len(versions) > 1:
            keys.append(key)
    return [
        f"{key.decode(errors='backslashreplace')}: {name} {each.get(key, 'does not have it')}"
        for key in keys[:DIFFERENCES_SHOWN]
        for name, each in held.items()
    ]


async def _pairs(etcd: Client, key: bytes, end: bytes, revision: int, keys_only: bool) -> list[KeyValue]:
    pairs: list[KeyValue] = []
    while True:
        page = await etcd.range(
            key, end, revision=revision, keys_only=keys_only, limit=PAGE if keys_only else PAGE // 10
        )
        pairs += page.kvs
        if not page.more:
            return pairs
        key = pairs[-1].key + b"\0"


async def caches(servers: Mapping[str, rest.Client], etcd: Client, etcd_prefix: str = "/registry") -> Sight:
    """Compare the cached names and resource versions of all resources with etcd's (upstream's consistency check)."""
    sight = Sight()
    objects = await asyncio.gather(
        *(_cache(name, server, etcd, etcd_prefix.rstrip("/"), sight) for name, server in servers.items())
    )
    compared = [each for each in objects if each is not None]
    sight.seen = f"{count(max(compared), 'object')} on {count(len(compared), 'server')}" if compared else ""
    return sight


async def _cache(name: str, server: rest.Client, etcd: Client, etcd_prefix: str, sight: Sight) -> int | None:
    objects = 0
    try:
        # The cache serves NotOlderThan reads, so a cache that is stuck cannot serve this one.
        now = (await etcd.range(b"\0", limit=1, keys_only=True)).header.revision
        for prefix, resource in (await _stored(server)).items():
            query = {"resourceVersion": str(now), "resourceVersionMatch": "NotOlderThan"}
            listed = await server.request("GET", resource.path(), query, accept=rest.METADATA_LIST)
            revision = int(listed["metadata"]["resourceVersion"])
            start = f"{etcd_prefix}{prefix}/".encode()
            cached = {meta.key(each): int(each["metadata"]["resourceVersion"]) for each in listed["items"] or ()}
            stored = {
                each.key[len(start) :].decode(): each.mod_revision
                for each in await _pairs(etcd, start, prefix_end(start), revision, True)
            }
            objects += len(stored)
            if lines := [
                f"{key} at revision {revision}: the cache {_has(cached, key)}, etcd {_has(stored, key)}"
                for key in sorted({*cached, *stored})
                if cached.get(key) != stored.get(key)
            ]:
                sight.wrong[f"the cache of {resource.group_resource} on {name} is not what etcd holds"] = lines[
                    :DIFFERENCES_SHOWN
                ]
    except (*rest.FAILURES, EtcdError) as error:
        sight.unseen.append(f"{'etcd' if isinstance(error, EtcdError) else f'the API server on {name}'}: {error}")
        return None
    return objects


async def _stored(server: rest.Client) -> dict[str, Resource]:
    """Return the resources by the prefix of their keys. Aggregated APIs keep their objects elsewhere."""
    definitions, _ = await server.list_all(CUSTOMRESOURCEDEFINITIONS, metadata_only=True)
    custom = {each["metadata"]["name"] for each in definitions}
    prefixes = {
        kind.group_resource: kind.storage_prefix.removeprefix("/registry") for kind in kinds.KINDS if kind.stored
    }
    stored: dict[str, Resource] = {}
    for resource in (each.resource for each in (await discovery.discover(server)).resources if "list" in each.verbs):
        if resource.group_resource in prefixes:
            stored.setdefault(prefixes[resource.group_resource], resource)
        elif resource.group_resource in custom:
            stored[f"/{resource.group}/{resource.resource}"] = resource
    return stored


def _has(keys: Keys, key: str) -> str:
    return f"has version {keys[key]}" if key in keys else "does not have it"
