"""Polls each etcd member for its status over a lasting connection, because etcd has no watch of that."""

import asyncio
import contextlib
import dataclasses
import ssl
from pathlib import Path
from typing import Any

import aiohttp

from kubette.machines import layout, spec
from kubette.stdx import tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.ui import machine_ports
from kubette.tools.ui.journey import Entry
from kubette.tools.ui.machine_ports import MachinePorts
from kubette.tools.ui.things import Member
from kubette.tools.ui.world import World

ASK_EVERY_S = 0.5
RELOAD_EVERY_S = 2.0
# The paths have no extension. A member's certificate also works for a client. If the user may not read it, the API
# server's is used.
_OWN_PAIRS = ("etc/kubernetes/pki/etcd/server", "etc/etcd/etcd-server")
_API_SERVERS_PAIR = "etc/kubernetes/pki/apiserver-etcd-client"


class EtcdWatch:
    def __init__(self, cluster_dir: layout.Layout, cluster: spec.Cluster, world: World, ports: MachinePorts) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster
        self._url = cluster.local_etcd_url
        self._world = world
        self._ports = ports
        self._sessions: dict[str, aiohttp.ClientSession] = {}

    async def run(self) -> None:
        """Follow the members. A user may add or remove one, and a removed one must not count as silent."""
        following: dict[str, asyncio.Task[None]] = {}
        async with tasks.Scope() as scope:
            while True:
                names = {machine.name for machine in self._cluster.etcd_members}
                for name in names - following.keys():
                    following[name] = scope.start(self._follow(name))
                for name in following.keys() - names:
                    following.pop(name).cancel()
                    self._world.remove(f"member/{name}", SYSTEM_CLOCK.wall())
                await asyncio.sleep(RELOAD_EVERY_S)
                with contextlib.suppress(spec.SpecError, OSError):  # A rollback may be replacing the files.
                    self._cluster = await asyncio.to_thread(self._cluster_dir.load)

    async def entries(self, member: str, after: int) -> list[Entry]:
        """Return when the member wrote and applied each entry since it was first asked, if it reports that."""
        if member in self._sessions:
            with contextlib.suppress(*machine_ports.FAILURES, LookupError):
                async with self._sessions[member].get(f"{self._url}/debug/entries", params={"after": after}) as answer:
                    return list((await answer.json())["entries"])
        return []

    async def _follow(self, name: str) -> None:
        while True:
            with contextlib.suppress(*machine_ports.FAILURES):
                async with self._ports.session(name, self._tls(name)) as session:
                    self._sessions[name] = session
                    try:
                        while True:
                            status = await self._call(session, "maintenance/status")
                            self._put(_member(name, status, await self._call(session, "cluster/member/list")))
                            await asyncio.sleep(ASK_EVERY_S)
                    finally:
                        del self._sessions[name]
            known = self._world.things.one(Member, name)
            self._put(dataclasses.replace(known, role="silent") if known else Member(name=name, role="silent"))
            await asyncio.sleep(ASK_EVERY_S)

    async def _call(self, session: aiohttp.ClientSession, method: str) -> dict[str, Any]:
        async with session.post(f"{self._url}/v3/{method}", json={}) as answer:
            return dict(await answer.json())

    def _put(self, member: Member) -> None:
        known = self._world.things.one(Member, member.name)
        if known is None:
            self._world.find(member, SYSTEM_CLOCK.wall())
        else:
            is_counting = (known.role, known.term, known.voters) == (member.role, member.term, member.voters)
            self._world.put(member, SYSTEM_CLOCK.wall(), is_counting=is_counting)

    def _tls(self, name: str) -> ssl.SSLContext:
        """Skip verification: the CA would come from the same machine, and the dates follow that machine's clock."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        pairs: list[Path] = [self._cluster_dir.machine_root(name) / pair for pair in _OWN_PAIRS]
        for pair in (*pairs, self._cluster_dir.machine_root(self._cluster.first_server.name) / _API_SERVERS_PAIR):
            with contextlib.suppress(OSError):
                context.load_cert_chain(f"{pair}.crt", f"{pair}.key", password="")
                break
        return context


def _member(name: str, status: dict[str, Any], listed: dict[str, Any]) -> Member:
    header = status.get("header") or {}
    leader = str(status.get("leader", "0"))
    if leader == "0":
        role = "no leader"
    elif leader == str(header.get("member_id")):
        role = "leader"
    else:
        role = "learner" if status.get("isLearner") else "follower"
    return Member(
        name=name,
        role=role,
        term=int(status.get("raftTerm") or 0),
        commit=int(status.get("raftIndex") or 0),
        revision=int(header.get("revision") or 0),
        voters=sum(not each.get("isLearner") for each in listed.get("members") or ()),
    )
