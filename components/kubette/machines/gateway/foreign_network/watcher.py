"""Watches the pods and the NetworkPolicies of a cluster that has a network plugin, and records events about them."""

import asyncio
from collections.abc import Callable, Mapping

from kubette.api.caveats import Reason
from kubette.apimachinery import meta
from kubette.client import events, resources
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.machines.gateway.foreign_network import plan, survey
from kubette.stdx.tasks import Scope

_PAUSE_S = 0.05  # Changes within this time are handled in one pass.
_MODULES_INTERVAL_S = 15.0


class Watcher:
    """Calls `changed` whenever the routes may have changed. It does nothing until `note` is given a plugin."""

    def __init__(self, client: Client, enforces_policies: bool, changed: Callable[[], None]) -> None:
        self._enforces_policies = enforces_policies
        self._changed = changed
        self._installations: plan.Installations = {}
        self._dirty = asyncio.Event()
        self._pods = Informer(client, resources.PODS)
        self._policies = Informer(client, resources.NETWORKPOLICIES)
        self._caveats = events.CaveatRecorder(client, "kubette-gateway")
        self._events = events.Recorder(client, "kubette-gateway")
        for informer in (self._pods, self._policies):
            informer.on_change(lambda _object: self._dirty.set())

    def note(self, installations: plan.Installations) -> None:
        if installations != self._installations:
            self._installations = installations
            self._dirty.set()

    def routes(self, of_nodes: Mapping[str, str]) -> plan.Routes:
        if not self._pods.has_synced:
            return plan.Routes(dict(of_nodes))
        return plan.compute_routes(of_nodes, self._installations, self._pods.list())

    async def run(self) -> None:
        await self._dirty.wait()
        async with Scope() as scope:
            scope.start(self._pods.run(), "pods")
            scope.start(self._policies.run(), "network policies")
            scope.start(self._caveats.run(), "caveats")
            scope.start(self._events.run(), "events")
            await self._pods.wait_synced()
            scope.start(self._follow(), "changes")
            scope.start(self._warn_of_modules(), "kernel modules")
            await scope.wait()

    async def _follow(self) -> None:
        while True:
            self._dirty.clear()
            self._changed()
            # Until a plugin has attached a pod, it may be broken, and nobody should be told to move pods to it.
            if plugins := self._working_plugins():
                self._warn_of_pods_left_behind()
                self._warn_of_policies(plugins - {plan.CALICO})
            await asyncio.sleep(_PAUSE_S)
            await self._dirty.wait()

    def _working_plugins(self) -> set[str]:
        attached = [pod for pod in self._pods.list() if plan.is_attached_by_plugin(pod, self._installations)]
        return {self._installations[plan.node_of(pod)].plugin for pod in attached}

    def _warn_of_pods_left_behind(self) -> None:
        for pod in self._pods.list():
            if not plan.is_left_behind(pod, self._installations) or meta.is_being_deleted(pod):
                continue
            plugin = self._installations[plan.node_of(pod)].plugin
            message = (
                f"This pod started on kubette's own network, before {plugin} was installed. A pod moves to a new "
                "network only when you create it again, or restart the cluster"
            )
            self._caveats.caveat({**pod, "apiVersion": "v1", "kind": "Pod"}, Reason.BUILT_IN_NETWORK, message)

    def _warn_of_policies(self, plugins: set[str]) -> None:
        if not plugins or not self._enforces_policies:
            return
        verb = "ignores" if plugins == {plan.FLANNEL} else "may ignore"
        message = (
            "kubette's kube-proxy enforces this policy. On a real cluster that is the job of the network plugin, "
            f"and {' or '.join(sorted(plugins))} {verb} policies"
        )
        kind = {"apiVersion": resources.NETWORKPOLICIES.api_version, "kind": resources.NETWORKPOLICIES.kind}
        for policy in self._policies.list():
            self._caveats.caveat({**policy, **kind}, Reason.POLICY_PROVIDED, message)

    async def _warn_of_modules(self) -> None:
        """Repeat the warning while it holds, so that the doctor lists it among the errors that still repeat."""
        while True:
            await asyncio.sleep(_MODULES_INTERVAL_S)  # The agents first get time to make the kernel load modules.
            for pod in self._pods.list():
                about = {**pod, "apiVersion": "v1", "kind": "Pod"}
                for module in plan.needed_modules(pod):
                    if advice := await asyncio.to_thread(survey.advice_on_module, module):
                        self._events.event(about, events.WARNING, "KernelModuleMissing", advice)
