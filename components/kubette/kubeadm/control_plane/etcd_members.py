"""Adds a joining control plane to etcd, first as a learner and then as a voter, and removes one that is reset."""

import asyncio
from collections.abc import Iterable
from pathlib import Path

from kubette.api import releases
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import version
from kubette.etcd_api import rpc_pb2
from kubette.etcd_api.errors import UNHEALTHY
from kubette.etcd_client.client import Client as EtcdClient
from kubette.etcd_client.errors import EtcdError
from kubette.kubeadm import cluster_api
from kubette.kubeadm.configuration import timeouts
from kubette.kubeadm.control_plane import etcd_health
from kubette.kubeadm.phases import control_plane
from kubette.kubeadm.phases.context import Context, PhaseError
from kubette.stdx import go_urls, ip_family, patience
from kubette.stdx.ip_family import IPV4, IPV6

_ANNOTATION = "kubeadm.kubernetes.io/etcd.advertise-client-urls"
_JOIN_FAILED = "error creating local etcd static pod manifest file"
_PAUSE_S = 0.1
_HEALTH_TIMEOUT_S = 30.0
_ANSWER_TIMEOUT_S = 5.0
_LEAVE_TIMEOUT_S = 15.0


async def endpoints(client: Client) -> list[str]:
    """Return the client URLs of the members, read from their mirror Pods."""
    pods, _ = await client.list_all(resources.PODS, "kube-system", label_selector="component=etcd,tier=control-plane")
    urls = [pod["metadata"].get("annotations", {}).get(_ANNOTATION, "") for pod in pods]
    return sorted(filter(None, urls))


def connect(pki: Path, urls: list[str]) -> EtcdClient:
    """Return a client of etcd that uses this machine's healthcheck-client certificate."""
    return EtcdClient(
        urls,
        ca_file=str(pki / "etcd/ca.crt"),
        cert_file=str(pki / "etcd/healthcheck-client.crt"),
        key_file=str(pki / "etcd/healthcheck-client.key"),
    )


async def check_health(
    pki: Path, client: Client, timeout_s: float = _HEALTH_TIMEOUT_S, *, joining: bool = False
) -> None:
    """Wait until etcd is as healthy as this release of kubeadm demands. Raises TimeoutError with the sick members.

    As upstream, learners and members that have not started never count, so `joining` changes nothing.
    """
    async for _ in patience.Deadline(timeout_s).attempts(_PAUSE_S):
        try:
            sick = await _sick(pki, await endpoints(client))
        except FAILURES as error:  # the API server lost its etcd with the member that was just restarted
            sick = [str(error)]
        if not sick:
            return
    raise TimeoutError(f"etcd cluster is not healthy: {', '.join(sick)}")


async def _sick(pki: Path, urls: list[str]) -> list[str]:
    """Describe the members that stand in the way. The list is etcd's, because such a member may have no mirror Pod."""
    if not urls:
        return ["no etcd Pod carries the annotation of its client URL"]
    try:
        async with asyncio.timeout(_ANSWER_TIMEOUT_S), connect(pki, urls) as etcd:
            members = list((await etcd.member_list()).members)
    except (EtcdError, OSError, TimeoutError) as error:
        return [str(error) or "no answer"]
    voters = [member for member in members if member.clientURLs and not member.isLearner]
    statuses = [await _status(pki, member.clientURLs[0]) for member in voters]
    return etcd_health.objections(statuses, releases.parse(version.git_version()))


async def _status(pki: Path, url: str) -> etcd_health.Status:
    try:
        async with asyncio.timeout(_ANSWER_TIMEOUT_S), connect(pki, [url]) as etcd:
            return etcd_health.Status(url, errors=tuple((await etcd.status()).errors))
    except (EtcdError, OSError, TimeoutError) as error:
        return etcd_health.Status(url, failure=str(error) or "no answer")


async def join(context: Context, client: Client) -> None:
    """Add this machine as a learner, start its etcd, promote it once it has caught up. Raises PhaseError."""
    deadline = patience.Deadline(context.timeouts["etcdAPICall"])
    address = context.local.advertise_address
    urls = [url for url in await endpoints(client) if go_urls.parse_or_empty(url).hostname != address]
    if not urls:
        raise PhaseError(
            "etcd-join", "could not find any etcd endpoints: no etcd Pod carries the annotation of its client URL"
        )
    peer_url = f"https://{ip_family.host_port(address, 2380)}"
    async with connect(context.pki, urls) as etcd:
        member_id, members = await _add_learner(etcd, peer_url, context.local.node_name, deadline)
        context.say("[etcd] Announced new etcd member joining to the existing etcd cluster")
        control_plane.run_etcd(context, members)
        context.say(
            "[etcd] Waiting for the new etcd member to join the cluster. This can take up to "
            + timeouts.text(context.timeouts["etcdAPICall"])
        )
        await _promote(etcd, member_id, deadline)


async def _members(etcd: EtcdClient, deadline: patience.Deadline) -> list[rpc_pb2.Member]:
    """Return etcd's members. A busy member may not answer at the first try."""
    listed = await cluster_api.retry_on((EtcdError,), lambda: etcd.member_list(), deadline.attempts(_PAUSE_S))
    return list(listed.members)


async def _add_learner(
    etcd: EtcdClient, peer_url: str, name: str, deadline: patience.Deadline
) -> tuple[int, dict[str, str]]:
    """Add a learner, or reuse that of an interrupted join. Return its ID and the initial cluster."""
    async for _ in deadline.attempts(_PAUSE_S):
        members = await _members(etcd, deadline)
        own = next((m for m in members if peer_url in m.peerURLs), None)
        if own is None:
            try:
                added = await etcd.member_add([peer_url], is_learner=True)
            except EtcdError as error:
                # etcd accepts one learner at a time, and only once the voters have been connected for five seconds.
                # Another machine may have just joined.
                failure = error
                continue
            own = added.member
            members = list(added.members)
        # A member without a name counts too, because etcd compares peer URLs.
        initial = {(name if m.ID == own.ID else m.name or f"{m.ID:x}"): m.peerURLs[0] for m in members}
        return own.ID, initial
    raise PhaseError("etcd-join", f"{_JOIN_FAILED}: {failure}") from failure


async def _promote(etcd: EtcdClient, member_id: int, deadline: patience.Deadline) -> None:
    async for _ in deadline.attempts(_PAUSE_S):
        own = next((m for m in await _members(etcd, deadline) if member_id == m.ID), None)
        if own is None:
            raise PhaseError("etcd-join", f"etcd member {member_id:x} was removed while it was joining")
        if not own.isLearner:
            return
        try:
            await etcd.member_promote(member_id)
            return
        except EtcdError as error:
            cause = str(error) if own.name else f"the etcd member {member_id:x} is not started"
    raise PhaseError("etcd-join", f"{_JOIN_FAILED}: {cause}")


async def leave(pki: Path, peer_address: str, others: list[str]) -> None:
    """Remove this machine's member; the last one stays, because then the cluster ends with it."""
    family = IPV6 if "[" in peer_address else IPV4
    local = ip_family.host_port(family.loopback, 2379)
    async with connect(pki, [f"https://{local}", *others]) as etcd:
        listed = await etcd.member_list()
        own = next((member for member in listed.members if _has_address(member.peerURLs, peer_address)), None)
        if own is not None and len(listed.members) > 1:
            await _remove(etcd, own.ID, patience.Deadline(_LEAVE_TIMEOUT_S))


def _has_address(urls: Iterable[str], address: str) -> bool:
    return any(address in url for url in urls)


async def _remove(etcd: EtcdClient, member_id: int, deadline: patience.Deadline) -> None:
    async for _ in deadline.attempts(_PAUSE_S):
        try:
            await etcd.member_remove(member_id)
            return
        except EtcdError as error:
            # etcd refuses to remove a member just after the members have reconnected.
            if error.message != UNHEALTHY[1]:
                raise
            failure = error
    raise failure
