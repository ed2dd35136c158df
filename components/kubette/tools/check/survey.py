"""Inspects a cluster, once for each promise about its state.

Differing copies and twins are violations at once. Orphans, leftovers and wrong rules get corrected over time, so they
count only if every inspection during `settle_s` has seen them.
"""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping

from kubette.apimachinery import meta
from kubette.client import discovery, resources, rest
from kubette.cluster.access import on_machines
from kubette.stdx import polling
from kubette.tools.check import copies, holdings, leftovers, node_rules, processes, running, service_rules
from kubette.tools.check.api_server import AGENT
from kubette.tools.check.history import Look
from kubette.tools.check.sight import Sight, count
from kubette.tools.check.site import Site
from kubette.tools.log_check import reader

LOOK_TIMEOUT_S = 15.0
AGAIN_S = 1.0
MACHINES_AT_ONCE = 16

Eye = Callable[[], Awaitable[Sight]]


async def settled(eye: Eye, settle_s: float, may_pass: bool, now: Callable[[], float]) -> Sight:
    """Look again while something cannot be seen or, with `may_pass`, while any of the first faults remains."""
    give_up = now() + settle_s
    lasting: set[str] | None = None
    async for _ in polling.Attempts(pause=AGAIN_S):
        sight = await eye()
        if may_pass and (sight.seen or not sight.unseen):
            if lasting is None:
                lasting = set(sight.wrong)
                give_up = now() + settle_s if sight.wrong else give_up
            lasting &= set(sight.wrong)
            sight.wrong = {what: lines for what, lines in sight.wrong.items() if what in lasting}
        if now() >= give_up or (sight.wrong and not may_pass) or not (sight.wrong or sight.unseen):
            break
    return sight


def noted(promise: str, time: float, sight: Sight) -> Look:
    return Look(
        promise,
        time,
        sight.seen,
        [[what, *lines] for what, lines in sight.wrong.items()],
        list(dict.fromkeys(sight.unseen)),
    )


class Survey:
    """Inspects a cluster. Each inspection opens new connections, because a fault may have left the old ones hanging."""

    def __init__(self, site: Site) -> None:
        self._site = site

    def set_site(self, site: Site) -> None:
        """Look at the machines that the cluster has now."""
        self._site = site

    async def hashes(self) -> Sight:
        async with contextlib.AsyncExitStack() as stack:
            members = {
                name: await stack.enter_async_context(access.client(LOOK_TIMEOUT_S))
                for name, access in self._site.members.items()
            }
            return await copies.hashes(members)

    async def caches(self) -> Sight:
        async with contextlib.AsyncExitStack() as stack:
            etcd = await stack.enter_async_context(self._site.etcd.client())
            servers = {
                name: rest.Client(config, AGENT, timeout_s=LOOK_TIMEOUT_S)
                for name, config in self._site.servers.items()
            }
            for server in servers.values():
                await stack.enter_async_context(server)
            return await copies.caches(servers, etcd, self._site.etcd_prefix)

    async def twins(self) -> Sight:
        return running.twins(self._running())

    async def orphans(self) -> Sight:
        # List the processes first. The pod of a running process is in every later list, unless it is gone.
        found = self._running()
        objects = {}
        try:
            async with self._api() as api:
                for each in (await discovery.discover(api)).resources:
                    # Like the garbage collector, skip resources that cannot be watched. They are computed on request.
                    if {"list", "watch"} <= each.verbs and each.resource.kind != "Event":
                        listed, _ = await api.list_all(each.resource, metadata_only=each.resource != resources.PODS)
                        objects[each.resource.group, each.resource.kind] = listed
        except rest.FAILURES as error:
            return Sight(unseen=[f"the API: {error}"])
        node_names = self._node_names()
        on_nodes = [each._replace(machine=node_names.get(each.machine, each.machine)) for each in found]
        return running.orphans(objects, on_nodes)

    async def rules(self) -> Sight:
        try:
            async with self._api() as api:
                services, _ = await api.list_all(resources.SERVICES)
                slices, _ = await api.list_all(resources.ENDPOINTSLICES)
                listed, _ = await api.list_all(resources.NODES, metadata_only=True)
                nodes = set(map(meta.name, listed))
        except rest.FAILURES as error:
            return Sight(unseen=[f"the API: {error}"])
        sight = Sight()
        node_names = self._node_names()
        powered = {node_names.get(name, name): each for name, each in self._site.machines().items()}
        machines = {name: each for name, each in powered.items() if name in nodes}
        sight.unseen += [f"{name} is {state}" for name, (state, _) in machines.items() if state != "running"]
        modes: dict[str, list[str]] = {}
        async for name, done in _on_all({name: pid for name, (state, pid) in machines.items() if state == "running"}):
            told = {} if done.code else json.loads(done.output.splitlines()[-1])
            if not told:
                why = (
                    (done.output.strip().splitlines() or ["no answer"])[-1]
                    if done.code
                    else "it has no rules, and no kube-proxy responds"
                )
                sight.unseen.append(f"{name}: {why}")
            for mode, routes in told.items():
                modes.setdefault(mode, []).append(name)
                sight.wrong |= {
                    f"{what} ({mode})": lines
                    for what, lines in service_rules.misfits(name, routes, services, slices).items()
                }
        if modes:
            sight.seen = f"{count(len(services), 'Service')}; " + ", ".join(
                f"{mode} on {count(len(names), 'node')}" for mode, names in modes.items()
            )
        return sight

    async def leftovers(self) -> Sight:
        # The machines come first, for the same reason as with orphans.
        is_ours = holdings.has_own_node_programs(self._site.cluster_dir.load())
        held = {
            name: holdings.of_machine(self._site.cluster_dir.machine_root(name), pid, is_ours)
            for name, (_, pid) in self._site.machines().items()
        }
        try:
            async with self._api() as api:
                pods, _ = await api.list_all(resources.PODS, metadata_only=True)
                services, _ = await api.list_all(resources.SERVICES, metadata_only=True)
        except rest.FAILURES as error:
            return Sight(unseen=[f"the API: {error}"])
        uids = {pod["metadata"]["uid"] for pod in pods}
        service_keys = set(map(meta.key, services))
        sight = Sight(count(len(held), "machine"))
        for name, each in held.items():
            sight.wrong |= {f"{name} still has {thing}": [] for thing in leftovers.find(each, uids, service_keys)}
        return sight

    async def logs(self, recorded_s: float) -> Sight:
        faults = reader.recent_faults(self._site.cluster_dir, max(recorded_s, reader.RECENT_S))
        return Sight(f"{count(len(faults), 'fault')} in the logs", {str(each): list(each.details) for each in faults})

    def _node_names(self) -> dict[str, str]:
        """Return the name by which the API knows each machine."""
        return {machine.name: machine.node_name for machine in self._site.cluster_dir.load().machines}

    def _api(self) -> rest.Client:
        return rest.Client(self._site.balanced, AGENT, timeout_s=LOOK_TIMEOUT_S)

    def _running(self) -> list[running.Running]:
        return processes.running(
            self._site.cluster_dir, {name: pid for name, (_, pid) in self._site.machines().items()}
        )


async def _on_all(inits: Mapping[str, int]) -> AsyncIterator[tuple[str, on_machines.Done]]:
    names = list(inits)
    loop = asyncio.get_running_loop()
    for first in range(0, len(names), MACHINES_AT_ONCE):
        started = {
            name: on_machines.start(inits[name], node_rules.tell) for name in names[first : first + MACHINES_AT_ONCE]
        }
        give_up = loop.time() + LOOK_TIMEOUT_S
        for name, one in started.items():
            # This does not use a thread, because a process that forks must have none.
            has_ended = asyncio.Event()
            loop.add_reader(one.pidfd, has_ended.set)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(give_up):
                    await has_ended.wait()
            loop.remove_reader(one.pidfd)
            yield name, on_machines.finish(one, 0)
