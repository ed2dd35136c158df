"""Runs a leader-elected component, which has flags and a secure port, and works only while it holds its lease.

kube-controller-manager and kube-scheduler both build on this (upstream: component-base's config and server options).
"""

import contextlib
import dataclasses
import socket
from collections.abc import Awaitable, Callable
from typing import Protocol

from kubette.api import releases
from kubette.apimachinery.status import ApiError
from kubette.client import events, kubeconfig, secure_port, transport
from kubette.client.leader_election import Config, LeaderElector, LeadershipLost, new_identity
from kubette.client.options import ElectedOptions
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base import logs, version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring import health, metrics, process_metrics
from kubette.component_base.monitoring.request_metrics import RequestMetrics
from kubette.component_base.run import StartupError
from kubette.stdx import polling, tasks
from kubette.stdx.backoff import Backoff

log = logs.logger(__name__)

Work = Callable[[Client, metrics.Registry, FeatureGates], Awaitable[None]]
_SKEW_RETRIES = Backoff(base_s=1.0, cap_s=30.0)


class Readiness(Protocol):
    """A check of /readyz, and the work that makes it pass. That work does not wait for the lease."""

    name: str

    async def check(self) -> str | None: ...

    async def run(self, client: Client) -> None: ...


async def serve(
    options: ElectedOptions,
    name: str,
    work: Work,
    readiness: Readiness | None = None,
    more_metrics: dict[str, metrics.Registry] | None = None,
    release_gate: str = "",
    event_source: str = "",
) -> None:
    """Serve the secure port, wait for the lease if --leader-elect, and run `work` until cancelled.

    `more_metrics` has further pages of metrics by their paths. With `release_gate`, the lease is released at the end
    only if that feature gate is on. `event_source` replaces `name` in the election's events. Raises StartupError.
    """
    client_config = _load(options.kubeconfig, options.master)
    registry = metrics.Registry()
    features = FeatureGates(version.git_version(), options.feature_gates)
    features.show(registry)
    process_metrics.register_component(registry)
    requests = RequestMetrics(registry)
    async with contextlib.AsyncExitStack() as stack:
        client = await stack.enter_async_context(Client(client_config, name, field_manager=name).measured(requests))
        review_config = _review_config(options)
        reviewer = await stack.enter_async_context(Client(review_config, name)) if review_config else None
        # The lease has a connection of its own, so that a renewal never waits for a handshake behind the informers'.
        lease_client = Client(client_config, name, field_manager=name).measured(requests)
        recorder = events.Recorder(client, event_source or name)
        releases_lease = not release_gate or features[release_gate]
        elector = _elector(await stack.enter_async_context(lease_client), options, releases_lease, recorder)
        of_readyz: dict[str, health.Check] = {readiness.name: readiness.check} if readiness else {}
        await stack.enter_async_context(
            secure_port.serving(options, registry, _checks(elector), reviewer, of_readyz, more_metrics)
        )
        scope = await stack.enter_async_context(tasks.Scope())
        scope.start(note_skew(client, name), "version skew")  # whether it leads or stands by
        if readiness:
            scope.start(readiness.run(client), readiness.name)
        if elector is None:
            await work(client, registry, features)
            return
        scope.start(recorder.run(), "events of the election")
        lease = options.leader_elect_resource_name
        leader = registry.gauge(
            "leader_election_master_status",
            "1 while this instance holds the Lease and does the work, and 0 while it stands by.",
            ["name"],
        )
        leader.set(0, lease)

        async def lead() -> None:
            leader.set(1, lease)
            await work(client, registry, features)

        try:
            await elector.run(lead)
        except LeadershipLost as error:
            raise StartupError(str(error)) from None


async def note_skew(client: Client, name: str) -> None:
    """Compare this component's release with the API server's, as soon as the server responds.

    An unsupported skew is only logged. As upstream, it stops nothing.
    """
    async for _ in polling.Attempts(pause=_SKEW_RETRIES):
        try:
            served = releases.parse((await client.request("GET", "/version"))["gitVersion"])
            reason = releases.component_skew(releases.parse(version.git_version()), served)
            break
        except (ApiError, TransportError):
            continue
        except (KeyError, ValueError):
            return  # The API server reports no usable version.
    if reason:
        log.warning(
            "Version skew is not supported",
            component=name,
            version=version.git_version(),
            apiserver=served,
            reason=reason,
        )


def _load(path: str, master: str, failure: str = "") -> kubeconfig.ClientConfig:
    try:
        found = kubeconfig.load(path, master=master)
    except kubeconfig.KubeconfigError as error:
        if not path:
            log.warning("Neither --kubeconfig nor --master was specified", err=error)
            raise StartupError(f"invalid configuration: {kubeconfig.NO_CONFIGURATION}") from error
        raise StartupError(f"{failure}{error}") from error
    transport.check(found)
    return dataclasses.replace(found, may_use_proxy=True)


def _review_config(options: ElectedOptions) -> kubeconfig.ClientConfig | None:
    """Check both delegating kubeconfigs. One client serves both purposes, because kubeadm gives both the same file."""
    found = []
    if path := options.authentication_kubeconfig:
        found.append(_load(path, "", "failed to get delegated authentication kubeconfig: " * 2))  # Upstream repeats it.
    if options.authorization_kubeconfig not in ("", path):
        found.append(_load(options.authorization_kubeconfig, "", "failed to get delegated authorization kubeconfig: "))
    return found[0] if found else None


def _elector(
    client: Client, options: ElectedOptions, releases_lease: bool, recorder: events.Recorder
) -> LeaderElector | None:
    if not options.leader_elect:
        return None
    if problem := options.lock_problem():
        raise StartupError(problem)
    try:
        return LeaderElector(
            client,
            Config(
                options.leader_elect_resource_name,
                new_identity(socket.gethostname()),
                options.leader_elect_resource_namespace,
                options.leader_elect_lease_duration,
                options.leader_elect_renew_deadline,
                options.leader_elect_retry_period,
                releases_lease,
            ),
            recorder=recorder,
        )
    except ValueError as error:
        raise StartupError(str(error)) from None


def _checks(elector: LeaderElector | None) -> dict[str, health.Check]:
    async def leader_election() -> str | None:
        if elector is None or elector.healthy():
            return None
        return "failed election to renew leadership on lease"

    return {"leaderElection": leader_election}
