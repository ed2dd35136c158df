"""Wires the process: the secure port, leader election, and while leading every chosen controller."""

import dataclasses
import importlib
from collections.abc import Callable, Sequence
from typing import Protocol

from kubette.client import elected
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring import metrics
from kubette.kube_controller_manager import startup
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.service_account_tokens import AccountClients, create_accounts
from kubette.program_options.kube_controller_manager import checks, controllers
from kubette.program_options.kube_controller_manager.options import Options
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

USER_AGENT = "kube-controller-manager"
_TRUST_BUNDLE_PUBLISHER = "kube-apiserver-serving-clustertrustbundle-publisher-controller"


class Runnable(Protocol):
    """Defines the interface that every controller class implements."""

    async def run(self) -> None: ...


async def serve(options: Options) -> None:
    """Run the controller manager until it is cancelled."""
    chosen = checks.validate(options, version.minor())
    for name in options.controllers:
        if name in controllers.ABSENT:
            log.warning("Skipped a controller that kubette does not have", controller=name)
    for entry in chosen:
        _maker(entry)  # Import the controllers now, so that this does not delay them once the lease is acquired.

    async def work(client: Client, registry: metrics.Registry, features: FeatureGates) -> None:
        startup.check_files(options, chosen)
        await run_controllers(options, chosen, client, registry, features)

    await elected.serve(options, USER_AGENT, work, release_gate="ControllerManagerReleaseLeaderElectionLockOnExit")


async def run_controllers(
    options: Options,
    chosen: Sequence[controllers.Entry],
    client: Client,
    registry: metrics.Registry,
    features: FeatureGates,
) -> None:
    """Start all controllers side by side on shared informers, until cancelled or one of them fails."""
    informers = InformerFactory(client)
    if options.use_service_account_credentials:
        async with _without_credentials(client) as bare, Scope() as scope:
            clients = AccountClients(client, bare)
            start(Context(options, client, informers, clients.of, scope, registry, features), chosen)
            scope.start(create_accounts(client, clients.accounts()), "service accounts")
            await scope.wait()
    else:
        async with Scope() as scope:
            start(Context(options, client, informers, lambda account: client, scope, registry, features), chosen)
            await scope.wait()


def start(context: Context, chosen: Sequence[controllers.Entry]) -> None:
    """Start the controllers and their informers in the context's scope."""
    if not context.root_ca():  # A ClusterTrustBundle cannot be empty.
        chosen = [entry for entry in chosen if entry.name != _TRUST_BUNDLE_PUBLISHER]
    runnables = [(entry, _maker(entry)(context)) for entry in chosen]
    context.informers.start(context.scope)
    for entry, runnable in runnables:
        log.v(1, "Starting controller", controller=entry.name)
        context.scope.start(runnable.run(), entry.name)


def _maker(entry: controllers.Entry) -> Callable[[Context], Runnable]:
    module, _, name = entry.target.partition(":")
    maker: Callable[[Context], Runnable] = getattr(importlib.import_module(module), name)
    return maker


def _without_credentials(client: Client) -> Client:
    """Return a client of the same server without our certificate, which would take precedence over a token."""
    bare = dataclasses.replace(
        client.config, cert_file="", key_file="", cert_data="", key_data="", token="", token_file=""
    )
    return Client(bare, USER_AGENT, field_manager="kube-controller-manager")
