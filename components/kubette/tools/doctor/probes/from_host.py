"""Runs the probes that go through the API server: dry runs, logs, and a second look at the controllers' work."""

import asyncio
import dataclasses
from collections.abc import Iterator

from kubette.apimachinery import meta
from kubette.apimachinery.status import ApiError
from kubette.client import resources, rest
from kubette.client.resources import Resource
from kubette.client.transport import TransportError
from kubette.stdx.mappings import get_in
from kubette.tools.doctor import failures, reading
from kubette.tools.doctor.facts import Facts, Machine, Need, Outcome, Probe
from kubette.tools.doctor.probes import lists, progress, targets, writes

WRITE_TIMEOUT_S = 11.0  # A webhook has ten seconds by default, and then the API server names it.
SECOND_LOOK_S = 3.0  # A leader renews its lease within this time.
PODS_MAX = 3  # Logs are asked of another pod only if the first has just gone.
_DRY_RUN = {"dryRun": "All"}


async def run(listing: lists.Listing, facts: Facts, timeout_s: float) -> list[Probe]:
    assert listing.config is not None
    if resources.SERVICES not in listing.items and resources.NODES not in listing.items:
        # Its storage hangs, or it refuses the administrator. Every other request would only wait or fail as well.
        needs = (Need.WRITE, Need.LOGS, Need.CONTROLLERS, Need.SERVICE, Need.LOOKUP)
        return [Probe(need, "", Outcome.UNTRIED, "the API server lists neither nodes nor Services") for need in needs]
    timeout_s = min(timeout_s, WRITE_TIMEOUT_S)
    async with rest.Client(listing.config, user_agent="kubette") as api, asyncio.TaskGroup() as group:
        tasks = [group.create_task(_write(api, facts, None, [write], timeout_s)) for write in writes.plain()]
        for gate in writes.gates(facts):
            candidates = writes.candidates(gate, facts, listing.served, listing.items)
            tasks.append(group.create_task(_write(api, facts, gate, candidates, timeout_s)))
        nodes = [machine for machine in facts.powered if facts.find(resources.NODES, machine.node_name)]
        tasks += [group.create_task(_logs(api, facts, machine)) for machine in nodes]
        controllers = group.create_task(_controllers(api, facts))
    return [*(task.result() for task in tasks), *controllers.result()]


async def _write(
    api: rest.Client, facts: Facts, gate: writes.Gate | None, candidates: list[writes.Write], timeout_s: float
) -> Probe:
    """Send dry runs until one of them shows whether the gate works."""
    subject = gate.subject if gate else str(candidates[0])
    untried = "no dry run that the doctor can make matches it"
    deadline = asyncio.get_running_loop().time() + timeout_s
    for write in candidates:
        if not facts.is_asked and writes.may_call_webhook(facts, write):
            untried = 'only "kubette doctor" sends dry runs that a webhook may see'
            continue
        try:
            async with asyncio.timeout_at(deadline):
                await _send_dry_run(api, write)
        except ApiError as error:
            outcome = writes.judge(gate, error.code, str(error))
            if outcome is not Outcome.UNTRIED:
                return Probe(Need.WRITE, subject, outcome, str(error))
            untried = f"the dry run to {write} was refused earlier: {error}"
        except (TransportError, TimeoutError) as error:
            return Probe(Need.WRITE, subject, Outcome.FAILED, lists.describe(error))
        else:
            if not (gate and gate.has_conditions):
                return Probe(Need.WRITE, subject, Outcome.WORKED)
            untried = "its matchConditions may have skipped the dry runs"
    return Probe(Need.WRITE, subject, Outcome.UNTRIED, untried)


async def _send_dry_run(api: rest.Client, write: writes.Write) -> None:
    path = write.resource.path(write.namespace, write.name, write.subresource)
    if write.operation == "UPDATE":
        await api.request("PATCH", path, _DRY_RUN, write.body, content_type=rest.PatchType.MERGE.value)
    elif write.operation == "DELETE":
        # There must be no body, because upstream's server would then ignore the options in the query.
        await api.request("DELETE", path, _DRY_RUN)
    else:
        original = await api.get(write.resource, *meta.split_key(write.original)) if write.original else {}
        await api.request("POST", path, _DRY_RUN, original | write.body)


async def _logs(api: rest.Client, facts: Facts, machine: Machine) -> Probe:
    def probe(outcome: Outcome, detail: str = "") -> Probe:
        return Probe(Need.LOGS, f"node/{machine.node_name}", outcome, detail, machine.name)

    try:
        async with asyncio.timeout(lists.TIMEOUT_S):
            for namespace, pod, container in list(_running_containers(facts, machine))[:PODS_MAX]:
                if await _has_log(api, namespace, pod, container):
                    return probe(Outcome.WORKED)
            # This request takes the same way to the kubelet, and needs no pod.
            await api.request_bytes("GET", resources.NODES.path("", machine.node_name, "proxy/healthz"))
    except (*rest.FAILURES, TimeoutError) as error:
        if machine.uptime_s < targets.BOOT_S:
            return probe(Outcome.UNTRIED, targets.BOOTING)
        return probe(Outcome.FAILED, lists.describe(error))
    return probe(Outcome.UNTRIED, failures.NO_POD)


def _running_containers(facts: Facts, machine: Machine) -> Iterator[tuple[str, str, str]]:
    for pod in facts.all(resources.PODS):
        if get_in(pod, "spec", "nodeName") == machine.node_name and not meta.is_being_deleted(pod):
            statuses = reading.container_statuses(pod)
            names = [status["name"] for status in statuses if "running" in (status.get("state") or {})]
            if names:
                yield meta.namespace(pod), meta.name(pod), names[0]


async def _has_log(api: rest.Client, namespace: str, pod: str, container: str) -> bool:
    """Read one line. Return False if the container has gone since it was listed."""
    query = {"container": container, "tailLines": "1", "limitBytes": "256"}
    try:
        await api.request_bytes("GET", resources.PODS.path(namespace, pod, "log"), query)
    except ApiError as error:
        if error.code in (400, 404):
            return False
        raise
    return True


async def _controllers(api: rest.Client, facts: Facts) -> list[Probe]:
    """Report only what two looks agree on. One look can fall between a change and its controller, or after a jump of
    the clock.
    """
    if not (facts.knows("leases") and facts.knows("deployments")):
        return [Probe(Need.CONTROLLERS, "", Outcome.UNTRIED, "the API server does not list their objects")]
    lags = progress.lags(facts)
    doubtful = [name for name in progress.elected(facts) if not progress.is_leading(facts, name)]
    later = facts
    if lags or doubtful:
        await asyncio.sleep(SECOND_LOOK_S)
        try:
            later = await _listed_again(api, facts, {resources.LEASES}.union(*(lag.sources for lag in lags)))
        except (*rest.FAILURES, TimeoutError) as error:
            return [Probe(Need.CONTROLLERS, "", Outcome.UNTRIED, f"a second list has failed: {lists.describe(error)}")]
    remaining = set(progress.lags(later)) if lags else set()
    probes = [Probe(Need.CONTROLLERS, lag.controller, Outcome.FAILED, lag.what) for lag in lags if lag in remaining]
    if not probes:
        probes.append(Probe(Need.CONTROLLERS, "workloads", Outcome.WORKED))
    for name in progress.elected(facts):
        if name not in doubtful or progress.renewal(later, name) not in (None, progress.renewal(facts, name)):
            probes.append(Probe(Need.CONTROLLERS, name, Outcome.WORKED))
        else:
            # A successor must wait until the lease has run out. After that, `leader-lost` reports it.
            probes.append(Probe(Need.CONTROLLERS, name, Outcome.UNTRIED, "no leader has been elected yet"))
    return probes


async def _listed_again(api: rest.Client, facts: Facts, wanted: set[Resource]) -> Facts:
    objects = dict(facts.objects or {})
    for resource in wanted:
        objects[resource.resource] = await lists.fetch(api, lists.Patience(), resource)
    return dataclasses.replace(facts, objects=objects)
